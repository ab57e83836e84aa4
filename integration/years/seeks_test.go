//go:build long

package years

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// putMany uploads objects of 1 MiB through all nodes, with four clients.
func putMany(t testing.TB, nodes []*node, count int) {
	var clients errgroup.Group
	clients.SetLimit(4)
	for i := range count {
		clients.Go(func() error { return nodes[i%len(nodes)].put(i, 1<<20) })
	}
	testutil.Must(t, clients.Wait())
}

// evictSegments removes the bodies of a data directory from the page cache.
func evictSegments(t testing.TB, dir string) {
	testutil.Must(t, exec.Command("find", dir+"/blobs/segments", "-type", "f", "-exec", "dd", "if={}", "iflag=nocache",
		"count=0", "status=none", ";").Run())
}

// The seeks are counted below the page cache. With AUREOLE_TEST_BINARY the test prints those of another version.
func TestScrubAndRebuildReadInOrder(t *testing.T) {
	const objects = 1000
	eachShape(t, func(t *testing.T, nodes, perNode int) {
		var disks []*faultfs.Disk
		all := region(t, nodes, perNode, func(dir string) {
			d := &faultfs.Disk{Backing: t.TempDir(), Cached: true}
			faultfs.Tmpfs(t, d.Backing, 2<<30)
			d.Mount(t, dir)
			disks = append(disks, d)
		}, "--repair-share", "100")
		putMany(t, all, objects)
		settle := func() {
			testutil.MustGet(all[0].RingWhen(waitTimeout, func(r harness.Ring) bool {
				time.Sleep(500 * time.Millisecond)
				return r.PendingMoves == 0 && r.PendingCopies == 0
			}))(t)
		}
		settle()
		measure := func(what string, most int64, work func()) {
			for _, d := range disks {
				evictSegments(t, d.Dir)
				d.Reads()
			}
			work()
			var sum faultfs.Reads
			for _, d := range disks {
				r := d.Reads()
				sum.Seeks, sum.Bytes = sum.Seeks+r.Seeks, sum.Bytes+r.Bytes
			}
			t.Logf("%s of %d objects: %d seeks, %d MiB read", what, objects, sum.Seeks, sum.Bytes>>20)
			if sum.Seeks > most || sum.Bytes < objects<<20/4 {
				t.Errorf("want at most %d seeks, and reads of the bodies", most)
			}
		}
		measure("a scrub", objects/6, func() { testutil.MustGet(all[0].Scrub())(t) })
		owner := all[3/perNode]
		owner.Kill()
		disks[3].Unmount()
		testutil.Must(t, owner.Start())
		disks = slices.Delete(disks, 3, 4)
		measure("a rebuild", objects/3, func() { all[0].cli("ring", "fail", "4"); settle() })
		for _, d := range testutil.MustGet(all[0].status())(t).Devices {
			if d.ID != 4 && d.Verified.IsZero() {
				t.Errorf("the status does not say when device %d was verified", d.ID)
			}
		}
	})
}

// eachShape runs a test on one server with four disks, and on three nodes with two disks each.
func eachShape(t *testing.T, test func(t *testing.T, nodes, perNode int)) {
	t.Run("server", func(t *testing.T) { test(t, 1, 4) })
	t.Run("cluster", func(t *testing.T) { test(t, 3, 2) })
}

// BenchmarkScrub compares a scrub with reading the same files in order, both from the disk of the temporary directory.
func BenchmarkScrub(b *testing.B) {
	const objects = 3000
	all := region(b, 1, 1, func(string) {}, "--scrub-rate", "0", "--repair-share", "100")
	putMany(b, all, objects)
	timed := func(work func()) float64 {
		evictSegments(b, all[0].Data[0])
		began := time.Now()
		work()
		return time.Since(began).Seconds()
	}
	var scrub, read float64
	for buf := make([]byte, 256<<10); b.Loop(); {
		scrub += timed(func() { testutil.MustGet(all[0].Scrub())(b) })
		read += timed(func() {
			for _, name := range testutil.MustGet(filepath.Glob(all[0].Data[0] + "/blobs/segments/*"))(b) {
				f := testutil.MustGet(os.Open(name))(b)
				testutil.MustGet(io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{f}, buf))(b)
				testutil.Must(b, f.Close())
			}
		})
	}
	b.ReportMetric(float64(objects*b.N)/scrub, "scrub-MiB/s")
	b.ReportMetric(read/scrub, "scrub/read")
}
