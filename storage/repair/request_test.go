package repair_test

import (
	"errors"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

func TestDataKeepsItsCodeAndMovesOnceAfterAPause(t *testing.T) {
	mc := newCodedMachine(t, 3, "auto")
	want := mc.fillLarge(8)
	if _, err := mc.m.Request(mc.ctx, func(b *ring.Builder) error { return b.Drain(1) }); !errors.Is(err,
		repair.ErrRefused) {
		t.Errorf("a drain that would convert all blobs returned %v, want ErrRefused", err)
	}
	pause := func(paused bool) repair.Proposal {
		return testutil.MustGet(mc.m.Request(mc.ctx, func(b *ring.Builder) error { return b.SetPaused(paused) }))(t)
	}
	pass := func() int64 {
		before := mc.rep.Counters().ReplicatedBytes.Load()
		testutil.MustGet(mc.rep.ReplicateOnce(mc.ctx))(t)
		return mc.rep.Counters().ReplicatedBytes.Load() - before
	}
	pause(true)
	mc.stop()
	mc.start()
	mc.lose(mc.verified(refsOf(want)[0])[0])
	pass()
	mc.checkPlaced(want) // the repair goes on
	for _, name := range []string{"d", "e", "f"} {
		_, _, err := mc.m.AddDevice(mc.ctx, mc.newDisk(name))
		if n := pass(); err != nil || n > 0 || mc.m.Ring().Code().String() != "2+1" {
			t.Fatalf("adding disk %s: %v, %d bytes moved, code %v; want none moved and 2+1", name, err, n,
				mc.m.Ring().Code())
		}
	}
	for ref, data := range want {
		mc.checkRanges(ref, data, "during the pause")
	}
	forecast := pause(false).Forecast.Bytes
	if moved, later := pass(), pass(); moved == 0 || moved > forecast || moved < forecast*98/100 || later > 0 {
		t.Errorf("%d bytes moved, and %d more later; want about the forecast of %d, once", moved, later, forecast)
	}
	mc.checkPlaced(want)
}
