package volume

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// unmergeable is a host on which every merge fails.
type unmergeable struct {
	*slowHost
	stored chan string
}

func (h unmergeable) open(ctx context.Context, _, id string) (*stack, error) {
	v, err := h.VolumeWithWork(ctx, "", id)
	return &stack{Volume: v}, err
}

func (h unmergeable) backend(*records.Volume) Backend { return h }

func (unmergeable) mergeStep(context.Context, *stack) (bool, error) { return false, errNotMerged }

func (h unmergeable) storeSnapshot(_ context.Context, s *stack, f records.Freeze) error {
	s.PendingSnapshots = nil
	h.locked(func() { h.volumes[s.ID] = *s.Volume })
	h.stored <- f.Snapshot
	return nil
}

func TestFailingMergeHoldsUpNoSnapshotAndIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := records.Volume{ID: "a1", Account: "a"}
		v.PendingSnapshots, v.Unmerged = []records.Freeze{{Snapshot: "snap-1"}}, true
		h := unmergeable{&slowHost{volumes: map[string]records.Volume{v.ID: v}}, make(chan string, 1)}
		metrics := new(controller.Metrics)
		c := New(Config{
			Compute: Services{Hosting: h}, Files: h, Workers: 2, Logger: slog.New(slog.DiscardHandler),
			Metrics: metrics,
		})
		go c.snapshots.Run(t.Context())
		c.snapshots.Enqueue(ID(v.ID), true)
		synctest.Wait()
		if len(h.stored) != 1 {
			t.Error("the snapshot was not stored")
		}
		c.snapshots.Enqueue(ID(v.ID), true) // as the change of the record does
		time.Sleep(time.Minute)
		if got := metrics.Troubles(); len(got) != 1 || got[0].Name != "volume-snapshot" {
			t.Errorf("the troubles are %v, want volume-snapshot", got)
		}
	})
}
