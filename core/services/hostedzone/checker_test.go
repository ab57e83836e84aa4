package hostedzone

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestThrottledHealthCheckKeepsItsStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const account = "111111111111"
		s := &Service{Tables: table.Store{KV: localtest.Open(t, vfs.NewMem())}}
		refused := CheckConfig{Type: "TCP", Address: "127.0.0.1", Port: 1, Interval: 10, Threshold: 1}
		testutil.Must(t, s.Tables.Update(t.Context(), account, func(tx table.Tx) error {
			return Checks.Put(tx, "id", &Check{ID: "id", CheckConfig: refused})
		}))
		var rate atomic.Int64
		gate := controller.Gate{Rates: controller.NewRates(func(string) int64 { return rate.Load() })}
		var running sync.WaitGroup
		running.Go(func() { s.RunChecks(controller.WithGate(t.Context(), gate), nil, slog.Default(), nil) })
		t.Cleanup(running.Wait)
		for _, step := range []struct {
			rate      int64
			unhealthy bool
		}{{0, false}, {1, true}, {0, true}} {
			rate.Store(step.rate)
			time.Sleep(time.Minute)
			testutil.Must(t, s.Tables.View(t.Context(), func(v kv.View) error {
				got, err := Statuses.Get(v, account, "id")
				if opt.Value(got).Unhealthy != step.unhealthy {
					t.Errorf("the status is %+v, want %+v", got, step)
				}
				return err
			}))
		}
	})
}
