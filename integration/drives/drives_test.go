//go:build system

package drives

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestServerThatGrewFromOneDiskSurvivesItsLoss(t *testing.T) {
	t.Parallel()
	s := start(t, 1, faultfs.Tmpfs)
	s.put(6)
	first, second, third := s.Data[0], newDisk(t), newDisk(t)
	s.cli("ring", "add", second)
	s.cli("ring", "add", third)
	s.put(6)
	s.settle()
	s.restart(func() { unmount(t, first); s.SetData(first, second, third) })
	s.await("tolerated: 0.*aureole ring replace", "status")
	if files := testutil.MustGet(os.ReadDir(first))(t); len(files) > 0 {
		t.Errorf("the server has written %v to the empty mount point", files)
	}

	mountEmpty(t, first)
	s.SetData(first) // commands find the server by a directory that is empty
	if out, _ := s.CLI("ring", "replace", "2"); !strings.Contains(out, "still holds device 2") {
		t.Errorf("replacing a disk that works printed %q, want a refusal", out)
	}
	s.cli("ring", "replace", "1")
	s.settle()
	s.restart(func() { unmount(t, second) })
}

func TestRedundancyIsTheLeastOfStoreKeysAndBodies(t *testing.T) {
	t.Parallel()
	s := start(t, 3, faultfs.Tmpfs, "--store-replicas", "1")
	s.await(`"tolerates": 0,\s+"bodies": 1,\s+"store": 0,\s+"keys": 2`, "ring", "--json")
	for _, command := range []string{"status", "ring", "doctor"} {
		s.await("tolerated: 0 .limited by the metadata", command)
	}
}

// onFaultyDisks is like start, on disks that can fail.
func onFaultyDisks(t *testing.T, n int, args ...string) (s *server, disks []*faultfs.Disk) {
	s = start(t, n, func(t testing.TB, dir string, size int64) { disks = append(disks, faultfs.New(t, dir, size)) },
		args...)
	t.Cleanup(func() { // before the server is stopped
		for _, d := range disks {
			d.Set(faultfs.None)
		}
	})
	return s, disks
}

func TestDisksAreKnownByTheirLabels(t *testing.T) {
	t.Parallel()
	s := start(t, 4, func(testing.TB, string, int64) {})
	s.put(12)
	for _, pair := range [][2]int{{1, 2}, {0, 3}} {
		a, b := s.Data[pair[0]], s.Data[pair[1]]
		s.restart(func() { testutil.Must(t, errors.Join(os.Rename(a, a+"~"), os.Rename(b, a), os.Rename(a+"~", b))) })
		s.settle()
	}
	s.await(`data4\n2 .*data3\n3 .*data2\n4 .*data1`, "ring")
}

func TestServerStartsWithoutADiskThatGivesErrors(t *testing.T) {
	t.Parallel()
	s, disks := onFaultyDisks(t, 4)
	s.put(6)
	s.settle()
	disks[0].Set(faultfs.Fail)
	s.put(6)
	s.await("endpoint", "status")
	s.restart(func() {})
	s.put(3)
	s.await("device 1 at .* is missing", "status")
	disks[0].Set(faultfs.None)
	s.settle()
	s.restart(func() { disks[1].Set(faultfs.Fail) })
}

func TestStoreLiesOnDisksWithoutBodies(t *testing.T) {
	t.Parallel()
	ssds := []string{newDisk(t), newDisk(t)}
	s := start(t, 3, faultfs.Tmpfs, "--store-dir", ssds[0], "--store-dir", ssds[1])
	for _, ssd := range ssds {
		s.put(3)
		s.restart(func() { unmount(t, ssd); mountEmpty(t, ssd) })
		s.await("tolerated: 0.*aureole ring replace "+ssd, "status")
		s.cli("ring", "replace", ssd)
		s.settle()
	}
	for _, path := range []string{ssds[0] + "/blobs", s.Data[0] + "/store", s.Data[1] + "/store"} {
		if _, err := os.Stat(path); err == nil {
			t.Errorf("%s exists, want the store only on its own disks, and no bodies there", path)
		}
	}
}
