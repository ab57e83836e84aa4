//go:build long

package cluster

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

var (
	catchUpObjects = flag.Int("catchup.objects", 2000, "objects of 16,000 bytes that TestCatchUpUnderLoad puts first")
	catchUpRate    = flag.Int("catchup.rate", 400, "PUTs a second during TestCatchUpUnderLoad")
	catchUpStop    = flag.Duration("catchup.stop", 8*time.Second, "how long TestCatchUpUnderLoad stops a node")
	catchUpReady   = flag.Duration("catchup.ready", 0, "time in which that node must be ready; 0 only reports it")
)

// putter puts objects into one bucket through a node.
type putter struct {
	m     *node
	count atomic.Int64
}

// run puts objects of a size with 16 clients, one for each value of turns, until that channel is closed.
func (p *putter) run(size int, turns <-chan struct{}) {
	var clients sync.WaitGroup
	for range 16 {
		clients.Go(func() {
			c := wire.Client{Target: p.m.target()}
			defer c.Close()
			for range turns {
				n := p.count.Add(1)
				r, err := c.Do(&wire.Request{
					Method: "PUT", Path: fmt.Sprint("/data/load", n), Body: harness.Bytes(uint64(n), size),
					SHA256: wire.UnsignedPayload,
				})
				if err != nil || r.Status != 200 {
					p.m.t.Errorf("PUT %d: %v, %v; want 200", n, r, err)
				}
			}
		})
	}
	clients.Wait()
}

// every returns a channel with up to n values, one for each interval, which is closed when ctx is done.
func every(ctx context.Context, n int, interval time.Duration) <-chan struct{} {
	turns := make(chan struct{})
	go func() {
		defer close(turns)
		for i, begun := 0, time.Now(); i < n && ctx.Err() == nil; i++ {
			time.Sleep(time.Until(begun.Add(time.Duration(i) * interval)))
			turns <- struct{}{}
		}
	}()
	return turns
}

func (m *node) received(what string) float64 {
	sum, found, err := m.SumMetric("aureole_cluster_received_" + what + "_total")
	if err != nil || !found {
		m.t.Fatalf("the metric of received %s of %s is missing: %v", what, m.name, err)
	}
	return sum
}

// TestCatchUpUnderLoad restarts a node and then adds one, while a large shard is written steadily.
// docs/explanation/faults.md has the flags for a shard of 1.2 GiB.
func TestCatchUpUnderLoad(t *testing.T) {
	const size = 4096
	a, _, c := three(t)
	a.fill(0, 7)
	p := &putter{m: a}
	p.run(16_000, every(t.Context(), *catchUpObjects, 0))
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() { p.run(size, every(ctx, 1<<30, time.Second/time.Duration(*catchUpRate))) })

	before := p.count.Load()
	testutil.Must(t, c.Stop(t.Context()))
	time.Sleep(*catchUpStop)
	begun := time.Now()
	testutil.Must(t, c.Start())
	took, got := time.Since(begun), c.received("entry_bytes")+c.received("snapshot_bytes")
	missed := float64((p.count.Load() - before) * size)
	t.Logf("the node was ready after %v; it missed %.1f MiB until then, and received %.1f MiB", took,
		missed/(1<<20), got/(1<<20))
	if got > 2*missed {
		t.Errorf("the node received %.0f bytes, want at most twice the %.0f that it missed", got, missed)
	}
	if *catchUpReady > 0 && took > *catchUpReady {
		t.Errorf("the node was ready after %v, want %v", took, *catchUpReady)
	}

	begun = time.Now()
	d := a.add()
	t.Logf("a new node was ready after %v, and received %.1f MiB of shards and %.1f MiB of entries",
		time.Since(begun), d.received("snapshot_bytes")/(1<<20), d.received("entry_bytes")/(1<<20))
	a.settle()
	for name, n := range testutil.MustGet(d.Metrics())(t) {
		if strings.HasPrefix(name, "aureole_cluster_received_snapshots_total") && n != 1 {
			t.Errorf("the new node has %s = %v, want each shard once", name, n)
		}
	}
	c.check(7)
	d.check(7)
}

func TestFiveNodesSurviveTwoAndRecoverFromThree(t *testing.T) {
	t.Parallel()
	a, b, c := three(t)
	d, e := a.add(), a.add()
	a.settle()
	const buckets = 20 // so that most shards have one
	objects := func(m *node, method string, key int) {
		for n := range buckets {
			r, want := wire.Request{Method: method, Path: fmt.Sprint("/bucket", n, "/", key)},
				harness.Bytes(uint64(n), 30_000+n%2*600_000) // replicas and fragments
			if method == "PUT" {
				r.Body = want
			}
			if got := m.want(200, r); method == "GET" && !slices.Equal(got.Body, want) {
				t.Fatalf("%s differs through %s", r.Path, m.name)
			}
		}
	}
	for n := range buckets {
		a.want(200, wire.Request{Method: "PUT", Path: fmt.Sprint("/bucket", n)})
	}
	objects(a, "PUT", 0)
	a.settle()
	a.Kill()
	b.Kill()
	objects(c, "GET", 0)
	objects(d, "PUT", 1)
	c.Kill()
	testutil.Must(t, c.Start())
	objects(c, "GET", 1)

	// Three nodes with all bodies are left, and the one that stays lacks the last writes.
	c.Kill()
	testutil.Must(t, a.Start())
	objects(d, "PUT", 2)
	for _, m := range []*node{a, d, e} {
		m.Kill()
	}
	other := alone(t)
	other.Kill()
	c.refuses("has not served as a node", "cluster", "recover", "--accept-loss", "--survivor", other.disk)
	c.cli("cluster", "recover", "--accept-loss", "--survivor", d.disk, "--survivor", e.disk)
	testutil.Must(t, c.serve())
	for key := range 3 {
		objects(c, "GET", key)
	}
	objects(c, "PUT", 3)
	if d.Start() == nil {
		t.Error("a survivor starts as a server although its device was taken")
	}
	objects(c.add(), "GET", 2)
}

// flipBits changes bytes all over the tables and blob files of a stopped node's store, or only in their first quarter.
func (m *node) flipBits(store string, everywhere bool) {
	tables := testutil.MustGet(filepath.Glob(filepath.Join(m.disk, store, "*.sst")))(m.t)
	tables = append(tables, testutil.MustGet(filepath.Glob(filepath.Join(m.disk, store, "*.blob")))(m.t)...)
	for _, name := range tables {
		data := testutil.MustGet(os.ReadFile(name))(m.t)
		for at := 100; at < len(data) && (everywhere || len(data) > 100_000 && at < len(data)/4); at += 5000 {
			data[at] ^= 0x10
		}
		testutil.Must(m.t, os.WriteFile(name, data, 0o600))
	}
	if len(tables) == 0 {
		m.t.Fatalf("%s of %s has no table", store, m.name)
	}
}

func TestDamagedStoreIsFetchedAgain(t *testing.T) {
	t.Parallel()
	a, b, c := three(t)
	a.fill(0, 7)
	p := &putter{m: a}
	p.run(8000, every(t.Context(), 200, 0))
	for i, damage := range []func(){
		func() { c.flipBits("store", false) }, // found by a request
		func() { c.flipBits("store", true) },  // found at the start
		func() { c.flipBits("store-log", true) },
	} {
		c.cli("admin", "compact")
		testutil.Must(t, c.Stop(t.Context()))
		damage()
		testutil.Must(t, c.Start())
		for n := range p.count.Load() {
			c.want(200, wire.Request{Method: "GET", Path: fmt.Sprint("/data/load", n+1)}) // retries 503, but not 500
		}
		a.settle()
		if n := strings.Count(c.LogTail(1<<24), "fetching it again from"); n != i+1 {
			t.Fatalf("after damage %d the store was fetched %d times, want %d", i, n, i+1)
		}
	}
	a.Kill() // c votes again
	b.fill(7, 14)
	c.check(14)
	if aside, _ := filepath.Glob(c.disk + "/*.damaged"); len(aside) > 0 {
		t.Errorf("the node has kept %v", aside)
	}
}

func TestAllNodesMoveAtOnce(t *testing.T) {
	t.Parallel()
	a, b, c := three(t)
	a.fill(0, 7)
	all := []*node{a, b, c}
	// move restarts all nodes with other addresses, which may be in any of their network namespaces.
	move := func(addresses ...string) {
		var started sync.WaitGroup
		var peers []string
		for i, m := range all {
			m.Kill()
			peers = append(peers, "--cluster-peers", addresses[i])
		}
		for i, m := range all {
			started.Go(func() {
				if err := m.serve(slices.Concat(peers, []string{"--cluster-address", addresses[i]})...); err != nil {
					t.Error(err)
				}
			})
		}
		started.Wait()
		a.settle()
		for _, address := range addresses {
			if status := c.cli("cluster", "status"); !strings.Contains(status, address) {
				t.Fatalf("the status lacks the new address %s:\n%s", address, status)
			}
		}
	}
	move(a.ip+":9102", b.ip+":9102", c.ip+":9102")
	a.ip, b.ip, a.opts.IP, b.opts.IP = b.ip, a.ip, b.ip, a.ip
	a.opts.Launcher, b.opts.Launcher = b.opts.Launcher, a.opts.Launcher
	move(a.ip+":9102", b.ip+":9102", c.ip+":9202")
	c.Kill()
	testutil.Must(t, c.serve()) // the roster has the addresses now
	c.fill(7, 14)
	a.check(14)
}
