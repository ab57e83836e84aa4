package ledger_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const (
	alice, bob = "111111111111", "222222222222"
	hour, day  = ledger.Hour, ledger.Day
	march      = 1772323200 // 2026-03-01
	april      = march + 31*day
)

// world is a store with a clock that the test sets, and with rows whose values are their readings.
type world struct {
	kv.Store
	t      testing.TB
	ledger *ledger.Ledger
	now    int64
	lag    time.Duration // of the steady time
	limit  int64
	faults *rand.Rand // if set, commits of the ledger fail, or are overtaken by another coordinator
}

func newWorld(t testing.TB) *world {
	w := &world{Store: localtest.OpenShards(t, vfs.NewMem(), 4), t: t, now: march + 2*hour, limit: math.MaxInt64}
	read := func(_ string, value []byte) (r meter.Reading, err error) {
		err = json.Unmarshal(value, &r)
		return r, err
	}
	w.ledger = &ledger.Ledger{
		Store: w, Meters: []meter.Meter{{Prefix: "row.", Read: read}, {Prefix: tags.RowPrefix, Read: read}},
		Limit: func(string) int64 { return w.limit }, Logger: slog.New(slog.DiscardHandler),
	}
	return w
}

func (w *world) Time() kv.Time {
	t := kv.TrustedTime(time.Unix(w.now, 0))
	t.Steady, t.Lagging = t.Steady.Add(-w.lag), w.lag > 0
	return t
}

func (w *world) Commit(ctx context.Context, shard kv.Shard, b *kv.Batch) (kv.Result, error) {
	if faults := w.faults; faults != nil {
		switch faults.IntN(20) {
		case 0:
			return kv.Result{}, kv.ErrUnavailable
		case 1:
			_, _ = w.Store.Commit(ctx, shard, b)
			return kv.Result{}, kv.ErrUnknownOutcome
		case 2:
			_ = w.ledger.Maintain(ctx, w.now, 2)
		}
	}
	return w.Store.Commit(ctx, shard, b)
}

func batchOf(rows map[string]*meter.Reading) *kv.Batch {
	b := new(kv.Batch)
	for key, r := range rows {
		value, _ := json.Marshal(r)
		if r == nil {
			b.Delete([]byte(key))
		} else {
			b.Put([]byte(key), value)
		}
	}
	return b
}

func (w *world) commit(shard kv.Shard, b *kv.Batch) {
	testutil.MustGet(w.Store.Commit(w.t.Context(), shard, b))(w.t)
}

// set changes rows as a service does. nil deletes a row.
func (w *world) set(rows map[string]*meter.Reading) {
	w.commit(kv.Control, meter.Journal{Store: w, Meters: w.ledger.Meters}.Extend(batchOf(rows)))
}

func (w *world) addDelta(shard kv.Shard, r meter.Resource, n int64) {
	var b kv.Batch
	meter.AddDelta(&b, w.Time(), r, "bytes", n)
	w.commit(shard, &b)
}

func running(id string) *meter.Reading {
	return &meter.Reading{Resource: meter.EC2(alice, id), Levels: meter.One("box")}
}

func (w *world) maintainAt(now int64) {
	w.t.Helper()
	w.now = now
	testutil.Must(w.t, w.ledger.Maintain(w.t.Context(), now, 2))
}

func (w *world) read(account string, cuts []int64, found func(*ledger.Usage, *big.Int)) {
	var head ledger.Head
	testutil.Must(w.t, kv.Read(w.t.Context(), w, ledger.Shard, func(v kv.View) (err error) {
		head, _, err = ledger.ReadHead(v)
		return err
	}))
	testutil.Must(w.t, w.ledger.Read(w.t.Context(), head, account, cuts, func(u *ledger.Usage) error {
		found(u, new(big.Int).Sub(u.After, u.Before))
		return nil
	}))
}

func (w *world) wantMonth(month int64, want ...string) {
	w.t.Helper()
	var got []string
	w.read("", []int64{month, ledger.MonthOf(month, 1)}, func(u *ledger.Usage, n *big.Int) {
		got = append(got, fmt.Sprintf("%s%s %s %d", u.ID, u.Tags, u.Type, n))
	})
	if strings.Join(got, ", ") != strings.Join(want, ", ") {
		w.t.Errorf("the usage of %s is %q, want %q", time.Unix(month, 0).UTC().Month(), got, want)
	}
}
