package lifecycle

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestArchivedSnapshotOutlastsItsRetention(t *testing.T) {
	const account, id = "111111111111", "snap-0123456789abcdef0"
	ctx, store := t.Context(), localtest.Open(t, vfs.NewMem())
	s := &Service{Config{Records: records.NewStore(records.Config{Store: store})}}
	testutil.Must(t, s.cfg.Records.OpenIndex(ctx, slog.New(slog.DiscardHandler)))
	t.Cleanup(s.cfg.Records.Close)
	for _, tier := range []records.Tier{{Archived: 1}, {}} {
		testutil.Must(t, table.Store{KV: store}.Update(ctx, account, func(tx table.Tx) error {
			p := &records.Snapshot{ID: id, Account: account, State: records.SnapshotCompleted, Tier: tier}
			tx.Batch.Put(records.SnapshotRow(id), records.Schema.Encode(p))
			return tags.SetReserved(tx.View, tx.Batch, account, id, tags.Tag{Key: policyTag, Value: "p"})
		}))
		have := testutil.MustGet(s.readInventory(ctx, account, "p", false, false))(t)
		if kept, want := have.backups[0].parts[0].locked, tier.Archived != 0; kept != want {
			t.Errorf("with the tier %+v the snapshot is kept: %v, want %v", tier, kept, want)
		}
	}
}
