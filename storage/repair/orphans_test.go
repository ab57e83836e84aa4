package repair_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// withoutRecords writes n blobs of different writes, to which nothing refers.
func (mc *machine) withoutRecords(n int) (refs []blobref.Ref) {
	if mc.live.dead == nil {
		mc.live.dead = map[blobref.ID]bool{}
	}
	for range n {
		owner := fmt.Append(nil, "write ", len(mc.live.dead))
		w := testutil.MustGet(mc.m.Pool().Create(mc.ctx, mc.m.Pool().PartitionOf(owner), 1, owner))(mc.t)
		testutil.MustGet(w.Write([]byte{1}))(mc.t)
		ref := w.Ref()
		testutil.Must(mc.t, w.Commit(mc.ctx))
		refs, mc.live.dead[ref.ID] = append(refs, ref), true
	}
	mc.quiet()
	return refs
}

func (mc *machine) wantSearch(when string, removed, held int64) {
	mc.t.Helper()
	res := testutil.MustGet(mc.rep.CollectOrphansOnce(mc.ctx, time.Now().Add(25*time.Hour)))(mc.t)
	if res.Removed != removed || res.Held != held || mc.rep.Counters().OrphansHeld.Load() != held {
		mc.t.Fatalf("the search %s returned %+v, want %d removed and %d held", when, res, removed, held)
	}
}

func TestManyOrphansAreHeldUntilReleased(t *testing.T) {
	mc := newMachine(t, 1, 1)
	mc.fill(10)
	mc.withoutRecords(20)
	mc.wantSearch("among few blobs", 0, 20)
	for i := range 200 {
		mc.mustPut(body(uint64(i), 20))
	}
	mc.stop()
	mc.start()
	mc.wantSearch("after growth and a restart", 0, 20)
	mc.live.err = errors.New("the index is down")
	mc.wantSearch("without an index", 0, 20)
	mc.live.err = nil

	testutil.MustGet(mc.rep.ReleaseOrphans(mc.ctx))(t)
	mc.withoutRecords(20)
	mc.wantSearch("that finds more than were released", 0, 40)
	testutil.MustGet(mc.rep.ReleaseOrphans(mc.ctx))(t)
	mc.wantSearch("after the release", 40, 0)
	mc.withoutRecords(30)
	mc.wantSearch("after the next loss", 0, 30)
	clear(mc.live.dead)
	mc.wantSearch("after the records have returned", 0, 0)
}

func TestOrdinaryOrphansAreNotHeld(t *testing.T) {
	mc := newMachine(t, 3, 3)
	mc.withoutRecords(8)
	for ref := range mc.fill(20) { // the blobs of one large write
		mc.live.dead[ref.ID] = true
	}
	mc.wantSearch("after a kill", 28, 0)

	deleted := mc.withoutRecords(40)
	absent := testutil.MustGet(mc.m.Pool().RemoveDevice(mc.ctx, 2))(t)
	_ = mc.m.Pool().Delete(mc.ctx, deleted...) // fails for the absent device
	testutil.Must(t, mc.m.Pool().AddDevice(absent))
	mc.wantSearch("after a disk has returned", 40, 0)

	mc.src.add(mc.withoutRecords(40)...)
	mc.wantSearch("while deleted objects wait for the collector", 0, 0)
}

func TestNoOrphanIsRemovedInDoubt(t *testing.T) {
	mc := newMachine(t, 1, 1)
	doubt := errors.New("the index is incomplete")
	mc.rcfg.CheckOrphanRemoval = func() error { return doubt }
	mc.stop()
	mc.start()
	mc.withoutRecords(1)
	if _, err := mc.rep.CollectOrphansOnce(mc.ctx, time.Now().Add(25*time.Hour)); !errors.Is(err,
		repair.ErrOrphanRemovalPaused) {
		t.Errorf("the search returned %v, want ErrOrphanRemovalPaused", err)
	}
	doubt = nil
	mc.wantSearch("after the doubt", 1, 0)
}
