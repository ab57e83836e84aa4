package cold

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestSnapshotFailsIfAnotherHasEndedItsPin(t *testing.T) {
	ctx, s := t.Context(), New(Config{Store: localtest.Open(t, vfs.NewMem())})
	testutil.Must(t, update(ctx, s.cfg.Store, func(all *settings) error {
		all.Stores = []*store{{Target: "cold"}}
		return nil
	}))
	during := func(other string) error {
		_, err := s.Pin(ctx, "here", func() error {
			testutil.MustGet(s.Pin(ctx, other, func() error { return nil }))(t)
			return nil
		})
		return err
	}
	if err := during("here"); errs.KindOf(err) != errs.Conflict {
		t.Errorf("a snapshot that has outlasted another for its place returned %v, want a conflict", err)
	}
	testutil.Must(t, during("there"))
}
