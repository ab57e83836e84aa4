package budget_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/tinylib/msgp/msgp"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const (
	ann, bob = "111111111111", "222222222222"
	limit    = 100_000
)

type world struct {
	*budget.Ledger
	store kv.Store
}

func open(t *testing.T, store kv.Store) world {
	l := testutil.MustGet(budget.Open(t.Context(), budget.Config{
		Store: store, Limit: func(string) int64 { return limit }, Logger: slog.New(slog.DiscardHandler),
		Numerous: []budget.Numerous{{Prefix: "new.r"}}, Remembered: 4,
		Families: append(controlstore.Unowned("bulk.", "app."),
			controlstore.Family{Prefix: "app.a", Weight: 4, Owner: controlstore.Field("owner")},
			controlstore.Family{Prefix: "app.b", Parent: func(key, _ []byte) []byte { return []byte("app.a1") }}),
	}))(t)
	t.Cleanup(func() { testutil.Must(t, l.Close()) })
	return world{l, store}
}

func (w world) commit(ctx context.Context, b *kv.Batch) error {
	_, err := w.Admit(ctx, b, func() (kv.Result, error) { return w.store.Commit(ctx, kv.Control, b) })
	return err
}

// put writes a row of a service that has declared nothing.
func (w world) put(ctx context.Context, account string, n, size int) error {
	var b kv.Batch
	b.Put(fmt.Append(nil, "new.r", account, n), make([]byte, size))
	return w.commit(ctx, &b)
}

func TestCallsCannotExceedTheBudgetButCanFreeSpace(t *testing.T) {
	w := open(t, localtest.Open(t, vfs.NewMem()))
	call := func() context.Context { return budget.For(t.Context(), "CreateThing") }
	var fitted atomic.Int64
	var calls sync.WaitGroup
	for n := range 32 {
		calls.Go(func() {
			if err := w.put(call(), ann, n, 30_000); err == nil {
				fitted.Add(1)
			} else if errs.ReasonOf(err) != budget.Exceeded || errs.KindOf(err) != errs.Limit {
				t.Errorf("a row beyond the budget: %v, want %s", err, budget.Exceeded)
			}
		})
	}
	calls.Wait()
	if n := fitted.Load(); n < 1 || n > 3 {
		t.Errorf("%d of 32 concurrent rows of 30 kB were stored in a budget of 100 kB, want 1 to 3", n)
	}
	testutil.Must(t, w.put(call(), bob, 0, 30_000))
	testutil.Must(t, w.put(t.Context(), ann, 100, 200_000)) // as the server itself, or an older version
	testutil.Must(t, w.put(budget.For(t.Context(), "TerminateThing"), ann, 100, 200_010))
	testutil.Must(t, w.put(call(), ann, 100, 150_000))
	if err := w.put(call(), ann, 100, 150_001); errs.ReasonOf(err) != budget.Exceeded {
		t.Errorf("one more byte beyond the budget: %v, want %s", err, budget.Exceeded)
	}
	var b kv.Batch
	b.DeleteRange([]byte("new.r"+ann), []byte("new.r"+bob))
	testutil.Must(t, w.commit(call(), &b))
	testutil.Must(t, w.put(call(), ann, 0, 90_000))
}

func TestForgottenRowsCountExactly(t *testing.T) {
	w := open(t, localtest.Open(t, vfs.NewMem()))
	call := func() context.Context { return budget.For(t.Context(), "CreateThing") }
	var calls sync.WaitGroup
	for _, account := range []string{ann, bob} {
		calls.Go(func() {
			for n := range 400 { // several budgets, if each counted as a new row
				if err := w.put(call(), account, 10+n%20, 1000); err != nil {
					t.Errorf("writing one of 20 small rows again: %v", err)
					return
				}
			}
		})
	}
	calls.Wait()
	const want = 20 * (budget.RowOverhead + 19 + 1000)
	for when, w := range map[string]world{"before": w, "after": open(t, w.store)} {
		if err := w.put(call(), bob, 0, limit-want); errs.ReasonOf(err) != budget.Exceeded {
			t.Errorf("%s a restart, a row beyond the budget: %v, want %s", when, err, budget.Exceeded)
		}
		if got := testutil.MustGet(w.Used(t.Context(), ann))(t); got != want {
			t.Errorf("%s a restart the rows count for %d bytes, want %d", when, got, want)
		}
	}
}

func TestCallThatHasBegunMayFinish(t *testing.T) {
	w, call := open(t, localtest.Open(t, vfs.NewMem())), budget.For(t.Context(), "CreateThing")
	testutil.Must(t, w.put(call, ann, 0, limit-1000))
	testutil.Must(t, w.put(call, ann, 1, budget.FollowUp/2))
	if err := w.put(call, ann, 2, budget.FollowUp/2); errs.ReasonOf(err) != budget.Exceeded {
		t.Errorf("more than a follow-up beyond the budget: %v, want %s", err, budget.Exceeded)
	}
}

func TestCallCannotWriteARowWithoutAnOwner(t *testing.T) {
	w := open(t, localtest.Open(t, vfs.NewMem()))
	if err := w.put(budget.For(t.Context(), "CreateThing"), "thing-", 0, 1); err == nil {
		t.Error("a call stored a row that counts for nobody and is not declared")
	}
}

func TestUsageIsTheSameAfterARestart(t *testing.T) {
	w := open(t, localtest.Open(t, vfs.NewMem()))
	record := msgp.AppendMapStrStr([]byte{1}, map[string]string{"name": bob, "owner": ann})
	var b kv.Batch
	b.Put([]byte("app.b1"), make([]byte, 10))
	b.Put([]byte("app.a1"), record)
	b.Put([]byte("app.0"+ann), make([]byte, 1000))
	b.Put([]byte("bulk.x"+ann), make([]byte, 1000))
	b.Put([]byte("new.r"+ann), make([]byte, 100))
	b.Add([]byte("new.c"+ann), 1)
	testutil.Must(t, w.commit(budget.For(t.Context(), "CreateThing"), &b))
	want := int64(3*budget.RowOverhead + (6 + 10) + 4*(6+len(record)) + (17 + 100))
	for when, w := range map[string]world{"before": w, "after": open(t, w.store)} {
		if got := testutil.MustGet(w.Used(t.Context(), ann))(t); got != want {
			t.Errorf("%s a restart the rows count for %d bytes, want %d", when, got, want)
		}
	}
}

func TestRestartReadsOnlyTheRowsThatHaveChanged(t *testing.T) {
	store, read := localtest.Open(t, vfs.NewMem()), 0
	var fill, change kv.Batch
	for n := range 100 {
		fill.Put(fmt.Appendf(nil, "app.%02d", n), []byte(ann))
	}
	change.Delete([]byte("app.00"))
	change.Put([]byte("app.01"), []byte(bob))
	for n, b := range []*kv.Batch{&fill, &change} {
		testutil.MustGet(store.Commit(t.Context(), kv.Control, b))(t)
		l := testutil.MustGet(budget.Open(t.Context(), budget.Config{
			Store: store, Logger: slog.New(slog.DiscardHandler), Families: []controlstore.Family{
				{Prefix: "app.", Owner: func(_, value []byte) string { read++; return string(value) }},
			},
		}))(t)
		got, want := testutil.MustGet(l.Used(t.Context(), ann))(t), int64((100-2*n)*(budget.RowOverhead+18))
		testutil.Must(t, l.Close())
		if got != want || read != 100+n {
			t.Errorf("start %d: %d bytes after %d rows were read, want %d after %d", n, got, read, want, 100+n)
		}
	}
}

func TestAccountsTakeTurnsAtBeingCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, localtest.Open(t, vfs.NewMem()))
		for n := range 3 {
			testutil.Must(t, w.put(t.Context(), ann, n, 100))
		}
		counted := make(chan string)
		l := testutil.MustGet(budget.Open(t.Context(), budget.Config{
			Store: w.store, Limit: func(string) int64 { return limit }, Logger: slog.New(slog.DiscardHandler),
			Numerous: []budget.Numerous{{Prefix: "new.r", IDs: func(_ context.Context, id string) ([]string, error) {
				counted <- id
				return nil, context.Canceled // so each call counts again, as for an account with very many rows
			}}},
			Remembered: 1,
		}))(t)
		defer l.Close()
		callers := []string{ann, ann, ann, ann, bob}
		for _, account := range callers {
			go func() { _, _ = l.Used(t.Context(), account) }()
			synctest.Wait()
		}
		for n := range callers {
			if <-counted == bob && n > 1 {
				t.Errorf("an account has waited for %d counts of another, want 1", n)
			}
		}
	})
}
