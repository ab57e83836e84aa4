package cluster

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/wire"
)

var (
	objects = flag.Int("join.objects", 10_000, "objects in BenchmarkJoin")
	bodies  = flag.Int("join.bodies", 10_000, "how many of them have 17 KiB, and so are in the ring; the others have 64 bytes")
)

// load sends n requests by some clients, which are spread over the members.
func load(b *testing.B, members []*member, clients, n int, request func(i int) wire.Request) {
	var next atomic.Int64
	var all sync.WaitGroup
	for c := range clients {
		all.Go(func() {
			client := wire.Client{Target: members[c%len(members)].target()}
			defer client.Close()
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				r := request(i)
				r.SHA256 = wire.UnsignedPayload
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
	return func(i int) wire.Request {
		return wire.Request{Method: method, Path: fmt.Sprint("/data/", i%keys), Body: content}
	}
}

func usage(b *testing.B, members []*member) (sum harness.Usage) {
	for _, m := range members {
		u, err := m.Usage()
		must(b, err)
		var cpu unix.Timespec // u.CPU has steps of 10 ms; this is the clock of clock_getcpuclockid(3)
		must(b, unix.ClockGettime(int32(^m.PID()<<3|2), &cpu))
		sum.CPU, sum.RSS = sum.CPU+time.Duration(cpu.Nano()), sum.RSS+u.RSS
	}
	return sum
}

// BenchmarkCost compares the CPU time of three members together with that of a server that is alone. Three unrelated
// servers get the same reads, which shows how much of the difference comes from three processes sharing the cores.
func BenchmarkCost(b *testing.B) {
	x, y, z := three(b)
	sides := [][]*member{{alone(b)}, {x, y, z}, {alone(b), alone(b), alone(b)}}
	small := onKeys("PUT", 10_000, harness.Bytes(1, 4<<10))
	for _, m := range sides[2] {
		m.fill(0, 0)
		load(b, []*member{m}, 33, 10_000, small)
	}
	time.Sleep(time.Second)
	before := usage(b, sides[1])
	time.Sleep(10 * time.Second)
	idle := usage(b, sides[1])
	b.Logf("idle member: %.1f %% of a core, %d MiB", (idle.CPU-before.CPU).Seconds()*10/3, idle.RSS/3>>20)
	for _, row := range []struct {
		name       string
		clients, n int
		request    func(int) wire.Request
	}{
		{"PUT 4 KiB", 33, 10_000, small},
		{"GET 4 KiB", 33, 150_000, onKeys("GET", 1000, nil)},
		{"HEAD", 33, 150_000, onKeys("HEAD", 1000, nil)},
		{"LIST", 3, 5000, func(int) wire.Request { return wire.Request{Method: "GET", Path: "/data", Query: "list-type=2"} }},
		{"PUT 64 MiB", 2, 10, onKeys("PUT", 10, harness.Bytes(1, 64<<20))},
	} {
		const rounds = 5 // the sides take turns, so that both meet the same noise
		var each [3]time.Duration
		writes := row.request(0).Method == "PUT"
		var ratios []float64
		for round, n := 0, row.n/rounds; round < rounds; round++ {
			var took [3]time.Duration
			for i, members := range sides {
				if writes && i == 2 {
					continue
				}
				members[0].fill(0, 0)
				before := usage(b, members)
				load(b, members, row.clients, n, func(i int) wire.Request { return row.request(round*n + i) })
				if writes {
					time.Sleep(300 * time.Millisecond) // for the third copy
				}
				took[i] = usage(b, members).CPU - before.CPU
				each[i] += took[i] / time.Duration(row.n)
			}
			ratios = append(ratios, float64(took[1])/float64(took[0]))
		}
		b.Logf("%s: alone %v, three members %v: %.2f times; rounds %.2f", row.name, each[0], each[1], float64(each[1])/float64(each[0]), ratios)
		if !writes {
			b.Logf("%s: three unrelated servers %v: %.2f times", row.name, each[2], float64(each[2])/float64(each[0]))
		}
	}
}

// BenchmarkJoin reads objects before and while a fourth member joins and gets its share. No read may fail.
func BenchmarkJoin(b *testing.B) {
	x, y, z := three(b)
	old := []*member{x, y, z}
	x.fill(0, 0)
	content := harness.Bytes(1, 17<<10)
	load(b, old, 99, *objects, func(i int) wire.Request {
		if i < *bodies {
			return onKeys("PUT", *objects, content)(i)
		}
		return onKeys("PUT", *objects, content[:64])(i)
	})
	b.Logf("before the join: %+v", x.settle().Members)
	p99 := func(during func()) time.Duration {
		var done atomic.Bool
		go func() { defer done.Store(true); during() }()
		var took []time.Duration
		for ; !done.Load(); time.Sleep(2 * time.Millisecond) {
			begun, keys := time.Now(), []int{*objects, min(*objects, *bodies)}[len(took)%2]
			load(b, old[rand.N(3):], 1, 1, func(int) wire.Request { return onKeys("GET", keys, nil)(rand.Int()) })
			took = append(took, time.Since(begun))
		}
		slices.Sort(took)
		return took[len(took)*99/100]
	}
	quiet, moving := p99(func() { time.Sleep(20 * time.Second) }), p99(func() { x.add().settle() })
	time.Sleep(3 * time.Second) // until the figures of all devices are new
	b.Logf("%d objects: p99 of GET %v before, %v during the join; then %+v", *objects, quiet, moving, x.settle().Members)
}
