package audit_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/services/audit"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// roster is a cluster whose nodes call each other directly.
type roster struct {
	mu      sync.Mutex
	members []string
	up      map[string]func(context.Context, []byte) ([]byte, error)
}

func (r *roster) disconnect(id string, remove bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.up, id)
	r.members = slices.DeleteFunc(r.members, func(m string) bool { return remove && m == id })
}

type member struct {
	*roster
	id string
}

func (m member) ID() string { return m.id }

func (m member) AuditHolders() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.members), func(id string) bool { return id == m.id })
}

func (m member) Membership(id string) (member, up bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Contains(m.members, id), m.up[id] != nil
}

func (m member) ServeAuditCopies(serve func(context.Context, []byte) ([]byte, error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.up[m.id] = serve
}

func (m member) CallAudit(ctx context.Context, id string, request []byte) ([]byte, error) {
	m.mu.Lock()
	self, serve := m.up[m.id], m.up[id]
	m.mu.Unlock()
	if self == nil || serve == nil {
		return nil, errors.New("unreachable")
	}
	return serve(ctx, request)
}

func openTrail(t *testing.T, c audit.TrailConfig) *audit.Trail {
	c.Size, c.Interval, c.Logger = 16<<20, time.Minute, slog.New(slog.DiscardHandler)
	if c.Dir == "" {
		c.Dir = t.TempDir()
	}
	c.Disk.Dir = c.Dir
	trail := testutil.MustGet(audit.OpenTrail(t.Context(), c))(t)
	t.Cleanup(func() { testutil.Must(t, trail.Close()) })
	synctest.Wait()
	return trail
}

func newRoster(members ...string) *roster {
	return &roster{members: members, up: map[string]func(context.Context, []byte) ([]byte, error){}}
}

func TestRecordsOutliveTheLossOfOneNodeAfterAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, bucket := newRoster("a", "b", "c"), store{names: map[string]string{}}
		a := openTrail(t, audit.TrailConfig{Cluster: member{r, "a"}})
		b := openTrail(t, audit.TrailConfig{Cluster: member{r, "b"}})
		c := openTrail(t, audit.TrailConfig{Cluster: member{r, "c"}, Deliver: bucket.put})
		want := func(when string, trail *audit.Trail) {
			t.Helper()
			if n := len(all(t, trail.Lookup, audit.Query{Account: "1", Limit: 3})); n != 8 {
				t.Errorf("%s, found %d records, want 8", when, n)
			}
		}
		for _, name := range []string{"First", "Second"} { // the second copy appends to a file
			flood(t, a.Management, audit.Record{Account: "1", Name: name}, 4)
			time.Sleep(61 * time.Second)
		}
		r.disconnect("a", false)
		lost := time.Now()
		want("while a is down", b)
		time.Sleep(2 * time.Minute)
		if age, at := a.CopyAge(), c.CopiedAt(t.Context(), "a"); age < 2*time.Minute || !at.Before(lost) ||
			lost.Sub(at) > time.Minute {
			t.Errorf("a has been cut off since %v; its copy is %v old and complete up to %v", lost, age, at)
		}
		r.disconnect("a", true)
		time.Sleep(time.Minute)
		want("after the removal of a", b)
		r.disconnect("b", true)
		time.Sleep(2 * time.Minute)
		want("after the removal of b", c)
		bucket.mu.Lock()
		defer bucket.mu.Unlock()
		if len(bucket.names) != 8 {
			t.Errorf("the bucket got %d adopted records, want 8", len(bucket.names))
		}
	})
}

func TestAuditStaysOutOfTheReserveAndGoesOnRecording(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, dir := newRoster("a", "b"), t.TempDir()
		full := diskspace.Disk{Measure: func() (int64, int64, error) { return diskspace.Reserve - 1, 1 << 40, nil }}
		a := openTrail(t, audit.TrailConfig{Cluster: member{r, "a"}, Disk: full})
		openTrail(t, audit.TrailConfig{Cluster: member{r, "b"}, Disk: full, Dir: dir})
		flood(t, a.Management, audit.Record{Account: "1", Caller: "eve", Name: "Flood"}, 2000)
		flood(t, a.Management, audit.Record{Account: "1", Caller: "ann", Name: "Evidence"}, 4)
		found := all(t, a.Lookup, audit.Query{Account: "1", Key: "EventName", Value: "Evidence"})
		if s := a.Management.Stats(); s.Used > 2<<20 || s.Removed == 0 || len(found) != 4 {
			t.Errorf("on a full disk: %+v, with %d of 4 new records; want 2 MiB at most, and all", s, len(found))
		}
		time.Sleep(2 * time.Minute)
		if _, err := os.Stat(filepath.Join(dir, "copies", "a")); err == nil || a.CopyAge() < 2*time.Minute {
			t.Errorf("a full disk has taken a copy, which is %v old", a.CopyAge())
		}
	})
}
