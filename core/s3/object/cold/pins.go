package cold

import (
	"context"
	"errors"
	"math"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A backup refers to tiered data but need not contain it. So deleted data is kept while a backup taken during its
// lifetime may exist. Lifetimes are measured in epochs, a counter that advances before and after each snapshot, so
// clock skew cannot release data early.

// pin is the range of epochs for which a backup destination has backups.
type pin struct{ First, Last int64 }

const (
	maxPins = 100
	// otherDestinations is the pin shared by all backup destinations beyond maxPins.
	otherDestinations = "other places"
)

// pinned reports whether a backup may refer to tiered data that existed from epoch born to epoch died.
func (s *settings) pinned(born, died int64) bool {
	for _, p := range s.Pins {
		if born <= p.Last && p.First <= died {
			return true
		}
	}
	return false
}

// pin sets the last epoch of a backup destination, and returns the previous one.
func (s *settings) pin(place string, first, last int64) (previous int64) {
	if _, ok := s.Pins[place]; place == "" || !ok && len(s.Pins) >= maxPins {
		place = otherDestinations
	}
	if old, ok := s.Pins[place]; ok {
		first, previous = min(first, old.First), old.Last
	}
	s.Pins[place] = pin{first, last}
	return previous
}

// Pin retains the tiered data that exists while snapshot runs, for a backup to the destination named by place. It
// returns the backup's epoch.
func (s *Service) Pin(ctx context.Context, place string, snapshot func() error) (epoch int64, _ error) {
	err := update(ctx, s.cfg.Store, func(all *settings) error {
		if len(all.Stores) > 0 {
			all.Epoch++
		}
		epoch = all.Epoch
		// Leave the range open-ended while the snapshot is taken.
		all.pin(place, epoch, math.MaxInt64)
		return nil
	})
	if err != nil {
		return 0, err
	}
	err = snapshot()
	return epoch, errors.Join(err, update(ctx, s.cfg.Store, func(all *settings) error {
		// The pin is missing if the first remote tier was added meanwhile.
		if last := all.pin(place, epoch, all.Epoch); last != math.MaxInt64 && last > 0 && len(all.Stores) > 0 {
			// A concurrent backup has already closed the pin's epoch range, so newer tiered data may have been deleted.
			return errs.New(errs.Conflict, "",
				"another backup to the same destination started at the same time; try again")
		}
		all.Epoch++
		return nil
	}))
}

// Advance records that a backup destination no longer has backups from before the epoch oldest.
func (s *Service) Advance(ctx context.Context, place string, oldest int64) error {
	return update(ctx, s.cfg.Store, func(all *settings) error {
		if p, ok := all.Pins[place]; ok {
			all.Pins[place] = pin{max(p.First, oldest), p.Last}
		}
		return nil
	})
}

// Unpin releases the deleted data that is retained only for the backups at a destination.
func (s *Service) Unpin(ctx context.Context, place string) error {
	return update(ctx, s.cfg.Store, func(all *settings) error {
		if _, ok := all.Pins[place]; !ok {
			return errs.New(errs.NotFound, "", "no object data is retained for backups in %q", errs.Clip(place))
		}
		delete(all.Pins, place)
		return nil
	})
}

// ConvertSuspension makes a server whose tiers an older build has suspended after a restore an unconfirmed copy.
func ConvertSuspension(ctx context.Context, db kv.Store) error {
	if all, err := (&Service{cfg: Config{Store: db}}).settings(ctx); err != nil || !all.Suspended {
		return err
	}
	if err := incarnation.MarkRestored(ctx, db); err != nil {
		return err
	}
	return update(ctx, db, func(all *settings) error {
		all.Suspended = false
		return nil
	})
}
