package replicated_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
)

var (
	histories = flag.Int("faults.histories", 1, "histories of TestFaults, each with a new cluster")
	kills     = flag.Int("faults.kills", 15, "leaders that TestFailover cuts off")
)

const (
	faultShards = 4 // so that one of three nodes leads two shards
	faultKeys   = 4
)

// access is one operation on a key. Every write has a unique value, and puts a receipt row in the same commit. So the
// receipts at the end of a history show which writes with an unknown outcome were applied, and how often.
type access struct {
	key         int
	write, cond bool
	value, old  string // old is the value that a conditional write expects; "" is a missing key
	err         error
}

func (a *access) shard() kv.Shard { return kv.Shard(a.key % faultShards) }

func (a *access) perform(st kv.Store) {
	key := fmt.Append(nil, "key", a.key)
	if !a.write {
		v, err := st.Get(context.Background(), a.shard(), key)
		a.value = string(v.Data)
		if !errors.Is(err, kv.ErrNotFound) {
			a.err = err
		}
		return
	}
	b := new(kv.Batch)
	if a.cond && a.old == "" {
		b.IfAbsent(key)
	} else if a.cond {
		b.IfValue(key, []byte(a.old))
	}
	b.Put(key, []byte(a.value))
	b.Add([]byte(a.value), 1)
	_, a.err = st.Commit(context.Background(), a.shard(), b)
}

func register() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, _ any) (bool, any) {
			switch a := input.(*access); {
			case !a.write:
				return a.value == state, state
			case errors.Is(a.err, kv.ErrConditionFailed):
				return a.old != state, state
			default:
				return !a.cond || a.old == state, a.value
			}
		},
	}
}

// client reads and writes through random nodes until ctx is done. Every other second it hardly writes, so that
// followers get read leases.
func (c *cluster) client(ctx context.Context, clock *atomic.Int64) (history []porcupine.Operation) {
	var seen [faultKeys]string
	for ; ctx.Err() == nil; time.Sleep(rand.N(40 * time.Millisecond)) {
		ids := append(c.ids(), "")
		m := c.testNode(ids[rand.N(len(ids))])
		for i := 0; m != nil && i < 8; i++ {
			call := clock.Add(1)
			a := &access{
				key: rand.N(faultKeys), write: rand.N(12+time.Now().Unix()%2*400) == 0, cond: rand.N(2) == 0,
				value: fmt.Sprint(call),
			}
			a.old = seen[a.key]
			a.perform(m)
			if m.off.Load() {
				a.err = kv.ErrUnknownOutcome
			}
			if a.err == nil {
				seen[a.key] = a.value
			}
			history = append(history, porcupine.Operation{Input: a, Call: call, Return: clock.Add(1)})
		}
	}
	return history
}

// fault injects a random fault, waits, and ends the fault. It returns the name of the fault.
func (c *cluster) fault(deck *testutil.Deck) string {
	last := func() { time.Sleep(time.Duration(c.rng.Int64N(int64(3 * time.Second)))) }
	ids := c.ids()
	c.rng.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	leader, _ := c.leader(kv.Shard(c.rng.IntN(faultShards)))
	outage := func(stop func(...string), ids ...string) { stop(ids...); last(); testutil.Must(c.t, c.start(ids...)) }
	cut := func(f func(from, to string) bool) { c.net.Partition(f); last() }
	half := ids[:len(ids)/2]
	faults := []struct {
		name string
		run  func()
	}{
		{"power cut of a leader", func() { outage(c.cutPower, leader) }},
		{"power cut of some", func() { outage(c.cutPower, ids[:1+c.rng.IntN(2)]...) }},
		{"power cut of all", func() { outage(c.cutPower, ids...) }},
		{"restart", func() { c.testNode(leader).Resign(c.t.Context()); outage(c.stop, leader) }},
		{"broken disk", func() { c.testNode(ids[0]).broken.Store(true); last(); outage(c.cutPower, ids[0]) }},
		{"leader alone", func() { c.isolate(leader); last() }},
		{"halves", func() {
			cut(func(a, b string) bool { return slices.Contains(half, a) != slices.Contains(half, b) })
		}},
		{"one way out", func() { cut(func(_, to string) bool { return to == ids[0] }) }},
		{"one way in", func() { cut(func(from, _ string) bool { return from == ids[0] }) }},
		{"one link", func() {
			cut(func(a, b string) bool { return a == leader && b == ids[0] || b == leader && a == ids[0] })
		}},
		{"flapping", func() {
			for range 6 {
				c.isolate(ids[c.rng.IntN(len(ids))])
				time.Sleep(time.Duration(c.rng.Int64N(int64(800 * time.Millisecond))))
			}
		}},
		// the restored node meets a node that has missed the same writes, while a third is unreachable
		{"older copy", func() {
			c.awaitConvergence()
			c.isolate(ids[1])
			older := c.disks[ids[0]].CrashClone(vfs.CrashCloneCfg{})
			last()
			c.cutPower(ids[0], ids[2])
			c.disks[ids[0]] = older
			c.startCopies(ids[0])
			cut(nil)
			testutil.Must(c.t, c.start(ids[2]))
			c.awaitConvergence()
		}},
		{"second failure", func() {
			c.cutPower(ids[0])
			last()
			c.isolate(ids[1])
			last()
			testutil.Must(c.t, c.start(ids[0]))
			outage(c.cutPower, ids[2]) // while the first node catches up
		}},
		{"two lost", func() {
			c.awaitConvergence()
			c.cutPower(ids[:2]...)
			for s := range kv.Shard(faultShards) {
				if len(ids) < 5 {
					last()
					break
				} else if err := put(c.testNode(ids[2]), s, "two lost", 1); err != nil {
					c.t.Errorf("a write to shard %d without two of five nodes: %v, want success", s, err)
				}
			}
			testutil.Must(c.t, c.start(ids[:2]...))
		}},
		{"long absence", func() {
			c.cutPower(ids[0])
			time.Sleep(6 * time.Second) // longer than some nodes keep entries
			testutil.Must(c.t, c.start(ids[0]))
		}},
		{"damaged state", func() { c.awaitConvergence(); c.replace(ids[0], "state") }},
		{"damaged state and a lost node", func() {
			c.awaitConvergence()
			c.damage(ids[0], "state")
			c.cutPower(ids[1])
			testutil.Must(c.t, c.refill(ids[0], "state"))
			last()
			testutil.Must(c.t, c.start(ids[1]))
		}},
		// the node that has lost its log meets a node that has missed the same writes
		{"damaged log", func() {
			c.awaitConvergence()
			c.isolate(ids[1])
			last()
			c.damage(ids[0], "log")
			c.net.Partition(func(from, _ string) bool { return from == ids[2] })
			testutil.Must(c.t, c.refill(ids[0], [][]string{{"log"}, {"log", "state"}}[c.rng.IntN(2)]...))
			last()
			c.net.Partition(nil)
			c.awaitConvergence()
		}},
		{"join or removal", func() {
			if len(ids) == 3 || len(ids) == 4 && c.rng.IntN(2) == 0 {
				c.join(fmt.Sprint("m", len(c.nodes))) // the next fault strikes while the join is in progress
				return
			}
			c.awaitConvergence()
			c.cutPower(ids[0])
			c.setRole(ids[0], replicated.Leaving)
		}},
	}
	f := faults[deck.Draw(c.rng, len(faults))]
	f.run()
	c.net.Partition(nil)
	last()
	return f.name
}

// judge checks the receipts of all writes, and returns the operations that have had a result, by key.
func (c *cluster) judge(history []porcupine.Operation) (byKey [faultKeys][]porcupine.Operation) {
	st := c.testNode(c.ids()[0])
	for _, op := range history {
		a := op.Input.(*access)
		var applied int64
		if a.write {
			if v, err := st.Get(context.Background(), a.shard(), []byte(a.value)); !errors.Is(err, kv.ErrNotFound) {
				testutil.Must(c.t, err)
				applied, _ = kv.DecodeCounter(v.Data)
			}
			unknown := errors.Is(a.err, kv.ErrUnknownOutcome)
			if applied > 1 || !unknown && (a.err == nil) != (applied == 1) {
				c.t.Fatalf("a write that has returned %v was applied %d times", a.err, applied)
			}
			if unknown {
				op.Return = math.MaxInt64
			}
		}
		if a.err == nil || applied == 1 || errors.Is(a.err, kv.ErrConditionFailed) {
			byKey[a.key] = append(byKey[a.key], op)
		}
	}
	return byKey
}

// TestFaults runs clients on all nodes under random faults. No acknowledged write may be lost, none applied twice or
// after a refusal, each key must be linearizable, and all nodes must end with the same rows. A seed repeats the choice
// of faults, but not the order of goroutines.
func TestFaults(t *testing.T) {
	seed := testutil.Seed(t, uint64(flags.Seed))
	faults, judged, faultsInHistory := map[string]int{}, 0, testutil.Size(12, 25)
	for n := range uint64(*histories) {
		var byKey [faultKeys][]porcupine.Operation
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, faultShards, seed+n)
			c.configure = func(cfg *replicated.Config) {
				cfg.KeptTime = []time.Duration{3 * time.Second, time.Hour}[c.rng.IntN(2)]
			}
			c.join([]string{"a", "b", "c", "d", "e"}[:3+n%2*2]...)
			c.awaitConvergence()
			ctx, stop := context.WithCancel(t.Context())
			var clients sync.WaitGroup
			defer clients.Wait()
			defer stop()
			var clock atomic.Int64
			var recorded [6][]porcupine.Operation
			for i := range recorded {
				clients.Go(func() { recorded[i] = c.client(ctx, &clock) })
			}
			var deck testutil.Deck
			for range faultsInHistory {
				faults[c.fault(&deck)]++
			}
			if testutil.Long && !deck.Complete() {
				t.Errorf("some kinds of fault did not occur among %d faults; raise faultsInHistory", faultsInHistory)
			}
			c.awaitConvergence()
			stop()
			clients.Wait()
			c.compare()
			byKey = c.judge(slices.Concat(recorded[:]...))
		})
		for key, history := range byKey {
			if res := porcupine.CheckOperationsTimeout(register(), history, 5*time.Minute); res != porcupine.Ok ||
				len(history) < 100 {
				t.Fatalf("seed %d, key %d: the history of %d operations is %v", seed+n, key, len(history), res)
			}
			judged += len(history)
		}
	}
	t.Logf("from seed %d: %d operations judged under %d faults: %v", seed, judged, faultsInHistory**histories, faults)
}
