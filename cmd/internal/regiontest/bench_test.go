package regiontest

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/core/agent"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	sizes = flag.String("region.sizes", "2000,10000,20000", "numbers of instances, each a multiple of 200")
	calls = flag.Int("region.calls", 200, "calls of each action whose cost is measured")
	rest  = flag.Duration("region.rest", time.Minute,
		"how long the region is measured at rest; hosts sweep each minute")
)

// BenchmarkRegion builds a region of each size, and prints a table of what its parts cost.
func BenchmarkRegion(b *testing.B) {
	var names []string
	figures := map[string][]float64{}
	for size := range strings.SplitSeq(*sizes, ",") {
		b.Run(size, func(b *testing.B) {
			measure(b, testutil.MustGet(strconv.Atoi(size))(b), func(name string, value float64) {
				if figures[name] = append(figures[name], value); len(figures[name]) == 1 {
					names = append(names, name)
				}
				fmt.Printf("%s: %s: %.2f\n", size, name, value)
			})
		})
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "\ninstances\t%s\tlast to first\n", strings.ReplaceAll(*sizes, ",", "\t"))
	for _, name := range names {
		fmt.Fprint(table, name)
		row := figures[name]
		for _, value := range row {
			fmt.Fprintf(table, "\t%.2f", value)
		}
		fmt.Fprintf(table, "\t%.2f\n", row[len(row)-1]/row[0])
	}
	testutil.Must(b, table.Flush())
}

// usage is what a region has used during some work.
type usage struct {
	seconds        float64
	control, hosts float64 // milliseconds of CPU; the hosts' include the clients'
	received       float64 // KiB that all hosts have read
}

func (r *region) during(work func()) usage {
	cpu := func(pid int) float64 {
		var used unix.Timespec // the clock of clock_getcpuclockid(3)
		testutil.Must(r.t, unix.ClockGettime(int32(^pid<<3|2), &used))
		return float64(used.Nano()) / 1e6
	}
	received := func() float64 {
		var n int64
		testutil.MustGet(fmt.Sscanf(string(testutil.MustGet(os.ReadFile("/proc/self/io"))(r.t)), "rchar: %d", &n))(r.t)
		return float64(n-r.responses.Load()) / 1024
	}
	pid := r.stores[0].PID()
	begun, control, hosts, read := time.Now(), cpu(pid), cpu(os.Getpid()), received()
	work()
	return usage{time.Since(begun).Seconds(), cpu(pid) - control, cpu(os.Getpid()) - hosts, received() - read}
}

// liveHeap returns the KiB that this process, and so its hosts, keep on the heap.
func liveHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / 1024
}

// awaitVMs waits until a number of VMs run, and their hosts have had the time to report their first status checks. It
// asks no node, so that waiting costs the nodes nothing.
func (r *region) awaitVMs(want int) {
	r.eventually("the VMs run", func() error {
		got := 0
		for _, h := range r.hosts {
			got += len(h.running(r.t))
		}
		if got != want {
			return fmt.Errorf("%d run, want %d", got, want)
		}
		return nil
	})
	time.Sleep(3 * time.Second)
}

func measure(b *testing.B, size int, report func(name string, value float64)) {
	before := liveHeap()
	r := newRegion(b, 1, size/perHost, agent.DefaultLease)
	empty, hosts, control := liveHeap(), float64(len(r.hosts)), r.stores[0]
	fmt.Printf("%d: profiles are at %s/debug/pprof\n", size, control.Admin)
	launch := r.during(func() {
		for range size / perAccount {
			r.addAccount()
		}
		testutil.Must(b, r.eachAccount(func(a *account) error {
			_, plain := a.launch(perAccount*9/10, "")
			_, err := a.launch(perAccount/10, mirrored)
			return errors.Join(plain, err)
		}))
		r.awaitVMs(size)
	})
	r.awaitConsistent(size)
	known := 0.0
	for _, h := range r.hosts {
		known += float64(len(h.interfaces()))
	}
	report("launch: seconds", launch.seconds)
	report("launch: control node, ms of CPU per instance", launch.control/float64(size))
	report("launch: hosts, ms of CPU per instance", launch.hosts/float64(size))
	report("host: interfaces that it must know", known/hosts)
	report("host: KiB received per such interface", launch.received/known)

	commits := func() float64 { return testutil.MustGet(control.Metric("aureole_store_commits_total"))(b) }
	committed := commits()
	idle := r.during(func() { time.Sleep(*rest) })
	report("at rest: commits a second", (commits()-committed)/idle.seconds)
	report("at rest: control node, % of a core", idle.control/idle.seconds/10)
	report("at rest: KiB a second to a host", idle.received/idle.seconds/hosts)
	report("host: MiB of heap when empty", (empty-before)/hosts/1024)
	report("host: further KiB of heap per interface", (liveHeap()-empty)/known)
	report("control node: MiB of RSS", float64(testutil.MustGet(control.Usage())(b).RSS>>20))

	// The cost of a call includes what the hosts ask of the control node to carry it out.
	cost := func(action string, settle func(), call func(n int, a *account)) {
		u := r.during(func() {
			for n := range *calls {
				call(n, r.accounts[n%len(r.accounts)])
			}
			settle()
		})
		report(action+": control node, ms of CPU", (u.control-idle.control/idle.seconds*u.seconds)/float64(*calls))
	}
	ids := make([]string, *calls)
	cost("DescribeInstances", func() {}, func(_ int, a *account) { a.must("DescribeInstances", "MaxResults=100") })
	cost("AuthorizeSecurityGroupIngress", func() { time.Sleep(time.Second / 2) }, func(n int, a *account) {
		a.must("AuthorizeSecurityGroupIngress", "GroupId=%s&IpProtocol=tcp&FromPort=%d&ToPort=%[2]d&CidrIp=10.0.0.0/8",
			a.group, n+1)
	})
	cost("RunInstances", func() { r.awaitVMs(size + *calls) }, func(n int, a *account) {
		ids[n] = testutil.MustGet(a.launch(1, ""))(b)
	})
	cost("TerminateInstances", func() { r.awaitVMs(size) }, func(n int, a *account) {
		a.must("TerminateInstances", "InstanceId.1=%s", ids[n])
	})

	control.Kill()
	begun := time.Now()
	testutil.Must(b, control.Start())
	report("after kill -9: seconds until ready", time.Since(begun).Seconds())
	r.awaitConsistent(size)
	log := string(testutil.MustGet(os.ReadFile(control.LogFile))(b))
	if lost := strings.Count(log, "a host is lost"); lost > 0 {
		b.Errorf("%d leases of healthy hosts have ended", lost)
	}
}
