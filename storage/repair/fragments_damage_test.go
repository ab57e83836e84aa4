package repair_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Fragments can be much older than the surplus that they replace, as on a device that returns after a failure.
func TestSurplusStaysWhileItsReplacementIsDamaged(t *testing.T) {
	for _, kind := range []string{"replicas", "fragments"} {
		t.Run(kind, func(t *testing.T) {
			mc := newCodedMachine(t, 3, "auto")
			want := mc.fillLarge(1)
			ref := refsOf(want)[0]
			all, surplus := blobpool.Placement(mc.m.Ring(), ref), blobpool.ReplicaPlacement(mc.m.Ring(), ref)
			if kind == "fragments" {
				surplus = blobpool.Locations{{Device: all[1].Device, Ref: all[0].Ref}}
			}
			testutil.MustGet(mc.m.Pool().Rebuild(mc.ctx, all, surplus))(t)
			mc.damage(all[0])
			mc.damage(all[1])
			res := testutil.MustGet(mc.rep.ReplicateOnce(mc.ctx))(t)
			if res.Clean() || mc.rep.Counters().DamageReports.Load() == 0 {
				t.Errorf("the pass has the result %+v, want work left and a report of the damage", res)
			}
			mc.checkRanges(ref, want[ref], "after the pass")
			testutil.MustGet(mc.rep.AuditOnce(mc.ctx))(t)
			mc.settle()
			mc.checkPlaced(want)
		})
	}
}

func TestDamageInDifferentStripesIsRepaired(t *testing.T) {
	mc := newCodedMachine(t, 3, "auto")
	data := body(1, 900_000)
	ref := mc.mustPut(data)
	mc.quiet()
	for i, l := range blobpool.Placement(mc.m.Ring(), ref)[:2] {
		mc.damageAt(l, int64(i+1)*100_000)
	}
	mc.checkRanges(ref, data, "before the audit")
	if res := testutil.MustGet(mc.rep.AuditOnce(mc.ctx))(t); res.Repaired != 2 {
		t.Errorf("the audit has the result %+v, want two fragments repaired", res)
	}
	mc.settle()
	mc.checkPlaced(map[blobref.Ref][]byte{ref: data})
}
