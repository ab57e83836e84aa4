//go:build system

package years

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const packSize = 4 << 20

// fill uploads objects from number first on until the server refuses, and returns the number of the refused object.
func (n *node) fill(first int) int {
	n.t.Helper()
	for i := first; ; i++ {
		if err := n.put(i, packSize); err != nil {
			if !strings.Contains(err.Error(), ": 503 ") {
				n.t.Fatalf("an upload to full disks: %v, want 503", err)
			}
			return i
		}
	}
}

// pruneFullDisks fills the disks, and then deletes three of every four objects, as a backup tool does.
func pruneFullDisks(t *testing.T, n *node) {
	count := n.fill(0)
	full := n.await("a full device", func(s status) bool { return s.names("is full") })
	if c := full.Capacity; c.UsedBytes < int64(count)*packSize || c.UsedBytes < c.UsableBytes*8/10 {
		t.Errorf("the capacity of full disks with %d objects: %+v", count, c)
	}
	testutil.Eventually(t, "a full device in /readyz", func() bool {
		r := testutil.MustGet(http.Get(n.Admin + "/readyz"))(t)
		defer r.Body.Close()
		return strings.Contains(string(testutil.MustGet(io.ReadAll(r.Body))(t)), "is full")
	})
	for i := range count {
		if i%4 != 0 {
			n.delete(i)
		}
	}
	n.await("free space", func(s status) bool { return !s.names("full") })
	for i := range count / 2 {
		testutil.EventuallySucceeds(t, "an upload after the prune", func() error { return n.put(count+i, packSize) })
	}
	for i := 0; i < count; i += 4 {
		n.check(i, packSize)
	}
}

func TestDeletingFreesAFullDisk(t *testing.T) {
	t.Parallel()
	pruneFullDisks(t, region(t, 1, 1, func(dir string) { faultfs.Ext4(t, dir, 520<<20) }, "--delete-grace", "1s")[0])
}

func TestCompactReturnsAllDeadSpace(t *testing.T) {
	t.Parallel()
	n := region(t, 1, 1, func(dir string) { faultfs.Tmpfs(t, dir, 1<<30) }, "--delete-grace", "1ms")[0]
	for i := range 15 {
		testutil.Must(t, n.put(i, packSize))
	}
	for i := range 5 {
		n.delete(3 * i)
	}
	n.cli("admin", "gc")
	if s := testutil.MustGet(n.status())(t); s.Capacity.ReclaimableBytes < 5*packSize {
		t.Errorf("the capacity after five deletions: %+v", s.Capacity)
	}
	used := func() int64 { return testutil.MustGet(harness.DiskUsage(n.Data[0] + "/blobs/segments"))(t) }
	before := used()
	n.cli("admin", "compact")
	if before-used() < 5*packSize-4096 {
		t.Errorf("admin compact has freed %d bytes, want those of five objects", before-used())
	}
}
