package network

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// endedVisible is how long a NAT gateway or a peering is listed after it reaches a final state.
const endedVisible = time.Hour

// sweepBatch bounds the number of rows in one commit of Sweep.
const sweepBatch = 200

// Sweep closes peering requests that have expired or whose VPC is gone, and deletes the records of NAT gateways and
// peerings that ended more than an hour before now.
func (s *Service) Sweep(ctx context.Context, now time.Time) error {
	// There is no index if all accounts are in memory.
	if s.index == nil {
		return sweepRows(ctx, s, now, nil)
	}
	waiting, err := listed(ctx, s, termSweep)
	for some := range slices.Chunk(waiting, sweepBatch) {
		// Each entry is a space-separated list of row names.
		err = errors.Join(err, sweepRows(ctx, s, now, strings.Fields(strings.Join(some, " "))))
	}
	return err
}

// sweepRows sweeps the named rows, or all rows if all accounts are in memory.
func sweepRows(ctx context.Context, s *Service, now time.Time, names []string) error {
	old := func(ended time.Time) bool { return !ended.IsZero() && now.Sub(ended) > endedVisible }
	for more := true; more; {
		err := commitRows(ctx, s, "network.Sweep", names, func(tx *Tx) error {
			st := tx.state()
			tx.now = now
			for id, row := range st.nats.rows {
				if old(row.v.Ended) && len(tx.rows) < sweepBatch {
					drop(tx, st.nats, id)
					tags.Delete(tx.b, row.v.Account, id)
				}
			}
			for id, row := range st.peerings.rows {
				switch state := st.stateAt(row.v, now); {
				case len(tx.rows) >= sweepBatch:
				case old(row.v.Ended):
					tx.dropPeering(row.v)
				case state != row.v.State:
					tx.setPeeringState(*read(tx, st.peerings, id), state)
				}
			}
			more = len(tx.rows) >= sweepBatch
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// RunSweeper calls Sweep every minute until ctx is done. One node of a cluster does this for all.
func (s *Service) RunSweeper(ctx context.Context, metrics *controller.Metrics) {
	kv.Coordinate(ctx, s.store, controller.New(controller.Config[controller.Singleton]{
		Name: "network-records", Logger: s.log, Metrics: metrics,
		Sources:   []controller.Source[controller.Singleton]{controller.Every(time.Minute)},
		Reconcile: controller.TimedJob(s.store, s.Sweep),
	}).Run)
}
