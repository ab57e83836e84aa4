package region

import (
	"errors"
	"testing"

	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestOnlyAGenuineLaterDepositMakesARegionACopy(t *testing.T) {
	a, b := startPair(t)
	ctx := t.Context()
	change := func(s *Service, f func(*witnessRecord)) *witnessRecord {
		return testutil.MustGet(s.changeWitness(ctx, func(w *witnessRecord) bool { f(w); return true }))(t)
	}
	old := change(b, func(*witnessRecord) {}).Held
	for name, held := range map[string]deposit{"forged": {1 << 62, old.Signature}, "replayed": old} {
		testutil.Must(t, a.renewDeposit(ctx))
		change(b, func(w *witnessRecord) { w.Held = held })
		if err := a.renewDeposit(ctx); err != nil {
			t.Fatalf("after a %s deposit: %v, want no effect", name, err)
		}
	}
	change(a, func(w *witnessRecord) { w.Issued = old.Serial })
	if a.renewDeposit(ctx) == nil || !errors.Is(incarnation.Check(ctx, a.cfg.State.store), incarnation.ErrUnconfirmed) {
		t.Error("a region that has gone back still acts as the original")
	}
}
