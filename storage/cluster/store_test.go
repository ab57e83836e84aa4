package cluster

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/peer"
)

func TestSingleServerWaitsForACacheUnlessItIsStuck(t *testing.T) {
	for delay, want := range map[time.Duration]bool{100 * time.Millisecond: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			cfg := local.Default("state")
			cfg.FS, cfg.Shards, cfg.CacheBytes, cfg.MemTableBytes = vfs.NewMem(), 1, 2<<20, 256<<10
			s := NewStore(testutil.MustGet(local.Open(cfg))(t))
			defer s.Close()
			var applied atomic.Bool
			cache := kv.Subscription{
				Store: s, Logger: slog.Default(), Cache: true, List: func(context.Context) error { return nil },
				Apply: func(ctx context.Context, _ kv.Event) error {
					applied.Store(peer.Sleep(ctx, delay))
					return nil
				},
			}
			go cache.Run(t.Context())
			synctest.Wait()
			var b kv.Batch
			b.Put([]byte("row"), nil)
			testutil.MustGet(s.Commit(t.Context(), kv.Control, &b))(t)
			if err := s.CatchUp(t.Context()); err != nil || applied.Load() != want {
				t.Errorf("with a delay of %v: CatchUp = %v, applied = %t; want nil, %t", delay, err, applied.Load(), want)
			}
			if begun := time.Now(); s.CatchUp(t.Context()) != nil || time.Since(begun) > 0 {
				t.Errorf("with a delay of %v, the second call failed or waited", delay)
			}
		})
	}
}
