//go:build long

package cluster

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

const days400 = 400 * 24 * 3600

func (m *node) shiftClock(seconds int64) {
	m.clocks.Wall = seconds
	m.setClocks()
}

// atItsTime sends a request that is signed by the node's clock, as an SDK does after RequestTimeTooSkewed.
func (m *node) atItsTime(status int, r wire.Request) *wire.Reply {
	m.t.Helper()
	sum := md5.Sum(r.Body)
	r.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	r.Host = m.target().Host()
	m.target().Signer().SignV4(&r, time.Now().Add(time.Duration(m.clocks.Wall)*time.Second))
	return m.want(status, r)
}

// expiring creates a bucket whose versions expire after some days and are locked for a year, with the object "key". It
// returns the request that deletes the version.
func (m *node) expiring(bucket string, days int) wire.Request {
	m.atItsTime(200, wire.Request{
		Method: "PUT", Path: bucket, Headers: []wire.Field{{Name: "x-amz-bucket-object-lock-enabled", Value: "true"}},
	})
	m.atItsTime(200, wire.Request{Method: "PUT", Path: bucket, Query: "object-lock", Body: []byte(
		`<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>
		<Mode>COMPLIANCE</Mode><Years>1</Years></DefaultRetention></Rule></ObjectLockConfiguration>`)})
	m.atItsTime(200, wire.Request{Method: "PUT", Path: bucket, Query: "lifecycle", Body: fmt.Appendf(nil,
		`<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>%d</Days></Expiration>
		</Rule></LifecycleConfiguration>`, days)})
	put := m.atItsTime(200, wire.Request{Method: "PUT", Path: bucket + "/key", Body: body(2)})
	version := put.Header.Get("x-amz-version-id")
	return wire.Request{Method: "DELETE", Path: bucket + "/key", Query: "versionId=" + version}
}

func (m *node) wantKept(remove wire.Request) {
	m.t.Helper()
	m.atItsTime(403, remove)
	_, _ = m.CLI("admin", "lifecycle") // refused in doubt
	m.atItsTime(200, wire.Request{Method: "GET", Path: remove.Path})
}

func TestWrongClocks(t *testing.T) {
	harness.UseShiftedClocks(t)
	t.Setenv("AUREOLE_LIFECYCLE_DAY", "2s")
	t.Run("SingleServer", func(t *testing.T) {
		m := alone(t)
		m.shiftClock(-days400)
		remove := m.expiring("/backups", 1000)
		m.shiftClock(0)
		m.wantKept(remove)
		m.awaitStatus("Nothing needs attention")
		for _, jump := range []int64{3600, days400} {
			m.shiftClock(jump)
			m.wantKept(remove)
			m.Kill()
			testutil.Must(t, m.Start())
			m.wantKept(remove)
			m.awaitStatus("aureole admin confirm-clock")
		}
		m.cli("admin", "confirm-clock")
		m.awaitStatus("Nothing needs attention")
		m.atItsTime(204, remove)
	})
	t.Run("ThreeNodes", func(t *testing.T) {
		a, b, c := three(t)
		remove := a.expiring("/backups", 1000)
		c.Kill()
		c.shiftClock(days400)
		testutil.Must(t, c.Launch())
		c.wantKept(remove)
		a.awaitStatus("the clock on node " + c.name + " differs from that of the majority")
		ready := testutil.MustGet(http.Get(c.Admin + "/readyz"))(t)
		ready.Body.Close()
		if ready.StatusCode != 503 {
			t.Errorf("/readyz of the node with the wrong clock returned %s, want 503", ready.Status)
		}
		c.wantRefusal("differs", "admin", "confirm-clock")
		var soon []wire.Request
		for i := range 16 {
			soon = append(soon, a.expiring(fmt.Sprint("/soon", i), 1))
		}
		for _, r := range soon {
			testutil.Eventually(t, "the other nodes carry out all rules", func() bool {
				return do(t, a.target(), wire.Request{Method: "HEAD", Path: r.Path}).Status == 404
			})
		}

		a.shiftClock(days400)
		b.shiftClock(days400)
		for _, m := range []*node{a, b, c} {
			a.awaitStatus("confirm-clock on node " + m.name)
			testutil.Must(t, m.WaitReady())
			m.wantKept(remove)
		}
		b.cli("admin", "confirm-clock")
		a.awaitStatus("Nothing needs attention")
		c.atItsTime(204, remove)
	})
}
