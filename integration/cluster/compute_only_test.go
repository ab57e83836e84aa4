//go:build long

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

func refused(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// A compute-only node passes on requests, stores nothing, and outlives all nodes that it knew at first.
func TestComputeOnlyNodeServesWithoutStoring(t *testing.T) {
	t.Parallel()
	refused(t, newNode(t).serve("--compute-only"), "also specify --join")
	a := alone(t)
	a.fill(0, 7)
	m := a.add("--compute-only")
	m.fill(7, 14)
	m.check(14)
	for _, s := range m.settle().Nodes {
		if stores := s.Votes > 0 || s.Blobs > 0; stores != (s.Name == a.name) {
			t.Errorf("the status of a node is %+v; want votes or blobs on the first node only", s)
		}
	}
	if status := m.cli("cluster", "status"); !strings.Contains(status, "One node has all data") {
		t.Errorf("status:\n%s", status)
	}
	_, err := m.CLI("backup", "--keys", "none", t.TempDir())
	refused(t, err, "compute-only node cannot")
	_, err = m.CLI("ring", "add", t.TempDir())
	refused(t, err, "compute-only node cannot")
	_, err = m.CLI("cluster", "remove", "nobody")
	refused(t, err, "compute-only node cannot")

	testutil.Must(t, a.Stop(t.Context()))
	refused(t, a.serve("--compute-only"), "has a replica of the metadata store")
	testutil.Must(t, a.serve("--cluster-address", a.ip+":9102"))
	m.check(14)

	_, err = m.Token()
	refused(t, err, "compute-only node cannot")
	_, err = m.CLI("admin", "account", "create", "mallory")
	refused(t, err, "compute-only node may not change accounts")
	sh(t, `test ! -e "$1/node.key" && test ! -e "$1/credentials"`, m.disk)

	b := a.add()
	c, d := b.add(), b.add()
	m.settle()
	b.cli("cluster", "drain", a.name)
	testutil.EventuallySucceeds(t, "remove", func() error { _, err := b.CLI("cluster", "remove", a.name); return err })
	a.Kill()
	m.Kill()
	_, err = m.CLI("cluster", "recover", "--accept-loss")
	refused(t, err, "has no records")
	_, err = b.ClusterWhen(waitTimeout, func(s harness.Cluster) bool {
		return s.Tolerates == 1 && s.PendingCopies == 0 && s.PendingVotes == 0
	})
	testutil.Must(t, err) // although the node is unreachable
	b.Kill()
	testutil.Must(t, m.Start())
	m.check(14)
	m.fill(14, 21)
	c.check(21)

	d.cli("cluster", "drain", m.name)
	d.cli("cluster", "remove", m.name)
	testutil.EventuallySucceeds(t, "it is refused", func() error {
		if reply, err := m.target().Do(&wire.Request{Method: "GET", Path: "/data/1"}); err != nil ||
			reply.Status != 503 {
			return fmt.Errorf("GET returned %v, %v; want status 503", reply, err)
		}
		return nil
	})
}
