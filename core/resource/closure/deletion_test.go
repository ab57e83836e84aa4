package closure_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestRetainedAccountIsDeletedAfterItsWaitingPeriodByATrustedClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const account, day = "111122223333", 24 * time.Hour
		ctx, cancel := context.WithCancel(t.Context())
		store, log := &kvtest.Clocked{Store: localtest.Open(t, vfs.NewMem())}, slog.New(slog.DiscardHandler)
		defer store.Close()
		s := &closure.Service{
			Store: store, Logger: log, Declared: closure.Declaration(),
			Closed: testutil.MustGet(closure.Watch(ctx, store, log))(t),
			Quotas: testutil.MustGet(quota.Open(ctx, quota.Config{Store: store}))(t),
			Hooks: []closure.Hooks{{Survey: func(_ context.Context, _ string, to *closure.Inventory) error {
				to.SharedKeys = []string{"key"}
				return nil
			}}},
		}
		defer s.Closed.Close()
		defer s.Quotas.Close()
		var running sync.WaitGroup
		running.Go(func() { s.Run(ctx, nil) })
		defer running.Wait()
		defer cancel()

		var b kv.Batch
		testutil.Must(t, testutil.MustGet(closure.Read(ctx, store, account))(t).Enter(&b, closure.Closed))
		testutil.MustGet(store.Commit(ctx, kv.Control, &b))(t)
		for _, days := range []int{-1, 6, 31} {
			if err := s.Delete(ctx, account, days); errs.KindOf(err) != errs.Invalid {
				t.Errorf("a waiting period of %d days: got %v, want it to be invalid", days, err)
			}
		}
		wantNextDay := func(when string, want closure.State) {
			t.Helper()
			time.Sleep(day + time.Minute)
			if got := testutil.MustGet(closure.Read(ctx, store, account))(t).State; got != want {
				t.Fatalf("%s the state is %q, want %q", when, got, want)
			}
		}
		testutil.Must(t, s.Delete(ctx, account, 7))
		store.Ahead.Store(int64(5 * day))
		wantNextDay("after six days", closure.Retained)
		store.Untrusted.Store(true)
		wantNextDay("during clock skew", closure.Retained)
		store.Untrusted.Store(false)
		wantNextDay("after eight days", "")
	})
}
