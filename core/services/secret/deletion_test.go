package secret

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestSecretStaysUntilItsWindowHasEnded(t *testing.T) {
	const account = "111122223333"
	ctx, store := t.Context(), localtest.Open(t, vfs.NewMem())
	quotas := testutil.MustGet(quota.Open(ctx, quota.Config{Store: store, Logger: slog.New(slog.DiscardHandler)}))(t)
	defer quotas.Close()
	svc := Service{Tables: table.Store{KV: store, Quotas: quotas}}
	with := func(name string, f func(table.Tx, *Secret) error) {
		testutil.Must(t, svc.Tables.Update(ctx, account, func(tx table.Tx) error {
			return f(tx, testutil.MustGet(svc.Find(tx, name))(t))
		}))
	}
	for name, days := range map[string]int64{"a": 7, "b": 30, "c": 7, "r": 7} {
		with(name, func(tx table.Tx, s *Secret) error { _, err := svc.Schedule(tx, s, days); return err })
	}
	with("r", func(tx table.Tx, s *Secret) error { return s.Restore(tx) })
	for _, step := range []struct {
		days   int
		closed bool
		left   string
	}{{6, false, "abcr"}, {8, true, "abcr"}, {8, false, "br"}, {31, false, "r"}} {
		closed := func(string) bool { return step.closed }
		testutil.Must(t, svc.Sweep(ctx, time.Now().AddDate(0, 0, step.days), closed, nil))
		for name := range strings.SplitSeq("abcr", "") {
			with(name, func(_ table.Tx, s *Secret) error {
				if s.Exists() != strings.Contains(step.left, name) {
					t.Errorf("after the step %+v, the secret %s exists: %t", step, name, s.Exists())
				}
				return nil
			})
		}
	}
}
