//go:build long

package cluster

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

var (
	objects = flag.Int("join.objects", 10_000, "objects in BenchmarkJoin")
	bodies  = flag.Int("join.bodies", 100,
		"percentage of them that are in the ring, with 1,000 bytes; the others have 64 and are in the store")
)

// load sends n requests from the given number of clients, which are spread over the nodes.
func load(b *testing.B, nodes []*node, clients, n int, request func(i int) wire.Request) {
	var next atomic.Int64
	var all sync.WaitGroup
	for c := range clients {
		all.Go(func() {
			client := wire.Client{Target: nodes[c%len(nodes)].target()}
			defer client.Close()
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				r := request(i)
				if reply, err := client.Do(&r); err != nil || reply.Status != 200 {
					b.Errorf("%s %s: %v, %v", r.Method, r.Path, reply, err)
					return
				}
			}
		})
	}
	all.Wait()
}

func onKeys(method string, keys int, content []byte) func(int) wire.Request {
	sum := fmt.Sprintf("%x", sha256.Sum256(content))
	return func(i int) wire.Request {
		return wire.Request{Method: method, Path: fmt.Sprint("/data/", i%keys), Body: content, SHA256: sum}
	}
}

func unsigned(request func(int) wire.Request) func(int) wire.Request {
	return func(i int) wire.Request {
		r := request(i)
		r.SHA256 = wire.UnsignedPayload
		return r
	}
}

func usage(b *testing.B, nodes []*node) (sum harness.Usage) {
	for _, m := range nodes {
		u := testutil.MustGet(m.Usage())(b)
		var cpu unix.Timespec // u.CPU has steps of 10 ms; this is the clock of clock_getcpuclockid(3)
		testutil.Must(b, unix.ClockGettime(int32(^m.PID()<<3|2), &cpu))
		sum.CPU, sum.RSS = sum.CPU+time.Duration(cpu.Nano()), sum.RSS+u.RSS
	}
	return sum
}

// BenchmarkCost compares the total CPU time of three nodes with that of a single node. Clients are spread over the
// nodes, and sign their bodies like the clients of "make bench". A process with fewer clients wakes more often per
// request, so reads are measured in two more ways: with all clients on one node after the other, and spread over three
// unrelated servers.
func BenchmarkCost(b *testing.B) {
	x, y, z := three(b)
	sides := [][]*node{{alone(b)}, {x, y, z}, {alone(b), alone(b), alone(b)}}
	small, large := onKeys("PUT", 10_000, harness.Bytes(1, 4<<10)), onKeys("PUT", 2, harness.Bytes(1, 64<<20))
	b.Run("idle", func(b *testing.B) {
		time.Sleep(3 * time.Second)
		before := usage(b, sides[1])
		time.Sleep(10 * time.Second)
		idle := usage(b, sides[1])
		b.Logf("idle node: %.1f %% of a core, %d MiB", (idle.CPU-before.CPU).Seconds()*10/3, idle.RSS/3>>20)
	})
	for _, m := range append([]*node{sides[0][0], x}, sides[2]...) {
		m.fill(0, 0)
		load(b, []*node{m}, 33, 1000, small)
	}
	for _, row := range []struct {
		name               string
		clients, rounds, n int // the sides take turns, so that all meet the same noise
		request            func(int) wire.Request
	}{
		{"PUT 4 KiB", 33, 24, 2000, small},
		{"GET 4 KiB", 33, 36, 8000, onKeys("GET", 1000, nil)},
		{"HEAD", 33, 36, 12_000, onKeys("HEAD", 1000, nil)},
		{"LIST", 3, 36, 400, func(int) wire.Request {
			return wire.Request{Method: "GET", Path: "/data", Query: "list-type=2"}
		}},
		{"PUT 64 MiB", 2, 12, 2, large},
		{"unsigned PUT 64 MiB", 2, 12, 2, unsigned(large)},
	} {
		b.Run(row.name, func(b *testing.B) {
			n, writes := row.n, row.request(0).Method == "PUT"
			took := map[string][]time.Duration{}
			for round := range row.rounds {
				measure := func(name string, asked, counted []*node) {
					before := usage(b, counted)
					load(b, asked, row.clients, n, func(i int) wire.Request { return row.request(round*n + i) })
					if writes {
						time.Sleep(100 * time.Millisecond) // for the third replica
					}
					took[name] = append(took[name], (usage(b, counted).CPU-before.CPU)/time.Duration(n))
				}
				measure("alone", sides[0], sides[0])
				measure("three nodes", sides[1], sides[1])
				if !writes {
					measure("three nodes, asked in turn", sides[1][round%3:][:1], sides[1])
					measure("three unrelated servers", sides[2], sides[2])
				}
			}
			for _, name := range slices.Sorted(maps.Keys(took)) {
				b.Logf("%s, %s: %v (%v to %v), %.2f times", row.name, name, mean(took[name]), slices.Min(took[name]),
					slices.Max(took[name]),
					float64(mean(took[name]))/float64(mean(took["alone"])))
			}
		})
	}
}

func mean(all []time.Duration) (m time.Duration) {
	for _, d := range all {
		m += d
	}
	return m / time.Duration(len(all))
}

// contentOf returns the part of all that object i of BenchmarkJoin has.
func contentOf(i int, all []byte) []byte {
	if i%100 < *bodies {
		return all
	}
	return all[:64]
}

// foreground returns the latencies of requests until during returns. One client that pauses, and so leaves the cores
// idle, alternates with twelve clients that do not. Every tenth request replaces an object.
func foreground(b *testing.B, nodes []*node, content []byte, during func()) map[string][]time.Duration {
	var done atomic.Bool
	var mu sync.Mutex
	var all sync.WaitGroup
	took := map[string][]time.Duration{}
	defer all.Wait()
	defer done.Store(true)
	for c := range 12 {
		all.Go(func() {
			var clients []*wire.Client
			for _, m := range nodes {
				clients = append(clients, &wire.Client{Target: m.target()})
				defer clients[len(clients)-1].Close()
			}
			for n := 0; !done.Load(); n++ {
				kind := " of 12 clients"
				if calm := 1600*time.Millisecond - time.Duration(time.Now().UnixNano())%(2*time.Second); calm > 0 &&
					c > 0 {
					time.Sleep(calm)
				} else if calm > 0 {
					kind = " of 1 client"
					time.Sleep(2 * time.Millisecond)
				}
				i := rand.N(*objects)
				r, content := wire.Request{Method: "GET", Path: fmt.Sprint("/data/", i)}, contentOf(i, content)
				if n%10 == 0 {
					r.Method, r.Body = "PUT", content
				}
				begun := time.Now()
				reply, err := clients[n%len(clients)].Do(&r)
				d := time.Since(begun)
				if err != nil || reply.Status != 200 || r.Method == "GET" && !bytes.Equal(reply.Body, content) {
					b.Errorf("%s %s: %v, %v", r.Method, r.Path, reply, err)
					return
				}
				mu.Lock()
				took[r.Method+kind] = append(took[r.Method+kind], d)
				mu.Unlock()
			}
		})
	}
	during()
	return took
}

// BenchmarkJoin uses objects before and while a fourth node joins and gets its share. No request may fail.
func BenchmarkJoin(b *testing.B) {
	b.Setenv("AUREOLE_INLINE_LIMIT", "512")
	x, y, z := three(b)
	old := []*node{x, y, z}
	x.fill(0, 0)
	content := harness.Bytes(1, 1000)
	load(b, old, 120, *objects, unsigned(func(i int) wire.Request {
		return wire.Request{Method: "PUT", Path: fmt.Sprint("/data/", i), Body: contentOf(i, content)}
	}))
	b.Logf("filled after %v", b.Elapsed())
	time.Sleep(3 * time.Second) // until the statistics of all devices are up to date
	b.Logf("before the join: %+v", x.settle().Nodes)
	copied := func() (sum float64) {
		for _, m := range old {
			n, _, err := m.SumMetric("aureole_repair_replicated_blobs_total")
			testutil.Must(b, err)
			sum += n
		}
		return sum
	}
	quiet := foreground(b, old, content, func() { time.Sleep(time.Duration(4+*objects/40_000) * time.Second) })
	ctx, stop := signal.NotifyContext(b.Context(), os.Interrupt)
	defer stop()
	before, begun := copied(), time.Now()
	moving := foreground(b, old, content, func() {
		for x.add(); !b.Failed(); time.Sleep(3 * time.Second) {
			if ctx.Err() != nil {
				b.Error("interrupted; the metrics are of a part of the join")
			}
			c, err := x.ClusterWhen(0, func(harness.Cluster) bool { return true })
			testutil.Must(b, err)
			if c.Settled() {
				return
			}
		}
	})
	b.Logf("%.0f copies were made in %v", copied()-before, time.Since(begun))
	for _, kind := range slices.Sorted(maps.Keys(moving)) {
		b.Logf("%s: p99 %v before, %v during the join (%d requests): %.2f times",
			kind, p99(quiet[kind]), p99(moving[kind]), len(moving[kind]),
			float64(p99(moving[kind]))/float64(p99(quiet[kind])))
	}
	time.Sleep(3 * time.Second)
	b.Logf("after the join: %+v", x.settle().Nodes)
	stop()
	load(b, old, 99, *objects, onKeys("GET", *objects, nil))
}

func p99(took []time.Duration) time.Duration {
	slices.Sort(took)
	return took[len(took)*99/100]
}
