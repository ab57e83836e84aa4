package launchtemplate

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/keys"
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

	revision kv.Index
}

// pruneAtOnce is how many fleets one call of PruneFleets examines.
const pruneAtOnce = 8

func fleetRow(account, id string) []byte { return []byte("launch.f" + account + id) }

func findFleet(v kv.View, account, id string) (f Fleet, err error) {
	if f.revision, err = read(v, fleetRow(account, id), &f); errors.Is(err, kv.ErrNotFound) {
		err = ids.NotFound(ids.Fleet, id)
	}
	return f, err
}

// PutFleet stores a fleet. If the fleet exists already, because its request is repeated, it keeps its time, state and
// tags.
func (s *Service) PutFleet(ctx context.Context, account string, f Fleet) error {
	row := fleetRow(account, f.ID)
	return controlstore.UpdateView(ctx, s.store, "launchtemplate.fleet", func(v kv.View, b *kv.Batch) error {
		var old Fleet
		switch revision, err := read(v, row, &old); {
		case errors.Is(err, kv.ErrNotFound):
			b.IfAbsent(row)
			tags.Put(b, account, f.ID, f.Tags)
		case err != nil:
			return err
		default:
			b.IfRevision(row, revision)
			f.Created, f.Deleted = old.Created, old.Deleted
		}
		b.Put(row, encode(f))
		return nil
	})
}

// Fleet returns a fleet with its tags.
func (s *Service) Fleet(ctx context.Context, account, id string) (f Fleet, err error) {
	err = s.view(ctx, func(v kv.View) (err error) {
		if f, err = findFleet(v, account, id); err == nil {
			f.Tags, err = tags.Of(v, account, id)
		}
		return err
	})
	return f, err
}

// DeleteFleet marks a fleet as deleted.
func (s *Service) DeleteFleet(ctx context.Context, account, id string) error {
	return controlstore.UpdateView(ctx, s.store, "launchtemplate.fleet", func(v kv.View, b *kv.Batch) error {
		f, err := findFleet(v, account, id)
		f.Deleted = true
		b.IfRevision(fleetRow(account, id), f.revision)
		b.Put(fleetRow(account, id), encode(f))
		return err
	})
}

// PruneFleets examines a few fleets, starting at the id from, and removes those for which over returns true. Ids are
// random, so one call for each new fleet keeps the share of expired fleets small.
func (s *Service) PruneFleets(ctx context.Context, account, from string, over func(*Fleet) (bool, error)) error {
	return controlstore.UpdateView(ctx, s.store, "launchtemplate.fleet", func(v kv.View, b *kv.Batch) (err error) {
		it := v.Scan(kv.ScanOptions{Lower: fleetRow(account, from), Upper: keys.PrefixEnd(fleetRow(account, ""))})
		defer func() { err = errors.Join(err, it.Close()) }()
		for n, ok := 0, it.First(); ok && n < pruneAtOnce; n, ok = n+1, it.Next() {
			var f Fleet
			if err := decode(it.Value(), &f); err != nil {
				return err
			}
			if remove, err := over(&f); err != nil {
				return err
			} else if remove {
				b.Delete(fleetRow(account, f.ID))
				tags.Delete(b, account, f.ID)
			}
		}
		return nil
	})
}
