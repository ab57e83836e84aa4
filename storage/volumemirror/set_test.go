package volumemirror_test

import (
	"bytes"
	"errors"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

func TestResynchronizationReadsOnlyDirtyRegions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		const start, regions, dirty = 100 * regionSize, 24, 2
		write := func(count int64, value byte) {
			set := c.pauseGuest()
			for n := range count {
				data := [][]byte{bytes.Repeat([]byte{value}, regionSize)}
				testutil.Must(t, set.Write(t.Context(), dataName, []int64{start + n*regionSize}, data))
			}
		}
		write(regions, 1)
		// The mirror loses power; then the primary, briefly; then the primary, until the mirror has taken over.
		for n, outage := range []time.Duration{0, 0, 2 * lease} {
			time.Sleep(time.Minute)
			write(dirty, byte(2+n))
			h := c.hosts[c.read().primary^max(1-n, 0)]
			h.crash()
			h.disk.losePower(c.random)
			for _, h := range c.hosts {
				h.disk.do(func() { h.disk.read = 0 })
			}
			h.stayUnreachable(outage)
			h.start()
			c.settle()
			for _, h := range c.hosts {
				h.disk.do(func() {
					if h.disk.read > 2*dirty*regionSize+1<<20 {
						t.Errorf("restart %d: a host read %d MiB for %d dirty MiB", n, h.disk.read>>20,
							dirty*regionSize>>20)
					}
				})
			}
		}
		c.wantEqualCopies()
	})
}

func TestRolledBackCopyThatRanAloneDoesNotOverwriteTheMirror(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		set, first, second := c.pauseGuest(), c.hosts[0], c.hosts[1]
		old := first.disk.snapshot()
		testutil.Must(t, set.Write(t.Context(), dataName, []int64{coldOffset}, [][]byte{stamp(coldOffset, 2)}))
		time.Sleep(time.Minute)
		first.crash()
		second.crash()
		newer := second.disk.snapshot()
		first.disk.restore(old)
		first.start()
		c.guest.idle.Store(false)
		c.awaitProgress(time.Minute)
		second.start()
		c.await("the report of a split brain", time.Minute, func() bool { return c.read().splitBrain })
		c.awaitProgress(time.Minute)
		if c.read().InSync || !reflect.DeepEqual(newer, second.disk.snapshot()) {
			t.Fatal("the mirror was changed, or is recorded as in sync")
		}
		c.keep(first)
		c.wantEqualCopies()
	})
}

func copyFiles(t *testing.T, from, to volumemirror.Files, equal ...string) error {
	near, far := net.Pipe()
	served := make(chan error)
	go func() { served <- to.Serve(far) }()
	defer func() { <-served }()
	return volumemirror.Copy(t.Context(), from, near, equal)
}

func TestCopySkipsHolesAndOtherFiles(t *testing.T) {
	from, to := volumemirror.Files{Dir: t.TempDir(), Prefix: "v."}, volumemirror.Files{Dir: t.TempDir(), Prefix: "v."}
	sparse := testutil.MustGet(os.Create(filepath.Join(from.Dir, "v.sparse")))(t)
	testutil.MustGet(sparse.WriteAt([]byte("far"), 1<<40))(t)
	testutil.Must(t, sparse.Close())
	cases := map[string][3]string{ // at the source, at the target, and there afterwards
		"v.changed": {"new", "older", "new"}, "v.extra": {"", "old", ""}, "w.other": {"new", "old", "old"},
		"v.sent": {"new", "old", "old"}, "v.sent-and-lost": {"new", "", "new"},
	}
	for name, c := range cases {
		for n, dir := range []string{from.Dir, to.Dir} {
			if c[n] != "" {
				testutil.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(c[n]), 0o600))
			}
		}
	}
	testutil.Must(t, copyFiles(t, from, to, "v.sent", "v.sent-and-lost"))
	for name, c := range cases {
		if got, _ := os.ReadFile(filepath.Join(to.Dir, name)); string(got) != c[2] {
			t.Errorf("%s has %q, want %q", name, got, c[2])
		}
	}
	sparse = testutil.MustGet(os.Open(filepath.Join(to.Dir, "v.sparse")))(t)
	got := make([]byte, 3)
	if _, err := sparse.ReadAt(got, 1<<40); errors.Join(err, sparse.Close()) != nil || string(got) != "far" {
		t.Errorf("reading the copy at 1 TiB returned %q, %v; want \"far\"", got, err)
	}

	from.Prefix = "w."
	err := copyFiles(t, from, to)
	if got, _ := os.ReadFile(filepath.Join(to.Dir, "w.other")); err == nil || string(got) != "old" {
		t.Errorf("sending a file of another volume returned %v, and left %q", err, got)
	}
}
