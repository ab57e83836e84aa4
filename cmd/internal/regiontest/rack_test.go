package regiontest

import (
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	_ "net/http/pprof" // the profiles of a rack
	"net/rpc"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	isRack     = flag.Bool("region.rack", false, "internal: be a child process that serves a Rack on standard input")
	rackHosts  = flag.Int("region.rack-hosts", 625, "the most hosts in one process")
	hostMemory = flag.Float64("region.host-mib", 3.5, "MiB for each host at which its process collects garbage")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if !*isRack {
		m.Run()
		return
	}
	signal.Ignore(os.Interrupt, unix.SIGTERM) // the end of the parent ends the connection
	parent, err := net.FileConn(os.Stdin)
	if err != nil {
		panic(err)
	}
	k := new(Rack)
	k.serve(parent)
	_ = os.RemoveAll(k.cfg.Dir)
}

// Rack holds the hosts of one process. Its exported methods are called through net/rpc.
type Rack struct {
	cfg RackConfig
	log *slog.Logger

	started, unclean atomic.Int64 // starts of hosts, and stops with an error
	running          atomic.Int64 // VMs
	commands         atomic.Int64 // bytes from the parent

	mu    sync.Mutex
	hosts map[int]*host // by their numbers in the region
}

// RackConfig is what all hosts of a region have in common.
type RackConfig struct {
	Dir             string
	Port            int
	Lease, Election time.Duration
	WholeServers    bool
	Large           bool  // the hosts spread their periodic work
	History         bool  // keep the times in which each guest has executed
	Memory          int64 // bytes at which the process collects garbage; 0 leaves that to the runtime
	LogLevel        slog.Level
}

// countedConn adds the bytes that it reads to a counter.
type countedConn struct {
	net.Conn
	read *atomic.Int64
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.read.Add(int64(n))
	return n, err
}

func (k *Rack) serve(c net.Conn) {
	server := rpc.NewServer()
	if err := server.Register(k); err != nil {
		panic(err)
	}
	server.ServeConn(countedConn{c, &k.commands})
}

// sampledLog drops lines, because thousands of hosts say the same.
type sampledLog struct{ *rate.Limiter }

func (l sampledLog) Write(line []byte) (int, error) {
	if l.Allow() {
		return os.Stderr.Write(line)
	}
	return io.Discard.Write(line)
}

// Configure is the first call. A child process returns the URL of its profiles.
func (k *Rack) Configure(cfg RackConfig, profiles *string) error {
	k.cfg, k.hosts = cfg, map[int]*host{}
	k.log = slog.New(slog.NewTextHandler(sampledLog{rate.NewLimiter(0.05, 5)},
		&slog.HandlerOptions{Level: cfg.LogLevel}))
	if cfg.Memory == 0 {
		return nil
	}
	debug.SetGCPercent(-1)
	// Some kernels give huge pages only on request. The heap reuses these addresses.
	_ = unix.Madvise(make([]byte, cfg.Memory*9/10), unix.MADV_HUGEPAGE)
	runtime.GC()
	debug.SetMemoryLimit(cfg.Memory)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err == nil {
		*profiles = fmt.Sprintf("http://%s/debug/pprof", l.Addr())
		go func() { _ = http.Serve(l, nil) }() // until the process ends
	}
	return err
}

func (k *Rack) host(n int) *host {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.hosts[n]
}

func (k *Rack) all() map[int]*host {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.hosts)
}

// HostConfig names a host. Only a new host needs a token.
type HostConfig struct {
	Number int
	Token  string
}

// Start starts the server of a host. In a large region it tries again, as a service manager would.
func (k *Rack) Start(c HostConfig, _ *bool) error {
	h := k.host(c.Number)
	if h == nil {
		h = k.newHost(c.Number, c.Token)
		k.mu.Lock()
		k.hosts[c.Number] = h
		k.mu.Unlock()
	}
	defer k.started.Add(1)
	err := h.open()
	for try := 0; err != nil && try < 5 && c.Number >= 100; try++ {
		k.log.Error("a host is started again", "host", h.address, "err", err)
		time.Sleep(time.Second)
		err = h.open()
	}
	return err
}

// Stop stops the servers of the hosts with the numbers below count, all at once. Their guests go on.
func (k *Rack) Stop(count int, _ *bool) error {
	var all sync.WaitGroup
	for n, h := range k.all() {
		if n < count && h.stop != nil {
			all.Go(h.stop)
		}
	}
	all.Wait()
	if k.unclean.Load() > 0 {
		return fmt.Errorf("%d hosts did not stop cleanly", k.unclean.Load())
	}
	return nil
}

// Load is what racks hold and have used.
type Load struct {
	Hosts, Running, Goroutines int
	Live                       int64 // bytes of stacks, and of the heap after the last collection
	Received                   int64 // bytes read; after its start, a host reads only from its connections
}

// Load costs next to nothing, unless it is to collect garbage first.
func (k *Rack) Load(collect bool, l *Load) error {
	if collect {
		runtime.GC()
	}
	m := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(m)
	l.Hosts, l.Running, l.Goroutines = int(k.started.Load()), int(k.running.Load()), runtime.NumGoroutine()
	if l.Live = int64(m[0].Value.Uint64() + m[1].Value.Uint64()); k.cfg.Memory > 0 && l.Live*4/3 > k.cfg.Memory {
		debug.SetMemoryLimit(l.Live * 4 / 3) // or the collector would never rest
	}
	text, err := os.ReadFile("/proc/self/io")
	if err == nil {
		_, err = fmt.Sscanf(string(text), "rchar: %d", &l.Received)
	}
	l.Received -= k.commands.Add(int64(len(text)))
	return err
}

// Leases is the state of leases as their hosts measure it, on the clock of fence.Now.
type Leases struct {
	Lapses int
	Oldest time.Duration // of the hosts' last renewals
	Margin time.Duration // the least time that a lease had left when it was renewed
	// Stall is the longest sampled time for which a goroutine of a rack has waited for a thread. A renewal needs
	// several goroutines in a row, so a stall of seconds means that the simulation itself endangers leases.
	Stall time.Duration
}

func (l *Leases) add(o Leases) {
	*l = Leases{l.Lapses + o.Lapses, min(l.Oldest, o.Oldest), min(l.Margin, o.Margin), max(l.Stall, o.Stall)}
}

// Leases sums up the hosts with the numbers from first on.
func (k *Rack) Leases(first int, l *Leases) error {
	*l = Leases{Oldest: forever, Margin: forever}
	m := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(m)
	waits := m[0].Value.Float64Histogram()
	for n, count := range waits.Counts {
		if count > 0 {
			l.Stall = time.Duration(waits.Buckets[n] * float64(time.Second))
		}
	}
	for n, h := range k.all() {
		h.vms.lock()
		if n >= first {
			l.add(Leases{h.vms.lapses, h.vms.renewed, h.vms.margin, 0})
		}
		h.vms.mu.Unlock()
	}
	return nil
}

type rackClient struct {
	*rpc.Client
	pid int
}

// spawnRacks starts the processes for a number of hosts, and returns the URLs of their profiles.
func (r *region) spawnRacks(hosts int, cfg RackConfig) []string {
	t, count := r.t, max(2, (hosts-1) / *rackHosts + 1)
	var err error
	if cfg.Dir, err = os.MkdirTemp("/dev/shm", "aureole-hosts"); err != nil { // hosts would have disks of their own
		cfg.Dir = t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(cfg.Dir) })
	// Nodes and hosts have cores of their own in real life, so neither side may starve the other here.
	niceness := "0"
	if count > len(r.stores) {
		niceness = "7"
	}
	for range count {
		pair := testutil.MustGet(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))(t)
		near, far := os.NewFile(uintptr(pair[0]), "rack"), os.NewFile(uintptr(pair[1]), "parent")
		child := exec.Command("nice", "-n", niceness, testutil.MustGet(os.Executable())(t), "-region.rack")
		child.Env = append(os.Environ(), fmt.Sprint("GOMAXPROCS=", max(1, runtime.NumCPU()/count)))
		child.Stdin, child.Stderr = far, os.Stderr
		testutil.Must(t, child.Start())
		c := rpc.NewClient(testutil.MustGet(net.FileConn(near))(t))
		_, _ = near.Close(), far.Close()
		t.Cleanup(func() { _, _, _ = child.Process.Kill(), child.Wait(), c.Close() })
		r.racks = append(r.racks, rackClient{c, child.Process.Pid})
	}
	cfg.Memory = int64(64+*hostMemory*float64(hosts/count)) << 20
	return r.configureRacks(cfg)
}

func (r *region) configureRacks(cfg RackConfig) []string {
	cfg.Port, cfg.Election = testutil.MustGet(testutil.FreePort())(r.t), *election
	return askRacks[string](r, "Configure", cfg)
}

// askRacks calls a method of all racks at once. An error fails the test, but does not end it.
func askRacks[T any](r *region, method string, argument any) []T {
	results := make([]T, len(r.racks))
	if err := inParallel(len(r.racks), func(n int) error {
		return r.racks[n].Call("Rack."+method, argument, &results[n])
	}); err != nil && !r.t.Failed() {
		r.t.Errorf("%s of a rack: %v", method, err)
	}
	return results
}

func (r *region) load() Load { return sumLoads(askRacks[Load](r, "Load", false)) }

func sumLoads(all []Load) (sum Load) {
	for _, l := range all {
		sum = Load{sum.Hosts + l.Hosts, sum.Running + l.Running, sum.Goroutines + l.Goroutines, sum.Live + l.Live,
			sum.Received + l.Received}
	}
	return sum
}

func (r *region) leases(firstHost int) Leases {
	sum := Leases{Oldest: forever, Margin: forever}
	for _, l := range askRacks[Leases](r, "Leases", firstHost) {
		sum.add(l)
	}
	return sum
}
