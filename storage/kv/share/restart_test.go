package share

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// putOthers stores rows in the share of the node 2, enough to move a Router's table to the disk.
func putOthers(t *testing.T, store kv.Store) {
	var b kv.Batch
	for n := range 100 {
		b.Put(fmt.Append(nil, "rest", n), fmt.Append(nil, "x add,node/2,rest", n))
	}
	testutil.MustGet(store.Commit(t.Context(), kv.Control, &b))(t)
}

func TestRestartedRouterReadsOnlyTheChanges(t *testing.T) {
	fs, c, random := vfs.NewMem(), NewCopy(rules), rand.New(rand.NewPCG(testutil.Seed(t, 0), 0))
	for round := range 40 {
		store, others := localtest.Open(t, fs), 0
		change := func() {
			for range 5 {
				testutil.MustGet(store.Commit(t.Context(), kv.Control, randomBatch(random)))(t)
			}
		}
		change()
		if round == 0 {
			putOthers(t, store)
		}
		r := NewRouter(store, Rules{{Prefix: "r", Route: func(key, value []byte, to *Routes) error {
			others += strings.Count(string(key), "rest")
			return route(key, value, to)
		}}, rules[2]})
		var running sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		running.Go(func() { r.Run(ctx, slog.New(slog.DiscardHandler)) })
		after, sums := c.Break("r")
		d := testutil.MustGet(r.Resume(ctx, "0", after, sums))(t)
		want := shareOf("0", rowsOf(t, testutil.MustGet(store.View(ctx, kv.Control))(t)))
		change()
		stop()
		running.Wait()
		testutil.Must(t, store.Close())
		if got := rowsOf(t, c.Relist(d, "r")); !maps.Equal(got, want) {
			t.Fatalf("round %d: the node has\n%q, want\n%q", round, got, want)
		} else if round > 0 && (others > 0 || d.Missed) {
			t.Fatalf("round %d: %d unchanged rows were read; the node must list again: %t", round, others, d.Missed)
		}
	}
}

func TestRouterThatHasFallenBehindKeepsItsSessions(t *testing.T) {
	ctx, store, c := t.Context(), localtest.Open(t, vfs.NewMem()), NewCopy(rules)
	putOthers(t, store)
	r := startRouter(t, store)
	c.Apply(fetch(t, r, "0", c))
	r.mu.Lock()
	for _, key := range []string{"r1", "p", "r0", "r1", "r1", "r1", "r1", "r1"} { // more than is kept for watchers
		var b kv.Batch
		b.Put([]byte(key), []byte(strings.Repeat("x", 1<<20)+" add,node/"+key[1:]+","+key))
		testutil.MustGet(store.Commit(ctx, kv.Control, &b))(t)
	}
	r.mu.Unlock()
	_, token, _ := c.State()
	r.Wait(ctx, "0", token)
	var got []string
	for _, change := range testutil.MustGet(r.Next(ctx, "0", token))(t).Changes {
		got = append(got, change.Key)
	}
	slices.Sort(got)
	if !slices.Equal(got, []string{"p", "r0"}) {
		t.Errorf("the delta has the rows %q, want p and r0", got)
	}
}

func TestNewRouterReportsBroadcastRowsThatWereDeletedBeforeItsStart(t *testing.T) {
	ctx, store, c := t.Context(), localtest.Open(t, vfs.NewMem()), NewCopy(rules)
	var put, remove kv.Batch
	put.Put([]byte("p"), nil)
	remove.Delete([]byte("p"))
	index := testutil.MustGet(store.Commit(ctx, kv.Control, &put))(t).Index
	c.Apply(fetch(t, startRouter(t, store), "0", c))
	w := testutil.MustGet(c.Watch(ctx, index, true))(t)
	testutil.MustGet(store.Commit(ctx, kv.Control, &remove))(t)
	c.Apply(fetch(t, startRouter(t, store), "0", c))
	if ev := testutil.MustGet(w.Next(ctx))(t); len(ev.Deletes) != 1 {
		t.Errorf("the watcher got %+v, want the deletion of p", ev)
	}
}
