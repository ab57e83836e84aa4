package fleet

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Instant records what an instant fleet has launched. Such a fleet launches once, so no controller reads the record.
type Instant struct {
	ID          string
	Created     time.Time
	Deleted     bool
	Instances   []string
	Description json.RawMessage // the original request and its result
	Tags        tags.Set        `json:"-"`
}

// pruneAtOnce is how many fleets one call of pruneInstant examines.
const pruneAtOnce = 8

// instantRetention is the minimum time for which an instant fleet is kept. After that, it is kept while any of its
// instances is still listed.
const instantRetention = time.Hour

// The prefix differs from the package's others, but existing data directories use it.
var instantFleets = table.Table[Instant]{
	Prefix: "launch.f", EC2Tags: func(f *Instant) *tags.Set { return &f.Tags },
	NoAuthority: true,
}

// RunInstant removes some of the account's expired instant fleets, and launches the instances of a new one. The caller
// then stores the fleet with [Service.PutInstant].
func (s *Service) RunInstant(ctx context.Context, r launch.FleetRequest) (*launch.Fleet, error) {
	account := r.Caller.AccountID
	choices, err := s.cfg.Launch.Choices(ctx, r.Caller.Principal, r.Plan)
	if err != nil {
		return nil, err
	}
	err = s.pruneInstant(ctx, account, r.FleetID(), func(f *Instant) (bool, error) {
		expired := r.Time.Sub(f.Created) > instantRetention
		err := s.cfg.Compute.EachOf(ctx, account, f.Instances, func(*records.Instance, tags.Set) bool {
			expired = false
			return false
		})
		return expired, err
	})
	if err != nil && !controlstore.IsDryRun(err) {
		return nil, err
	}
	return s.cfg.Launch.RunFleet(ctx, r, choices)
}

func findInstant(v kv.View, account, id string) (Instant, error) {
	f, err := instantFleets.Get(v, account, id)
	if f == nil {
		return Instant{}, cmp.Or[error](err, ids.NotFound(ids.Fleet, id))
	}
	return *f, err
}

// PutInstant stores an instant fleet. If the request is a retry, the existing fleet keeps its time, state and tags.
func (s *Service) PutInstant(ctx context.Context, account string, f Instant) error {
	return s.cfg.Tables.Update(ctx, account, func(tx table.Tx) error {
		old, err := instantFleets.Get(tx.View, account, f.ID)
		if err != nil {
			return err
		}
		if old != nil {
			f.Created, f.Deleted = old.Created, old.Deleted
		}
		return instantFleets.Put(tx, f.ID, &f)
	})
}

// GetInstant returns an instant fleet with its tags.
func (s *Service) GetInstant(ctx context.Context, account, id string) (f Instant, err error) {
	err = s.cfg.Tables.View(ctx, func(v kv.View) (err error) {
		f, err = findInstant(v, account, id)
		return err
	})
	return f, err
}

// DeleteInstant marks an instant fleet as deleted.
func (s *Service) DeleteInstant(ctx context.Context, account, id string) error {
	return s.cfg.Tables.Update(ctx, account, func(tx table.Tx) error {
		f, err := findInstant(tx.View, account, id)
		if err != nil {
			return err
		}
		f.Deleted = true
		return instantFleets.Put(tx, id, &f)
	})
}

// pruneInstant examines a few fleets, starting at the id from, and removes those that have expired. Ids are
// random, so one call for each new fleet keeps the share of expired fleets small.
func (s *Service) pruneInstant(
	ctx context.Context, account, from string, expired func(*Instant) (bool, error),
) error {
	return s.cfg.Tables.Update(ctx, account, func(tx table.Tx) error {
		examined := 0
		for row, err := range instantFleets.List(tx.View, account, table.Range{From: from}) {
			if examined++; err != nil || examined > pruneAtOnce {
				return err
			}
			remove, err := expired(row.Record)
			if remove && err == nil {
				err = instantFleets.Delete(tx, row.Name)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
