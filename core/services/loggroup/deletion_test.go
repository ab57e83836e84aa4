package loggroup

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/loggroup/logstore"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

type clockedStore struct {
	kv.Store
	clock kv.Time
}

func (s *clockedStore) Time() kv.Time { return s.clock }

func TestEventsExpireOnlyByATrustedClock(t *testing.T) {
	ctx, store, now := t.Context(), &clockedStore{Store: localtest.OpenShards(t, vfs.NewMem(), 2)}, time.Now()
	s := Service{Config: Config{Tables: table.Store{KV: store}}, Events: logstore.New(store, store.Shards(), nil)}
	g := Group{GroupID: logstore.GroupID{Account: "111122223333"}, Name: "g"}
	testutil.Must(t, s.Tables.Update(ctx, g.Account, func(tx table.Tx) error { return g.SetRetention(tx, new(3)) }))
	testutil.Must(t, s.CreateStream(ctx, &g, "s"))
	plain := logstore.Cipher{Seal: func(b []byte) ([]byte, error) { return b, nil }}
	events := []logstore.Event{{Position: logstore.Position{Time: now.UnixMilli()}}}
	testutil.MustGet(s.Events.Append(ctx, g.GroupID, plain, "s", events))(t)
	late := kv.TrustedTime(now.AddDate(0, 0, 4))
	doubtful := kv.Time{Untrusted: errors.New("jumped"), Latest: late.Latest, Steady: late.Steady}
	for _, store.clock = range []kv.Time{kv.TrustedTime(now.AddDate(0, 0, 2)), doubtful, late} {
		testutil.Must(t, s.Tables.Update(ctx, g.Account, func(tx table.Tx) error {
			_, err := s.expire(ctx, tx, g.Name)
			return err
		}))
		if n := testutil.MustGet(s.Events.Stored(ctx, g.GroupID))(t); (n == 0) != (store.clock == late) {
			t.Errorf("at %+v the group has %d bytes, want none only after three certain days", store.clock, n)
		}
	}
}
