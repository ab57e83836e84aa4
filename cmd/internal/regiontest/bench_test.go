package regiontest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	sizes  = flag.String("region.sizes", "10000,100000,200000", "numbers of instances, each a multiple of 200")
	limit  = flag.Duration("region.limit", time.Hour, "after this time, or SIGUSR1, measure the size that was reached")
	rounds = flag.Int("region.rounds", 3, "measurements of each call and of a restart, 1 to 5; the median counts")
	rest   = flag.Duration("region.rest", time.Minute, "the time at rest, a multiple of 5s; hosts sweep each minute")
	wait   = flag.Bool("region.await-measurements", true,
		"wait up to five minutes for the measurements of the last size")
	flags = flag.String("region.flags", "", "further flags of the control node")
	lease = flag.Duration("region.lease", 20*time.Second, "--host-lease: 20s, the default of hosts, or 40s")
	spare = flag.Int("region.spare-hosts", 0, "further hosts, to try many hosts with few instances")
	plot  = flag.String("region.plot", "", "write the curves to this SVG file")
)

const (
	// beat is a multiple of the period of heartbeats. Each measurement lasts whole beats.
	beat = 5 * time.Second
	// Hosts deliver the measurements of their instances for CloudWatch within measurementsTime after each
	// measurementsPeriod.
	measurementsPeriod, measurementsTime = 5 * time.Minute, statsSpread + 2*beat
)

func hostsFor(size int) int { return size/perHost + *spare }

// BenchmarkRegion builds a region of each size, and prints what its parts cost. It goes on after a failed check.
func BenchmarkRegion(b *testing.B) {
	var all results
	var list []int
	for size := range strings.SplitSeq(*sizes, ",") {
		list = append(list, testutil.MustGet(strconv.Atoi(size))(b))
	}
	for _, size := range list {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			m := newMeasurement(b, &all, size)
			if size == slices.Max(list) {
				m.run(b, size, slices.Min(list), *wait)
			} else {
				m.run(b, size, size, false)
			}
		})
	}
	testutil.Must(b, all.print(os.Stdout))
}

// measurement is the benchmark of one size.
type measurement struct {
	*region
	results      *results
	column       map[string]float64
	callers      []*caller
	name         string
	begun        time.Time
	control      atomic.Int64 // the pid of the control node
	launched     atomic.Int64
	idle         float64 // the control node's ms of CPU in a second of a typical beat at rest
	measurements usage   // during a measurementsTime
}

func (m *measurement) say(format string, args ...any) {
	fmt.Printf("%s, %4.0f s: %s\n", m.name, time.Since(m.begun).Seconds(), fmt.Sprintf(format, args...))
}

func (m *measurement) report(name string, value float64) {
	m.say("%s: %.2f", name, value)
	m.results.add(m.column, name, value)
	if *plot != "" {
		m.expect("the plot", os.WriteFile(*plot, m.results.plot(), 0o644))
	}
}

// expect fails the benchmark after an error, but does not end it.
func (m *measurement) expect(what string, err error) {
	if err != nil {
		m.say("FAILED: %s: %v", what, err)
		m.t.Fail()
	}
}

// usage is what a region has used.
type usage struct {
	seconds                 float64
	control, hosts, clients float64 // milliseconds of CPU
	received                float64 // KiB that all hosts have read
}

// cpu returns the milliseconds that a process has used, or 0 if it has ended.
func cpu(pid int) float64 {
	var used unix.Timespec
	_ = unix.ClockGettime(int32(^pid<<3|2), &used) // the clock of clock_getcpuclockid(3)
	return float64(used.Nano()) / 1e6
}

// mebibytes returns a field of a file such as /proc/meminfo, or 0.
func mebibytes(file, field string) (size float64) {
	text, _ := os.ReadFile(file)
	_, value, _ := strings.Cut(string(text), field+":")
	_, _ = fmt.Sscan(value, &size)
	return size / 1024
}

func status(pid int) string { return fmt.Sprintf("/proc/%d/status", pid) }
func available() float64    { return mebibytes("/proc/meminfo", "MemAvailable") }

func (m *measurement) used() usage {
	u := usage{received: float64(m.load().Received) / 1024}
	u.seconds, u.control, u.clients = time.Since(m.begun).Seconds(), cpu(int(m.control.Load())), cpu(os.Getpid())
	for _, k := range m.racks {
		u.hosts += cpu(k.pid)
	}
	return u
}

func (m *measurement) during(work func()) usage {
	a := m.used()
	work()
	b := m.used()
	return usage{
		b.seconds - a.seconds, b.control - a.control, b.hosts - a.hosts, b.clients - a.clients, b.received - a.received,
	}
}

func (m *measurement) showProgress(ctx context.Context) {
	for {
		u := m.during(func() { controller.Sleep(ctx, 15*time.Second) })
		if ctx.Err() != nil {
			return
		}
		l, pid, ms, rss := m.load(), int(m.control.Load()), u.seconds*1000, 0.0
		for _, k := range m.racks {
			rss += mebibytes(status(k.pid), "VmRSS")
		}
		leases := m.leases(0)
		files, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
		m.say("... hosts %d, launched %d, running %d, retries %d, lapses %d, margin %.1f s, stall %.1f s | "+
			"cores: control %.2f, hosts %.2f, clients %.2f | "+
			"MiB: control %.0f, hosts %.0f (live %d), free %.0f | control's files %d",
			l.Hosts, m.launched.Load(), l.Running, m.retries.Load(), leases.Lapses, leases.Margin.Seconds(),
			leases.Stall.Seconds(), max(0, u.control/ms), u.hosts/ms, u.clients/ms,
			mebibytes(status(pid), "VmRSS"), rss, l.Live>>20, available(), len(files))
	}
}

// liveKiB returns the memory of all racks after a collection. The racks take turns, so that leases are renewed.
func (m *measurement) liveKiB() (sum float64) {
	for _, k := range m.racks {
		var l Load
		m.expect("collecting garbage", k.Call("Rack.Load", true, &l))
		if l.Live < 512<<20 { // here the pools matter, which a second collection empties
			m.expect("collecting garbage", k.Call("Rack.Load", true, &l))
		}
		sum += float64(l.Live) / 1024
	}
	return sum
}

// newMeasurement starts the processes for a size.
func newMeasurement(b *testing.B, all *results, size int) *measurement {
	m := &measurement{results: all, column: all.addColumn(size), name: strconv.Itoa(size), begun: time.Now()}
	m.region = newStores(b, 1, strings.Fields(*flags)...)
	m.control.Store(int64(m.front.PID()))
	profiles := m.spawnRacks(hostsFor(size),
		RackConfig{Lease: *lease, Large: true, LogLevel: slog.LevelWarn})
	m.say("pid %d; log %s; profiles of the control node %s/debug/pprof, of hosts %s", os.Getpid(), m.front.LogFile,
		m.front.Admin, profiles)
	return m
}

// newReference returns a full region to compare the costs of calls with.
func newReference(b *testing.B, size int) *measurement {
	m := newMeasurement(b, new(results), size)
	m.startHosts(hostsFor(size))
	m.addAccounts(size / perAccount)
	m.launchAll(b.Context())
	m.awaitConsistent(size)
	time.Sleep(beat)
	u := m.during(func() { time.Sleep(beat) })
	m.idle = u.control / u.seconds
	return m
}

func (m *measurement) kill() {
	for _, k := range m.racks {
		_ = unix.Kill(k.pid, unix.SIGKILL)
	}
	m.front.Kill()
}

// run builds the region and measures it, beside one of the size reference if that is smaller.
func (m *measurement) run(b *testing.B, size, reference int, awaitMeasurements bool) {
	var progress sync.WaitGroup
	progress.Go(func() { m.showProgress(b.Context()) })
	b.Cleanup(progress.Wait)
	launching, stop := signal.NotifyContext(b.Context(), unix.SIGUSR1)
	defer stop()

	before, hosts := m.liveKiB(), float64(hostsFor(size))
	join := m.during(func() { m.startHosts(hostsFor(size)) })
	empty := m.liveKiB()
	m.report("join: seconds", join.seconds)
	m.report("join: control node, ms of CPU per host", join.control/hosts)
	m.report("join: ms of CPU of a host", join.hosts/hosts)
	m.report("empty host: KiB of heap and stacks", (empty-before)/hosts)
	m.report("empty host: goroutines", float64(m.load().Goroutines)/hosts)
	accounts := m.during(func() { m.addAccounts(size / perAccount) })
	m.report("accounts: seconds", accounts.seconds)
	m.report("accounts: control node, ms of CPU for each", accounts.control/float64(len(m.accounts)))

	launch := m.during(func() { m.launchAll(launching) })
	count := float64(m.launched.Load())
	m.report(measurementSize, count)
	m.report("launch: seconds", launch.seconds)
	m.report(measurementLaunch, launch.control/count)
	m.report("launch: hosts, ms of CPU per instance", launch.hosts/count)
	time.Sleep(beat) // for the last status checks
	full, known := m.liveKiB(), float64(m.verify("checker: seconds").known)
	m.report("host: interfaces that it must know", known/hosts)
	m.report(measurementReceived, launch.received/known)
	m.report("host: KiB of memory per known interface", (full-before)/known)
	m.report(measurementMemory, (full-empty)/known)

	atRest := m.measureRest()
	var small *measurement
	if reference < size {
		m.avoidMeasurements(8 * beat)
		small = newReference(b, reference)
	}
	m.measureCalls(small)
	if small != nil {
		small.kill() // a large region needs the memory
	}
	if awaitMeasurements && m.measurements.seconds == 0 {
		m.avoidMeasurements(measurementsPeriod)
	}
	if f := m.measurements; f.seconds > 0 {
		m.report("at rest: control node with measurements, % of a core",
			(atRest+(f.control-atRest*f.seconds)/measurementsPeriod.Seconds())/10)
	}
	m.report(measurementRSS, mebibytes(status(m.front.PID()), "VmRSS"))
	m.report("control node: MiB of peak RSS", mebibytes(status(m.front.PID()), "VmHWM"))
	m.measureRestarts()
}

// launchAll fills the accounts until the time or the memory is used up, and waits until all instances run.
func (m *measurement) launchAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, *limit)
	defer cancel()
	var failures atomic.Int64
	used := make([]*account, len(m.accounts))
	m.expect("launching", inParallel(len(m.accounts), func(n int) error {
		if ctx.Err() != nil {
			return errors.New("the time is up")
		} else if available() < 1024 {
			return errors.New("the machine is short of memory")
		}
		used[n] = m.accounts[n]
		defer used[n].disconnect()
		launch := func(count int, params string) error {
			_, err := used[n].launch(count, params)
			if err == nil {
				m.launched.Add(int64(count))
			}
			return err
		}
		err := errors.Join(launch(perAccount*9/10, ""), launch(perAccount/10, mirrored))
		m.expect("a launch", err)
		if err != nil && failures.Add(1) >= 100 {
			return errors.New("too many launches have failed")
		}
		return m.awaitRacks(&m.launched)
	}))
	m.accounts = slices.DeleteFunc(used, func(a *account) bool { return a == nil })
	m.expect("launching", m.awaitVMs(int(m.launched.Load())))
}

// verify runs the checker until the hosts have caught up.
func (m *measurement) verify(measurement string) *census {
	for begun := time.Now(); ; time.Sleep(beat) {
		c, err := m.check(int(m.launched.Load()), nil)
		if want := len(m.accounts) * perAccount / 10; err == nil && len(c.mirrors) != want {
			err = fmt.Errorf("%d volumes have a mirror, want %d", len(c.mirrors), want)
		}
		if err == nil || errors.Is(err, errIllegal) || time.Since(begun) > *timeout {
			m.expect("the checker", err)
			m.report(measurement, time.Since(begun).Seconds())
			return c
		}
		m.say("the hosts do not agree with the store yet: %.300v", err)
	}
}

// avoidMeasurements returns when no measurements are due for some time. If it has to wait for them, it measures them.
func (m *measurement) avoidMeasurements(d time.Duration) {
	last := time.Now().Truncate(measurementsPeriod)
	time.Sleep(time.Until(last.Add(measurementsTime)))
	if until := time.Until(last.Add(measurementsPeriod - time.Second)); until < d {
		m.say("waiting %.0f s for the measurements of five minutes", until.Seconds())
		time.Sleep(until)
		m.measurements = m.during(func() { time.Sleep(measurementsTime) })
	}
}

// measureRest returns the control node's mean ms of CPU in a second without measurements.
func (m *measurement) measureRest() float64 {
	var sum usage
	var beats []float64
	for range max(1, *rest/beat) {
		m.avoidMeasurements(beat)
		u := m.during(func() { time.Sleep(beat) })
		beats = append(beats, u.control/u.seconds)
		sum = usage{sum.seconds + u.seconds, sum.control + u.control, sum.hosts + u.hosts, 0, sum.received + u.received}
	}
	m.idle = median(beats)
	m.report(measurementRest, sum.control/sum.seconds/10)
	m.report("at rest: µs of CPU a second of a host", 1000*sum.hosts/sum.seconds/float64(m.size))
	m.report("at rest: bytes a second to a host", 1024*sum.received/sum.seconds/float64(m.size))
	return sum.control / sum.seconds
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }
