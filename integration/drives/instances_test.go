//go:build system

package drives

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestHostWaitsForTheDiskWithItsVolumes(t *testing.T) {
	t.Parallel()
	s := start(t, 3, func(testing.TB, string, int64) {}, "--hypervisor", "test")
	s.put(3)
	first, second, third, unmounted := s.Data[0], s.Data[1], s.Data[2], filepath.Join(t.TempDir(), "unmounted")
	move := func(from, to string) { testutil.Must(t, os.Rename(from, to)) }
	volumesIn := func(want ...string) {
		t.Helper()
		got := slices.DeleteFunc(slices.Clone(s.Data), func(dir string) bool {
			_, err := os.Stat(dir + "/machines")
			return err != nil
		})
		if !slices.Equal(got, want) {
			t.Fatalf("the directory of instances is in %v, want %v", got, want)
		}
	}

	s.restart(func() { move(first, unmounted) })
	volumesIn()
	s.await("has its volumes: device 1", "status")
	move(unmounted, first)
	s.await(calm, "status")
	volumesIn(first)

	s.restart(func() { move(first, unmounted); move(second, first); move(unmounted, second) })
	volumesIn(second)
	if out, _ := s.CLI("ring", "remove", "1"); !strings.Contains(out, "device 1 has the volumes") {
		t.Errorf("removing the device with the volumes printed %q, want a refusal", out)
	}

	s.restart(func() { move(second+"/machines", third+"/machines") })
	volumesIn(third)

	s.restart(func() { move(third, unmounted) })
	s.await("has its volumes: device 3", "status")
	testutil.Must(t, os.Mkdir(third, 0o700))
	s.cli("ring", "replace", "3")
	s.await(calm, "status")
	volumesIn(third)
}
