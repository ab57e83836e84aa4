package kvtest

import (
	"errors"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// testIncrements increments a number with transactions that read, decide and commit. No increment may be lost.
func testIncrements(t *testing.T, f *fixture) {
	const clients, each = 8, 25
	k := []byte("n")
	increment := func() error {
		v, err := f.st.Get(f.ctx(), 1, k)
		var n int64
		switch {
		case err == nil:
			if n, err = kv.DecodeCounter(v.Data); err != nil {
				return err
			}
		case !errors.Is(err, kv.ErrNotFound):
			return err
		}
		_, err = f.st.Commit(f.ctx(), 1, batch(func(b *kv.Batch) {
			b.IfRevision(k, v.Revision)
			b.Put(k, kv.EncodeCounter(n+1))
		}))
		return err
	}
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			for done := 0; done < each; {
				switch err := increment(); {
				case err == nil:
					done++
				case !errors.Is(err, kv.ErrConditionFailed):
					t.Errorf("increment: %v", err)
					return
				}
			}
		})
	}
	wg.Wait()
	if n := f.counter(1, "n"); n != clients*each {
		t.Fatalf("counted %d, want %d", n, clients*each)
	}
}

// testNoStaleReads changes a key by every kind of operation while others read it. The next read must show each change.
func testNoStaleReads(t *testing.T, f *fixture) {
	k := []byte("k")
	var done atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer done.Store(true)
	ctx := f.ctx()
	for range 2 {
		wg.Go(func() {
			for !done.Load() {
				_, _ = f.st.Get(ctx, 1, k) // only to fill caches
				runtime.Gosched()
			}
		})
	}
	for i := range 20 {
		small, large := strconv.Itoa(i), strings.Repeat("x", 5000+i)
		f.want(1, "k", small, f.put(1, "k", small))
		f.want(2, "k", "", 0)
		f.commit(1, func(b *kv.Batch) { b.DeleteRange([]byte("a"), []byte("z")) })
		f.want(1, "k", "", 0)
		for n := range int64(2) {
			index := f.commit(1, func(b *kv.Batch) { b.Add(k, 1) })
			f.want(1, "k", string(kv.EncodeCounter(n+1)), index)
		}
		f.commit(1, func(b *kv.Batch) { b.Delete(k) })
		f.want(1, "k", "", 0)
		f.want(1, "k", large, f.put(1, "k", large))
	}
}

// testOneWinner creates the same key concurrently. Only one commit may succeed, and the others must see its value.
func testOneWinner(t *testing.T, f *fixture) {
	for round := range 20 {
		var wins atomic.Int32
		var wg sync.WaitGroup
		k := key("round", round)
		for c := range 8 {
			wg.Go(func() {
				mine := key("client", c)
				_, err := f.st.Commit(f.ctx(), 1, batch(func(b *kv.Batch) { b.IfAbsent(k); b.Put(k, mine) }))
				switch {
				case err == nil:
					wins.Add(1)
				case errors.Is(err, kv.ErrConditionFailed):
					v, err := f.st.Get(f.ctx(), 1, k)
					if err != nil || string(v.Data) == string(mine) {
						t.Errorf("loser reads %q, %v", v.Data, err)
					}
				default:
					t.Errorf("commit: %v", err)
				}
			})
		}
		wg.Wait()
		if wins.Load() != 1 {
			t.Fatalf("round %d has %d winners", round, wins.Load())
		}
	}
}

// testAdds adds to a counter with a limit concurrently. Every successful addition must count, and the limit must hold
// at all times.
func testAdds(t *testing.T, f *fixture) {
	const clients, each, limit = 8, 30, 100
	var added atomic.Int64
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			for range each {
				_, err := f.st.Commit(f.ctx(), 1, batch(func(b *kv.Batch) {
					b.Add([]byte("quota"), 1)
					b.IfCounterAtMost([]byte("quota"), limit)
					b.Add([]byte("all"), 1)
				}))
				switch {
				case err == nil:
					added.Add(1)
				case !errors.Is(err, kv.ErrConditionFailed):
					t.Errorf("add: %v", err)
				}
				if n := f.counter(1, "quota"); n > limit {
					t.Errorf("quota is %d, over its limit %d", n, limit)
				}
			}
		})
	}
	wg.Wait()
	if q, a := f.counter(1, "quota"), f.counter(1, "all"); q != limit || a != q || added.Load() != q {
		t.Fatalf("quota %d, other counter %d, acknowledged %d, want %d each", q, a, added.Load(), limit)
	}
}
