package remote_test

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

var rules = append(share.Withheld("other."),
	share.Rule{Prefix: "own.", Route: func(key, _ []byte, to *share.Routes) error {
		to.Add(key, share.Node("client"))
		return nil
	}})

func TestShareIsCurrentOrUnavailable(t *testing.T) {
	inThree(t, func(t *testing.T, c *cluster) {
		var large kv.Batch // takes several frames
		for n := range 5 {
			large.Put(fmt.Append(nil, "own.large", n), make([]byte, 600<<10))
		}
		testutil.MustGet(c.Commit(t.Context(), kv.Control, &large))(t)
		c.FollowShare(rules)
		rows := len(large.Ops)
		check := func(within time.Duration) {
			t.Helper()
			put(t, c.servers["b"], fmt.Sprint("own.", rows))
			rows++
			for range 2 { // with and without a change of the share
				index, begun := put(t, c.servers["b"], "other.row"), time.Now()
				v := testutil.MustGet(c.Share().View(t.Context()))(t)
				it, got := v.Scan(kv.ScanOptions{}), 0
				for ok := it.Last(); ok; ok = it.Prev() {
					got++
				}
				if got != rows || v.Index() != index || time.Since(begun) > within {
					t.Fatalf("the share has %d rows at commit %d after %v, want %d at %d within %v", got, v.Index(),
						time.Since(begun), rows, index, within)
				}
			}
		}
		check(time.Second)
		for range 10 {
			check(20 * time.Millisecond)
		}
		c.net.Partition(func(from, to string) bool { return from != "client" && (from == "a" || to == "a") })
		time.Sleep(2 * time.Second)
		check(4 * time.Second)
		c.net.Partition(func(from, _ string) bool { return from != "client" })
		time.Sleep(2 * time.Second)
		if _, err := c.Share().View(t.Context()); !errors.Is(err, kv.ErrUnavailable) {
			t.Fatalf("without a majority a view of the share returned %v, want ErrUnavailable", err)
		}
		c.net.Partition(nil)
		time.Sleep(10 * time.Second)
		check(time.Second)
	})
}

func TestHeartbeatsShareDurableCommits(t *testing.T) {
	inThree(t, func(t *testing.T, c *cluster) {
		beat := func(n int, conds ...kv.Cond) error {
			key, b := fmt.Append(nil, "beat.", n), kv.BatchOf(conds, nil)
			b.Put(key, nil)
			b.Delete([]byte("beat."))
			res, err := c.Commit(t.Context(), kv.Control, &b)
			if err != nil {
				return err
			}
			if v, err := c.servers["b"].Get(t.Context(), kv.Control, key); v.Revision != res.Index {
				t.Errorf("%s has the revision %d (%v), want %d", key, v.Revision, err, res.Index)
			}
			return nil
		}
		all := func(succeed bool) {
			var beating sync.WaitGroup
			for n := range 100 {
				beating.Go(func() {
					if err := beat(n); (err == nil) != succeed {
						t.Errorf("a heartbeat returned %v, want success: %v", err, succeed)
					}
				})
			}
			beating.Wait()
		}
		before := put(t, c, "before")
		all(true)
		if put(t, c, "after") > before+10 {
			t.Error("100 heartbeats took ten commits or more")
		}
		if err := beat(0, kv.Cond{Kind: kv.CondAbsent, Key: []byte("beat.0")}); !errors.Is(err, kv.ErrConditionFailed) {
			t.Errorf("a heartbeat with a false condition returned %v", err)
		}
		c.net.Partition(func(from, _ string) bool { return from != "client" })
		all(false)
	})
}

func TestBusyNodeQueuesItsCallsButNotItsHeartbeat(t *testing.T) {
	inThree(t, func(t *testing.T, c *cluster) {
		c.FollowShare(rules)
		var work sync.WaitGroup
		var viewed atomic.Int64
		for n := range 200 {
			work.Go(func() {
				key := fmt.Sprint("own.", n)
				put(t, c, key)
				defer viewed.Add(1)
				if _, err := testutil.MustGet(c.Share().View(t.Context()))(t).Get([]byte(key)); err != nil {
					t.Errorf("the share lacks a row that was committed before: %v", err)
				}
				v := testutil.MustGet(c.View(t.Context(), kv.Control))(t)
				defer v.Close()
				time.Sleep(20 * time.Millisecond)
				if c.Usage().Views > 5 { // one may be closing
					t.Errorf("%d views are open at a time", c.Usage().Views)
				}
			})
		}
		time.Sleep(50 * time.Millisecond)
		put(t, c, "beat.0")
		if viewed.Load() > 100 {
			t.Errorf("a heartbeat has waited for %d views", viewed.Load())
		}
		work.Wait()
		for range 10 { // views within views
			defer testutil.MustGet(c.View(t.Context(), kv.Control))(t).Close()
		}
	})
}

func TestJoinedBatchesActLikeSingleOnes(t *testing.T) {
	inThree(t, func(t *testing.T, c *cluster) {
		c.FollowShare(rules)
		key := func(name string, n int) []byte { return fmt.Append(nil, "other.", name, n) }
		for _, test := range []struct {
			name             string
			fill             func(b *kv.Batch, n int)
			succeed, commits int // of 40 batches
		}{
			{"independent", func(b *kv.Batch, n int) { b.IfAbsent(key("a", n)); b.Put(key("a", n), nil) }, 40, 1},
			{"one is refused", func(b *kv.Batch, n int) { b.IfExists(key("a", n+1)) }, 39, 39},
			{"one key", func(b *kv.Batch, _ int) { b.IfAbsent(key("b", 0)); b.Put(key("b", 0), nil) }, 1, 1},
			{"write skew", func(b *kv.Batch, n int) { b.IfAbsent(key("c", n^1)); b.Put(key("c", n), nil) }, 20, 20},
			{"one deletion", func(b *kv.Batch, _ int) { b.IfExists(key("b", 0)); b.Delete(key("b", 0)) }, 1, 1},
			{"quota", func(b *kv.Batch, _ int) { b.IfCounterAtMost(key("d", 0), 7); b.Add(key("d", 0), 1) }, 7, 7},
			{"overflow", func(b *kv.Batch, _ int) { b.Add(key("e", 0), 1<<62) }, 1, 1},
		} {
			var all sync.WaitGroup
			var succeeded atomic.Int64
			before := put(t, c, "other.before")
			for n := range 40 {
				all.Go(func() {
					var b kv.Batch
					test.fill(&b, n)
					b.Add(key(test.name, 0), 1)
					if _, err := c.Commit(t.Context(), kv.Control, &b); err == nil {
						succeeded.Add(1)
					} else if !errors.Is(err, kv.ErrConditionFailed) && test.name != "overflow" {
						t.Errorf("%s: %v", test.name, err)
					}
				})
			}
			all.Wait()
			counter := testutil.MustGet(c.Get(t.Context(), kv.Control, key(test.name, 0)))(t)
			applied, commits := testutil.MustGet(kv.DecodeCounter(counter.Data))(t), int(counter.Revision-before)
			if applied != succeeded.Load() || int(applied) != test.succeed || commits > test.commits {
				t.Errorf("%s: %d have succeeded and %d were applied in %d commits, want %d in at most %d", test.name,
					succeeded.Load(), applied, commits, test.succeed, test.commits)
			}
		}
	})
}

func TestStaleReadsNeedNoServerAndNeverGoBack(t *testing.T) {
	inThree(t, func(t *testing.T, c *cluster) {
		c.FollowShare(rules)
		ctx, stale, key := t.Context(), kv.AllowStale(t.Context(), true), []byte("own.row")
		check := func(after string, want kv.Index) {
			t.Helper()
			if v, err := c.Get(stale, kv.Control, key); v.Revision != want {
				t.Fatalf("after %s a stale read has the revision %d (%v), want %d", after, v.Revision, err, want)
			}
		}
		for range 5 { // each change comes while the node pauses between two deltas
			check("its own commit", put(t, c, "own.row"))
			index := put(t, c.servers["b"], "own.row")
			testutil.MustGet(c.Get(ctx, kv.Control, key))(t)
			check("a read", index)
			index = put(t, c.servers["b"], "own.row")
			testutil.Must(t, testutil.MustGet(c.View(ctx, kv.Control))(t).Close())
			check("a view", index)
			var b kv.Batch
			b.IfExists(key)
			b.Delete(key)
			testutil.MustGet(c.servers["b"].Commit(ctx, kv.Control, &b))(t)
			if _, err := c.Commit(ctx, kv.Control, &b); !errors.Is(err, kv.ErrConditionFailed) {
				t.Fatal(err)
			}
			check("a conflict", 0)
		}
		other, v := put(t, c.servers["b"], "other.row"), testutil.MustGet(c.View(stale, kv.Control))(t)
		if got, err := v.Get([]byte("other.row")); got.Revision != other || v.Close() != nil {
			t.Errorf("a stale view returns %v, %v for a row outside the share", got, err)
		}
		index := put(t, c, "own.row")
		check("its own commit", index)
		c.net.Partition(func(string, string) bool { return true })
		check("the loss of all servers", index)
	})
}

func TestResumeWithMoreSumsThanHashesWouldFitIsRefused(t *testing.T) {
	inThree(t, func(t *testing.T, c *cluster) {
		const method, opResume = 12, 7
		request := append([]byte{opResume}, make([]byte, 64<<10)...)
		if response := testutil.MustGet(c.client.Call(t.Context(), "a", method, request))(t); response[0] == 0 {
			t.Error("the server has accepted sums of one byte each")
		}
	})
}

func TestViewThatIsKeptInUseEnds(t *testing.T) {
	for _, multiplexed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			cfg := replicated.Config{Election: time.Minute, Timeout: 10 * time.Minute, Kept: 1 << 20}
			c := testutil.MustGet(open(vfs.NewMem(), cfg, "a"))(t)
			defer func() {
				testutil.Must(t, c.Close())
				time.Sleep(time.Hour) // for the goroutines of the Raft library
			}()
			put(t, c, "row")
			if multiplexed {
				c.FollowShare(rules)
			}
			v := testutil.MustGet(c.View(t.Context(), kv.Control))(t)
			defer v.Close()
			for range 59 {
				time.Sleep(time.Minute)
				testutil.MustGet(v.Get([]byte("row")))(t)
			}
			time.Sleep(61 * time.Second)
			held := c.servers["a"].Usage().Views
			if _, err := v.Get([]byte("row")); held != 0 || !errors.Is(err, kv.ErrUnavailable) {
				t.Errorf("after an hour the server holds %d views, and a read returned %v", held, err)
			}
		})
	}
}
