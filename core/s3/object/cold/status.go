package cold

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Status describes the remote tiers.
type Status struct {
	Stores    []StoreStatus `json:"stores"`
	Busy      bool          `json:"busy"`      // some versions are waiting for a move or a lock update
	Suspended bool          `json:"suspended"` // the tiers are read-only in an unconfirmed copy
	Backups   []string      `json:"backups"`   // backup destinations for which deleted tiered data is retained
}

// StoreStatus describes a remote tier. The counts include data that is being uploaded or is pending deletion.
type StoreStatus struct {
	Target  string   `json:"target"`
	Prefix  string   `json:"prefix"`
	Classes []string `json:"classes"`
	Locks   bool     `json:"locks"`
	Bodies  int64    `json:"bodies"`
	Bytes   int64    `json:"bytes"`
}

// Status describes the remote tiers.
func (s *Service) Status(ctx context.Context) (Status, error) {
	all, err := s.settings(ctx)
	if err != nil {
		return Status{}, err
	}
	status := Status{Stores: []StoreStatus{}, Backups: slices.Sorted(maps.Keys(all.Pins))}
	status.Suspended = incarnation.Paused(s.cfg.Store) != nil
	if len(all.Stores) == 0 {
		return status, nil
	}
	err = s.bucketsWithWork(ctx, kv.IndexShards(s.cfg.Store), func(rows.BucketID) { status.Busy = true })
	if err != nil {
		return status, err
	}
	for _, st := range all.Stores {
		one := StoreStatus{Target: st.Target, Prefix: st.Prefix, Classes: st.Classes, Locks: st.Locks}
		if one.Bodies, err = s.sum(ctx, rowKey(tagBodies, []byte(st.Target))); err != nil {
			return status, err
		}
		if one.Bytes, err = s.sum(ctx, rowKey(tagBytes, []byte(st.Target))); err != nil {
			return status, err
		}
		status.Stores = append(status.Stores, one)
	}
	return status, nil
}

// sum adds up a counter across all shards.
func (s *Service) sum(ctx context.Context, counter []byte) (total int64, _ error) {
	// Occupied narrows the shards to those with rows in the range.
	shards, err := kv.Occupied(ctx, s.cfg.Store, kv.IndexShards(s.cfg.Store), span(counter))
	for _, shard := range shards {
		v, err := s.cfg.Store.Get(ctx, shard, counter)
		if errors.Is(err, kv.ErrNotFound) {
			continue
		} else if err != nil {
			return 0, err
		}
		n, err := kv.DecodeCounter(v.Data)
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, err
}
