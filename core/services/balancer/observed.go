package balancer

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ObservedRowPrefix is the prefix of the row keys with the results of health checks. A group has one such row, which
// one host of its load balancer writes when a result changes.
const ObservedRowPrefix = "elb.h"

// ObservedRow returns the key of the row with the results of a group's health checks.
func ObservedRow(account, group string) []byte { return observedTable.Key(account, rowName(group)) }

var observedTable = table.Table[[]Observation]{Prefix: ObservedRowPrefix, Hosts: true, NoAuthority: true}

// Observation is the result of the health checks of a target: Healthy or Unhealthy.
type Observation struct {
	Health
	Registered time.Time // registration time of the Target; the result does not hold for a later registration
}

// ReadObserved returns the results for the targets of a group. Targets whose first checks are under way have none.
func ReadObserved(v kv.View, account, group string) ([]Observation, error) {
	all, err := observedTable.Get(v, account, rowName(group))
	return opt.Value(all), err
}

// maxObservationBytes is about twice the stored size of one IP or instance target's result.
const maxObservationBytes = 512

// ValidObserved reports whether a row with results is readable, and no larger than a full group needs.
func ValidObserved(value []byte) bool {
	if len(value) > MaxTargets*maxObservationBytes {
		return false
	}
	all, err := observedTable.Decode(value)
	return err == nil && len(*all) <= MaxTargets
}

// Observe replaces the results for a group. It does nothing if the group no longer belongs to the load balancer.
func Observe(ctx context.Context, store kv.Store, b *Balancer, group string, all []Observation) error {
	return controlstore.UpdateView(ctx, store, "balancer.Observe", func(v kv.View, batch *kv.Batch) error {
		g, err := groupTable.Load(table.Tx{View: v, Batch: batch, Account: b.Account}, rowName(group))
		if g == nil || g.ID != group || g.Balancer != b.ID {
			return err
		}
		value, err := observedTable.Encode(&all)
		batch.Put(ObservedRow(b.Account, group), value)
		return err
	})
}
