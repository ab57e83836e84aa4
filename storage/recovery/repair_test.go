package recovery

import (
	"log/slog"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

func TestRepairWithoutLossKeepsTheBodiesOfAnEarlierLoss(t *testing.T) {
	dir := testutil.MustGet(datadir.Open(t.TempDir()))(t)
	defer dir.Close()
	testutil.Must(t, testutil.MustGet(local.Open(local.Default(dir.Store())))(t).Close())
	o := RepairOptions{AcceptLoss: true, Row: func(kv.Shard, []byte, []byte) {}, Log: slog.New(slog.DiscardHandler)}
	for _, want := range []bool{false, true} {
		testutil.Must(t, dir.SetKeepOrphans(want))
		testutil.MustGet(Repair(t.Context(), dir, o))(t)
		if got := dir.KeepOrphans(); got != want {
			t.Errorf("after the repair orphans are kept: %v, want %v as before", got, want)
		}
	}
}
