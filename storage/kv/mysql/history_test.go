//go:build vitess

package mysql_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/mysql"
)

// Each shard is a register. A write stores a unique value, adds one to a counter, and leaves a receipt: a key that
// equals the value. So the end of a history shows whether, when and how often each write was applied.
const registerKey, counterKey = "register", "counter"

// operation is a read or a write of a register.
type operation struct {
	write, conditional bool
	expected           kv.Index // by a conditional write
	value              string
	revision           kv.Index // that was read or written; 0 after a failed condition
	err                error
	call, returned     int64
}

// registerModel has the revision of the register as its state.
func registerModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return kv.Index(0) },
		Step: func(state, input, _ any) (bool, any) {
			switch at, op := state.(kv.Index), input.(operation); {
			case !op.write:
				return op.revision == at, at
			case op.conditional && op.expected != at:
				return op.revision == 0, at
			default:
				return op.revision == at+1, at + 1
			}
		},
	}
}

// client repeats one kind of operation on one shard, so that reads go on while writes hang.
type client struct {
	store     *mysql.Store
	shard     kv.Shard
	kind      string
	seen      *atomic.Uint64 // the last revision that a client of this store and shard has got
	history   []operation
	successes atomic.Int64
}

func (c *client) perform(ctx context.Context, unique string) (op operation) {
	var value kv.Value
	switch c.kind {
	case "get":
		value, op.err = c.store.Get(ctx, c.shard, []byte(registerKey))
	case "scan":
		op.err = kv.Read(ctx, c.store, c.shard, func(view kv.View) error {
			it := view.Scan(kv.ScanOptions{Lower: []byte(registerKey)})
			if it.First() {
				value = kv.Value{Data: slices.Clone(it.Value()), Revision: it.Revision()}
			}
			return it.Close()
		})
	default:
		op = operation{write: true, conditional: c.kind == "swap", expected: kv.Index(c.seen.Load())}
		b := put(registerKey, unique)
		b.Put([]byte(unique), nil)
		b.Add([]byte(counterKey), 1)
		if op.conditional {
			b.IfRevision([]byte(registerKey), op.expected)
		}
		result, err := c.store.Commit(ctx, c.shard, b)
		value, op.err = kv.Value{Data: []byte(unique), Revision: result.Index}, err
	}
	op.value, op.revision = string(value.Data), value.Revision
	if op.err == nil {
		c.seen.Store(uint64(op.revision))
	} else if errors.Is(op.err, kv.ErrNotFound) || errors.Is(op.err, kv.ErrConditionFailed) {
		op.err = nil
	}
	return op
}

// workload records the histories of clients.
type workload struct {
	clients []*client
	stopped atomic.Bool
	slow    atomic.Bool // lets an empty replica catch up on a busy machine
	running sync.WaitGroup
}

func startWorkload(t *testing.T, stores []*mysql.Store, shards []kv.Shard, pause time.Duration) *workload {
	w, start := &workload{}, time.Now()
	t.Cleanup(w.stop)
	for _, store := range stores {
		for _, shard := range shards {
			seen := new(atomic.Uint64)
			for _, kind := range []string{"get", "get", "scan", "put", "swap"} {
				w.clients = append(w.clients, &client{store: store, shard: shard, kind: kind, seen: seen})
			}
		}
	}
	for id, c := range w.clients {
		w.running.Go(func() {
			for n := 0; !w.stopped.Load(); n++ {
				call := time.Since(start)
				op := c.perform(t.Context(), fmt.Sprint(id, "/", n))
				op.call, op.returned = int64(call), int64(time.Since(start))
				c.history = append(c.history, op)
				if op.err == nil {
					c.successes.Add(1)
				}
				time.Sleep(rand.N(2*pause + 1))
				if w.slow.Load() {
					time.Sleep(2 * time.Second)
				}
			}
		})
	}
	return w
}

func (w *workload) stop() {
	w.stopped.Store(true)
	w.running.Wait()
}

// progress waits until each client of the stores has completed five more operations.
func (w *workload) progress(stores ...*mysql.Store) error {
	goals := map[*client]int64{}
	for _, c := range w.clients {
		if slices.Contains(stores, c.store) {
			goals[c] = c.successes.Load() + 5
		}
	}
	return testutil.Poll(recoveryTimeout, func() error {
		for c, goal := range goals {
			if c.successes.Load() < goal {
				return fmt.Errorf("no %s succeeds on shard %d", c.kind, c.shard)
			}
		}
		return nil
	})
}

// verdict has the counts of histories.
type verdict struct{ completed, acknowledged, unavailable, unknown, lost, illegal int }

// judge checks the history of a shard against the receipts and the model. The workload must have stopped.
func (w *workload) judge(t *testing.T, s *mysql.Store, shard kv.Shard, v *verdict) {
	report := func(count *int, format string, args ...any) {
		if *count++; *count <= 10 {
			t.Errorf("shard %d: "+format, append([]any{shard}, args...)...)
		}
	}
	receipts, head := revisionsOf(t, s, shard)
	count, _ := kv.DecodeCounter(testutil.MustGet(s.Get(t.Context(), shard, []byte(counterKey)))(t).Data)
	if kv.Index(count) != head || int(count) != len(receipts)-2 {
		report(&v.illegal, "%d commits have left %d receipts and a counter of %d", head, len(receipts)-2, count)
	}
	var history []porcupine.Operation
	for _, c := range w.clients {
		if c.shard != shard {
			continue
		}
		for _, op := range c.history {
			applied := receipts[op.value]
			switch {
			case errors.Is(op.err, kv.ErrUnknownOutcome):
				v.unknown++
				if applied == 0 {
					continue
				}
				op.revision, op.returned = applied, math.MaxInt64
			case op.err != nil:
				v.unavailable++
				if !errors.Is(op.err, kv.ErrUnavailable) || op.write && applied != 0 {
					report(&v.illegal, "%+v returned %v, and has receipt %d", op, op.err, applied)
				}
				continue
			case op.write && op.revision != 0:
				v.completed++
				v.acknowledged++
				if applied != op.revision {
					report(&v.lost, "the acknowledged write %+v has receipt %d", op, applied)
				}
			default:
				v.completed++
				if applied != op.revision {
					report(&v.illegal, "the value of %+v has receipt %d", op, applied)
				}
			}
			history = append(history, porcupine.Operation{Input: op, Call: op.call, Return: op.returned})
		}
	}
	if result := porcupine.CheckOperationsTimeout(registerModel(), history, 5*time.Minute); result != porcupine.Ok {
		report(&v.illegal, "porcupine's verdict on %d operations is %s", len(history), result)
	}
}
