package model

import (
	"flag"
	"fmt"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	firstSeed  = flag.Uint64("model.seed", 0, "seed of the first history; see testutil.Seed for the default")
	histories  = flag.Uint64("model.histories", 1, "number of histories")
	faultCount = flag.Int("model.faults", len(faultKinds()), "faults in each history; the default has each kind once")
)

func TestInvariantsHoldAcrossServicesUnderFaults(t *testing.T) {
	first := testutil.Seed(t, *firstSeed)
	for seed := first; seed < first+*histories; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Logf("to repeat: go test ./integration/model -cpu 1 -model.seed %d -model.faults %d", seed, *faultCount)
			cloudtest.Run(t, func(t *testing.T, c *cloudtest.Cloud) {
				w := newWorld(t, c, seed)
				w.together(w.runHistory)
				t.Logf("%d faults, %d requests, %d with an unknown outcome, %d facts",
					w.faults.Load(), w.requests.Load(), w.unknown.Load(), len(w.facts.all()))
			})
		})
	}
}

func (w *world) runHistory() {
	operator := w.newOperator("operator")
	tenants := []*actor{w.newTenant("shared", w.shared), w.newTenant("local", w.anyNode().CreateAccount("local"))}
	all := w.startWorkloads(operatorFeatures{}, operator)
	for _, t := range tenants {
		all = append(all, w.startWorkloads(tenantFeatures{}, t)...)
	}

	w.together(func() { w.each(all, workload.runUntilCalm) }, w.newOperator("faults").injectFaults)

	w.each(all, workload.runVerify)
	operator.rebuildMetadata()
	operator.awaitHealthy()
	w.each(all, workload.runCleanUp)
	operator.skipGracePeriods()
	w.checkFacts(w.facts.all(), w.anyNode)

	operator.mustRun("region", "cut")
	operator.mustRun("region", "unshare", w.shared.ID)
	for _, t := range tenants {
		operator.deleteAccount(t.account)
	}
	operator.wantStorageReleased()
	for _, id := range w.deleted.all() {
		operator.wantNothingInherited(id)
	}
}
