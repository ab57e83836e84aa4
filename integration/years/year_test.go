//go:build year

package years

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	days     = flag.Int("year.days", 365, "days of the year")
	day      = flag.Duration("year.day", 4*time.Second, "length of a day")
	diskMiB  = flag.Int64("year.disk", 1280, "size of a disk in MiB; the disks are in memory")
	seed     = flag.Uint64("year.seed", 0, "seed; 0 draws a seed")
	onlySome = flag.String("year.faults", "", "regular expression for the names of the faults to draw")
	keepLogs = flag.String("year.logs", "", "directory that gets the logs of the servers")
)

// year is a region with its clients and its operator.
type year struct {
	t      *testing.T
	began  time.Time
	nodes  []*node
	disks  map[string]*faultfs.Disk // by mount point
	source string                   // the files that restic saves

	mounts   mounts
	symptoms symptoms
	starting atomic.Pointer[node] // has no status yet
	fits     atomic.Int64         // bytes of objects that would fill the disks
}

func (y *year) logf(format string, args ...any) {
	y.t.Helper()
	y.t.Logf("%s day %3d: %s", time.Now().Format(time.TimeOnly), time.Since(y.began) / *day,
		fmt.Sprintf(format, args...))
}

// TestYear takes restic and a writer with locks, copies and lifecycle rules through a year of faults. An operator runs
// only the commands that the status names, and a checker compares the status with what clients see.
func TestYear(t *testing.T) {
	harness.UseShiftedClocks(t)
	t.Setenv("AUREOLE_LIFECYCLE_DAY", day.String())
	seed := testutil.Seed(t, *seed)
	eachShape(t, func(t *testing.T, nodes, perNode int) {
		t.Parallel()
		y := &year{t: t, disks: make(map[string]*faultfs.Disk), source: t.TempDir()}
		y.mounts.TB = t
		t.Cleanup(y.mounts.remove)
		y.nodes = region(t, nodes, perNode, y.newDisk, "--delete-grace", "5s", "--orphan-grace", "1m",
			"--device-timeout", "30s", "--scrub-interval", "4m", "--repair-share", "50")
		defer y.end()
		y.began = time.Now()
		y.recover()
		w := newWriter(y, rand.New(rand.NewPCG(seed, 0)))
		testutil.Must(t, y.restic(waitTimeout, "init"))
		w.resize(y.fits.Load()*55/100, math.MaxInt)
		y.began = time.Now()

		ctx, cancel := context.WithCancel(t.Context())
		var clients, observers sync.WaitGroup
		defer func() { cancel(); y.heal(); clients.Wait(); observers.Wait() }()
		observers.Go(func() { y.checkStatus(ctx) })
		for _, n := range y.nodes {
			observers.Go(func() { y.probe(ctx, n) })
		}
		clients.Go(func() { y.eachDay(ctx, w.work) })
		backups := 0
		clients.Go(func() { y.eachDay(ctx, func(n int) { backups += y.backUp(n) }) })
		y.drawFaults(rand.New(rand.NewPCG(seed, uint64(nodes))))
		clients.Wait()
		cancel()
		observers.Wait()

		y.logf("%d backups have succeeded", backups)
		if backups < *days*3/4 {
			t.Errorf("want three quarters of %d", *days)
		}
		testutil.Must(t, y.restic(waitTimeout, "unlock", "--remove-all"))
		testutil.Must(t, y.restic(waitTimeout, "check", "--read-data"))
		w.finish()
		y.checkSpace(w)
	})
}

// mounts delays the cleanup of disks, so that a disk that a fault has mounted outlasts the servers.
type mounts struct {
	testing.TB
	cleanups []func()
}

func (m *mounts) Cleanup(f func()) { m.cleanups = append(m.cleanups, f) }

func (m *mounts) remove() {
	for _, f := range slices.Backward(m.cleanups) {
		f()
	}
}

func (y *year) newDisk(dir string) { y.disks[dir] = faultfs.New(&y.mounts, dir, *diskMiB<<20) }

func (y *year) heal() {
	for _, d := range y.disks {
		d.Set(faultfs.None)
	}
}

func (y *year) end() {
	for _, n := range y.nodes {
		if *keepLogs != "" {
			name := filepath.Join(*keepLogs, filepath.Base(y.t.Name())+"-"+n.name+".log")
			testutil.Must(y.t, exec.Command("cp", n.LogFile, name).Run())
		}
	}
}

// eachDay calls work for every day. After a delay it catches up.
func (y *year) eachDay(ctx context.Context, work func(day int)) {
	for n := 0; n < *days && testutil.Sleep(ctx, time.Until(y.began.Add(time.Duration(n)**day))); n++ {
		work(n)
	}
}

// anyNode returns a running node with the right time if there is one, as a load balancer would.
func (y *year) anyNode() *node {
	for _, i := range rand.Perm(len(y.nodes)) {
		if n := y.nodes[i]; n.Running() && n.skew.Load() == 0 {
			return n
		}
	}
	return y.nodes[0]
}

func (y *year) restic(limit time.Duration, args ...string) error {
	ctx, cancel := context.WithTimeout(y.t.Context(), limit)
	defer cancel()
	n := y.anyNode()
	cmd := exec.CommandContext(ctx, harness.Tool(y.t, "restic"), append(args, "--no-cache", "--compression=off")...)
	cmd.Env = append(n.AWSEnv(), "RESTIC_PASSWORD=a year", "RESTIC_REPOSITORY=s3:"+n.Endpoint+"/restic")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("restic %s: %w: %s", args[0], err, out[max(0, len(out)-400):])
	}
	return nil
}

// backUp changes a file and saves all files, and prunes once a week. It returns 1 if that has succeeded.
func (y *year) backUp(n int) int {
	file := make([]byte, 2<<20)
	_, _ = rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)}).Read(file)
	err := os.WriteFile(fmt.Sprint(y.source, "/", rand.N(30)), file, 0o600)
	if err == nil {
		err = y.restic(time.Minute, "backup", y.source)
	}
	if err == nil && n%7 == 6 {
		err = y.restic(time.Minute, "forget", "--keep-last=14", "--prune")
	}
	if err == nil {
		return 1
	}
	y.logf("%s", strings.Join(strings.Fields(err.Error()), " "))
	for y.restic(time.Minute, "unlock", "--remove-all") != nil && !y.t.Failed() {
		time.Sleep(*day)
	}
	return 0
}

// expansion returns the bytes on the disks for each byte of a large object.
func (s status) expansion() float64 {
	var data, parity float64
	if _, err := fmt.Sscanf(strings.Replace(s.Redundancy.Code, "+", " ", 1), "%g %g", &data, &parity); err != nil {
		return 3
	}
	return (data + parity) / data
}

// checkSpace compares everything on the file systems, also stores and logs, with what the live data needs. Nobody runs
// a command to free space.
func (y *year) checkSpace(w *writer) {
	expansion := testutil.MustGet(y.nodes[0].status())(y.t).expansion()
	var result string
	err := testutil.Poll(waitTimeout, func() error {
		time.Sleep(5 * time.Second)
		var used, segments int64
		for _, d := range y.disks {
			var fs unix.Statfs_t
			testutil.Must(y.t, unix.Statfs(d.Backing, &fs))
			used += int64(fs.Blocks-fs.Bfree) * fs.Bsize
			segments += testutil.MustGet(harness.DiskUsage(d.Backing + "/blobs/segments"))(y.t)
		}
		needed := float64(testutil.MustGet(w.liveBytes("data", "locked", "restic"))(y.t)) * expansion
		result = fmt.Sprintf("live data needs %.0f MiB; the disks hold %.3f times that, the segments %.3f times",
			needed/(1<<20), float64(used)/needed, float64(segments)/needed)
		if float64(used) > 1.25*needed {
			return errors.New("want at most 1.25 times")
		}
		return nil
	})
	y.logf("%s", result)
	testutil.Must(y.t, err)
}
