package fleet

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestPruneFleets(t *testing.T) {
	s, ctx := NewService(Config{Tables: table.Store{KV: localtest.Open(t, vfs.NewMem())}}), t.Context()
	const mine, other = "111111111111", "222222222222"
	kept := map[[2]string]bool{{mine, "over"}: false, {mine, "running"}: true, {other, "over"}: true}
	for f := range kept {
		testutil.Must(t, s.PutInstant(ctx, f[0], Instant{ID: f[1]}))
	}
	testutil.Must(t, s.pruneInstant(ctx, mine, "new", func(f *Instant) (bool, error) {
		return f.ID == "over", nil
	}))
	for f, want := range kept {
		if _, err := s.GetInstant(ctx, f[0], f[1]); (err == nil) != want {
			t.Errorf("GetInstant(%v) after pruning: error %v, want kept = %v", f, err, want)
		}
	}
}
