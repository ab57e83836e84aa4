package hostaccess_test

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/hostaccess"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// The guards have no Router, so the tests also show what works while a Router loads. cmd/internal/server tests a
// hostile host.
func newGuard(store, local kv.Store) *hostaccess.Guard {
	replica, _ := local.(hostaccess.Replica)
	return hostaccess.New(hostaccess.Config{
		Store: store, Replica: replica, MaxLease: time.Minute, Logger: slog.New(slog.DiscardHandler),
	})
}

func commit(t testing.TB, store kv.Store, b *kv.Batch) kv.Index {
	return testutil.MustGet(store.Commit(t.Context(), kv.Control, b))(t).Index
}

func TestLeaseNeedsNoReplica(t *testing.T) {
	var b kv.Batch
	b.Put(records.LeaseRow("host"), records.Schema.Encode(&records.HostLease{Millis: 1}))
	testutil.Must(t, newGuard(nil, nil).Commit(t.Context(), "host", kv.Control, &b))
}

func TestHostCannotWatchAllCommits(t *testing.T) {
	store := localtest.Open(t, vfs.NewMem())
	_, err := newGuard(store, store).Events(t.Context(), "host", kv.Control, nil)
	if !errors.Is(err, hostaccess.ErrRefused) {
		t.Errorf("watching returned %v, want a refusal", err)
	}
}

func TestHostTakesOnlyALeaseThatEndsSoon(t *testing.T) {
	store := localtest.Open(t, vfs.NewMem())
	renewal := func(value []byte) *kv.Batch {
		b := new(kv.Batch)
		b.Put(records.LeaseRow("host"), value)
		return b
	}
	lease := func(d time.Duration, expired bool) *kv.Batch {
		return renewal(records.Schema.Encode(&records.HostLease{Millis: d.Milliseconds(), Expired: expired}))
	}
	commit(t, store, lease(5*time.Minute, false))
	for what, c := range map[string]struct {
		batch *kv.Batch
		want  error
	}{
		"the longest lease": {lease(time.Minute, false), nil},
		"its former lease":  {lease(5*time.Minute, false), nil},
		"a longer lease":    {lease(2*time.Minute, false), hostaccess.ErrRefused},
		"an endless lease":  {lease(0, false), hostaccess.ErrRefused},
		"an expired lease":  {lease(time.Minute, true), hostaccess.ErrRefused},
		"an unreadable row": {renewal([]byte("x")), hostaccess.ErrRefused},
	} {
		if err := newGuard(store, store).Commit(t.Context(), "host", kv.Control, c.batch); !errors.Is(err, c.want) {
			t.Errorf("writing %s returned %v, want %v", what, err, c.want)
		}
	}
}
