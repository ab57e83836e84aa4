// Package cloudtest runs real servers, clusters and region pairs inside a test process, in virtual time.
//
//	cloudtest.Run(t, func(t *testing.T, c *cloudtest.Cloud) {
//		nodes := c.StartCluster(3)
//		c.Isolate(nodes[0])
//		time.Sleep(time.Minute) // costs about a second of CPU
//		...
//	})
//
// No layer of the server is mocked. The clock is that of testing/synctest, the network is package memnet, and instances
// are simulated as with "--hypervisor test". Files are real. Time advances only while all goroutines wait, so a busy
// machine cannot make a timeout fire, and tests can keep the default settings.
//
// All nodes share one clock and one process. Tests of kill -9, power failures, clock skew, guests and external programs
// therefore use integration/harness. Inside Run, the rules of synctest apply: no t.Run, no t.Parallel, and no real
// sockets. Call t.Parallel before Run.
package cloudtest

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/integration/memnet"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Cloud is a network with the servers of one test. It is safe for concurrent use.
type Cloud struct {
	Network *memnet.Network
	Client  memnet.Host // the machine of the test's clients

	t   *testing.T
	dir string
	log *logBuffer

	mu    sync.Mutex
	nodes []*Node
}

// Run calls test with an empty cloud, and then stops all servers. The test fails if a server has panicked, does not
// stop cleanly or leaks a goroutine. After a failure, the servers' log is printed and saved.
func Run(t *testing.T, test func(*testing.T, *Cloud)) {
	t.Helper()
	startProcessGoroutines()
	c := &Cloud{dir: tempDir(t), log: new(logBuffer)}
	dog := newWatchdog(func(stacks string) {
		_ = os.RemoveAll(c.dir)
		panic(fmt.Sprintf("%s\n%s: virtual time stands still, because these goroutines wait for a sync.Mutex or for "+
			"something outside the test; see package storage/lock:\n\n%s", c.log.report(), t.Name(), stacks))
	})
	defer dog.stop()
	// Start near the real date, because files have real modification times. The time of day is fixed, so that hourly
	// and daily jobs come at the same point in every run.
	start := time.Now().UTC().Truncate(24 * time.Hour).Add(24*time.Hour + 10*time.Minute)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(start))
		t.Cleanup(dog.feed())
		c.t, c.Network = t, memnet.New()
		// Unlike the nodes' addresses, this one is not private. Serve relies on that.
		c.Client = c.Network.Host(netip.MustParseAddr("203.0.113.1"))
		t.Cleanup(c.close)
		test(t, c)
	})
}

// startProcessGoroutines starts the goroutines that libraries start once and never stop. Inside a synctest bubble, they
// would keep the test from ending.
func startProcessGoroutines() {
	new(fasthttp.ResponseHeader).Header() // refreshes the Date header
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGWINCH)
	signal.Stop(signals)
}

// tempDir returns a temporary directory, on a RAM disk if possible. These tests cannot simulate power loss, so waiting
// for fsync would gain nothing.
func tempDir(t *testing.T) string {
	const ramDisk, needed = "/dev/shm", 4 << 30
	var fs syscall.Statfs_t
	if syscall.Statfs(ramDisk, &fs) != nil || fs.Bavail*uint64(fs.Bsize) < needed {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(ramDisk, "cloudtest")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(dir)) })
	return dir
}

func (c *Cloud) close() {
	if c.t.Failed() {
		c.t.Log(c.log.report())
	}
	reported := c.t.Failed()
	c.Heal()
	for _, n := range slices.Backward(c.nodes) {
		if err := n.Stop(); err != nil {
			c.t.Error(err)
		}
	}
	c.Network.Close()
	time.Sleep(time.Minute) // some library goroutines notice shutdown only when they wake up
	if line := c.log.firstPanic(); line != "" {
		c.t.Errorf("a server has panicked: %s", line)
	}
	if c.t.Failed() && !reported {
		c.t.Log(c.log.report())
	}
}

// TempDir returns a new directory beside the data directories, for example for backups.
func (c *Cloud) TempDir() string { return testutil.MustGet(os.MkdirTemp(c.dir, "dir"))(c.t) }

// Logf adds a line to the log of the servers, so that a failure shows the test's steps among their messages.
func (c *Cloud) Logf(format string, args ...any) {
	fmt.Fprintf(c.log, "time=%s %s\n", time.Now().Format(logTime), fmt.Sprintf(format, args...))
}

// Isolate partitions the network between some nodes and all other nodes. Clients still reach both sides.
func (c *Cloud) Isolate(nodes ...*Node) {
	inside := map[netip.Addr]bool{}
	for _, n := range nodes {
		inside[n.Host.IP] = true
	}
	c.Network.Partition(func(from, to netip.Addr) bool {
		return inside[from] != inside[to] && from != c.Client.IP && to != c.Client.IP
	})
}

// Heal ends the partition.
func (c *Cloud) Heal() { c.Network.Partition(nil) }

// Serve runs an HTTP server until the test ends, and returns its URL. The address is public, so tenants may use it, for
// example as an SNS subscriber.
func (c *Cloud) Serve(h http.Handler) string {
	l := testutil.MustGet(c.Client.Listen(context.Background(), "tcp", "0.0.0.0:0"))(c.t)
	server := &http.Server{Handler: h}
	go server.Serve(l)
	c.t.Cleanup(func() { _ = server.Close() })
	return "http://" + l.Addr().String()
}
