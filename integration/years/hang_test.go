//go:build long

package years

import (
	"fmt"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func sizeOf(i int) int { return []int{4 << 10, 100 << 10, 1 << 20, 2 << 20}[i%4] }

// upload puts count objects from number first on, with a client for each node. It returns the sorted durations.
func upload(t testing.TB, nodes []*node, first, count int) []time.Duration {
	took := make([]time.Duration, count)
	var clients sync.WaitGroup
	for k, n := range nodes {
		clients.Go(func() {
			for i := k; i < count; i += len(nodes) {
				began := time.Now()
				if err := n.put(first+i, sizeOf(first+i)); err != nil {
					t.Errorf("an upload through %s: %v", n.name, err)
					return
				}
				took[i] = time.Since(began)
			}
		})
	}
	clients.Wait()
	slices.Sort(took)
	return took
}

func freeze(t testing.TB, dir string) (thaw func()) {
	testutil.Must(t, exec.Command("fsfreeze", "-f", dir).Run())
	thaw = sync.OnceFunc(func() { testutil.Must(t, exec.Command("fsfreeze", "-u", dir).Run()) })
	limit := time.AfterFunc(waitTimeout, thaw) // ends the uploads of a server without deadlines
	t.Cleanup(func() { limit.Stop(); thaw() })
	return thaw
}

func TestFrozenDiskFailsNoUploadAndIsNamed(t *testing.T) {
	for disk := range 2 {
		t.Run(fmt.Sprint("disk ", disk+1), func(t *testing.T) {
			all := region(t, 3, 2, func(dir string) { faultfs.Ext4(t, dir, 2<<30) }, "--device-timeout", "20s")
			dir := all[1].Data[disk]
			thaw := freeze(t, dir)
			upload(t, all, 0, 90)
			all[1].await("the hanging disk", func(s status) bool { return s.names(dir) })
			all[0].await("a failed device", func(s status) bool { return s.names("marked failed") })
			all[2].Kill()
			upload(t, all[:2], 90, 30)
			testutil.Must(t, all[2].Start())
			thaw()
			all[0].await("calm", status.calm)
			for i := range 120 {
				all[i%3].check(i, sizeOf(i))
			}
		})
	}
}

// BenchmarkFrozenDisk compares uploads with one disk of six frozen, after the first deadline, with those before.
func BenchmarkFrozenDisk(b *testing.B) {
	const count = 1200
	all := region(b, 3, 2, func(dir string) { faultfs.Ext4(b, dir, 8<<30) })
	healthy := upload(b, all, 0, count)[count*99/100]
	freeze(b, all[1].Data[1])
	b.ReportMetric(upload(b, all, 0, 60)[59].Seconds(), "first-s")
	all[0].await("the hanging disk", func(s status) bool { return s.names("is broken") })
	frozen := upload(b, all, 0, count)[count*99/100]
	b.ReportMetric(healthy.Seconds()*1000, "healthy-p99-ms")
	b.ReportMetric(frozen.Seconds()/healthy.Seconds(), "frozen/healthy")
}
