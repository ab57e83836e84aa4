package backup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// putMany writes new objects of a size to the bucket "bench".
func putMany(b *testing.B, s *harness.Server, count, size int) {
	const clients = 16
	prefix := uint64(time.Now().UnixNano())
	var all errgroup.Group
	for first := range clients {
		c := &tenant.Client{Target: s.Target()}
		testutil.MustGet(c.Do(tenant.REST("s3", "PUT", "/bench", nil)))(b)
		all.Go(func() (err error) {
			for n := first; n < count && err == nil; n += clients {
				body := harness.Bytes(prefix+uint64(n), size)
				_, err = c.Do(tenant.REST("s3", "PUT", fmt.Sprint("/bench/", prefix, "-", n), body))
			}
			return err
		})
	}
	testutil.Must(b, all.Wait())
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// BenchmarkBackup compares the first backup of an idle server with cp -r and sync, both with a cold cache.
func BenchmarkBackup(b *testing.B) {
	s, to := harness.Start(b, harness.Options{Standalone: true}), filepath.Join(b.TempDir(), "to")
	putMany(b, s, 100, 10<<20)
	putMany(b, s, 5000, 100<<10)
	time.Sleep(4 * time.Second) // until the server counts as idle
	seconds := func(cmd *exec.Cmd) float64 {
		testutil.Must(b, os.RemoveAll(to))
		testutil.Must(b, exec.Command("sh", "-c",
			`sync; find "$0" -name '*.seg' -exec dd if={} iflag=nocache count=0 \;`, s.Data[0]).Run())
		began := time.Now()
		testutil.Must(b, cmd.Run())
		return time.Since(began).Seconds()
	}
	var speeds, ratios []float64
	for b.Loop() {
		took := seconds(s.Command("backup", to, "--keys", "clear"))
		speeds = append(speeds, 1488/took)
		ratios = append(ratios, seconds(exec.Command("sh", "-c", `cp -r "$0" "$1" && sync`, s.Data[0], to))/took)
	}
	b.ReportMetric(median(speeds), "MiB/s")
	b.ReportMetric(median(ratios), "of-cp")
}

// BenchmarkJournal compares the server's CPU time for PUTs of 1 KiB with and without the metadata journal.
func BenchmarkJournal(b *testing.B) {
	var servers []*harness.Server
	for _, interval := range []string{"15s", "0"} {
		servers = append(servers, harness.Start(b, harness.Options{Args: []string{"--journal-interval", interval}}))
	}
	const puts = 5000
	for b.Loop() {
		for _, s := range servers {
			putMany(b, s, puts, 1<<10)
		}
	}
	time.Sleep(16 * time.Second) // for the last round
	with, without := testutil.MustGet(servers[0].Usage())(b).CPU, testutil.MustGet(servers[1].Usage())(b).CPU
	b.ReportMetric(float64(without.Microseconds())/float64(b.N*puts), "µs-without")
	b.ReportMetric(float64(with)/float64(without), "ratio")
}
