package launchtemplate

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Fleet is what an instant fleet has launched.
type Fleet struct {
	ID          string
	Created     time.Time
	Deleted     bool
	Instances   []string
	Description json.RawMessage // of its request and its result
	Tags        tags.Set        `json:"-"`
}

// pruneAtOnce is how many fleets one call of PruneFleets examines.
const pruneAtOnce = 8

func findFleet(v kv.View, account, id string) (Fleet, error) {
	f, err := fleets.Get(v, account, id)
	if f == nil {
		return Fleet{}, cmp.Or[error](err, ids.NotFound(ids.Fleet, id))
	}
	return *f, err
}

// PutFleet stores a fleet. If the fleet exists already, because its request is repeated, it keeps its time, state and
// tags.
func (s *Service) PutFleet(ctx context.Context, account string, f Fleet) error {
	return s.store.Update(ctx, account, func(tx table.Tx) error {
		old, err := fleets.Get(tx.View, account, f.ID)
		if err != nil {
			return err
		}
		if old != nil {
			f.Created, f.Deleted = old.Created, old.Deleted
		}
		return fleets.Put(tx, f.ID, &f)
	})
}

// Fleet returns a fleet with its tags.
func (s *Service) Fleet(ctx context.Context, account, id string) (f Fleet, err error) {
	err = s.store.View(ctx, func(v kv.View) (err error) {
		f, err = findFleet(v, account, id)
		return err
	})
	return f, err
}

// DeleteFleet marks a fleet as deleted.
func (s *Service) DeleteFleet(ctx context.Context, account, id string) error {
	return s.store.Update(ctx, account, func(tx table.Tx) error {
		f, err := findFleet(tx.View, account, id)
		if err != nil {
			return err
		}
		f.Deleted = true
		return fleets.Put(tx, id, &f)
	})
}

// PruneFleets examines a few fleets, starting at the id from, and removes those for which over returns true. Ids are
// random, so one call for each new fleet keeps the share of expired fleets small.
func (s *Service) PruneFleets(ctx context.Context, account, from string, over func(*Fleet) (bool, error)) error {
	return s.store.Update(ctx, account, func(tx table.Tx) error {
		examined := 0
		for row, err := range fleets.List(tx.View, account, table.Range{From: from}) {
			if examined++; err != nil || examined > pruneAtOnce {
				return err
			}
			remove, err := over(row.Record)
			if remove && err == nil {
				err = fleets.Delete(tx, row.Name)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
