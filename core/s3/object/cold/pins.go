package cold

import (
	"context"
	"errors"
	"math"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A backup has the records of cold bodies, but not their bytes. So a deleted body stays while a backup from its
// lifetime may exist. Lifetimes are counted in epochs, which advance before and after each snapshot. No clock decides.

// pin says that a place has backups from some epochs.
type pin struct{ First, Last int64 }

const (
	maxPins = 100
	// otherPlaces has the pins of the places beyond maxPins.
	otherPlaces = "other places"
)

func (s *settings) pinned(born, died int64) bool {
	for _, p := range s.Pins {
		if born <= p.Last && p.First <= died {
			return true
		}
	}
	return false
}

// pin sets the last epoch of a place, and returns the previous one.
func (s *settings) pin(place string, first, last int64) (previous int64) {
	if _, ok := s.Pins[place]; place == "" || !ok && len(s.Pins) >= maxPins {
		place = otherPlaces
	}
	if old, ok := s.Pins[place]; ok {
		first, previous = min(first, old.First), old.Last
	}
	s.Pins[place] = pin{first, last}
	return previous
}

// Pin keeps the bodies that exist while snapshot runs, for a backup to a place. It returns the epoch of that backup.
func (s *Service) Pin(ctx context.Context, place string, snapshot func() error) (epoch int64, _ error) {
	err := update(ctx, s.cfg.Store, func(all *settings) error {
		if len(all.Stores) > 0 {
			all.Epoch++
		}
		epoch = all.Epoch
		all.pin(place, epoch, math.MaxInt64)
		return nil
	})
	if err != nil {
		return 0, err
	}
	err = snapshot()
	return epoch, errors.Join(err, update(ctx, s.cfg.Store, func(all *settings) error {
		// The pin is missing if the first cold store was added meanwhile.
		if last := all.pin(place, epoch, all.Epoch); last != math.MaxInt64 && last > 0 && len(all.Stores) > 0 {
			// The other snapshot has ended the pin, so newer bodies may be gone.
			return errs.New(errs.Conflict, "", "another backup to the same place has begun at the same time; try again")
		}
		all.Epoch++
		return nil
	}))
}

// Advance notes that a place has no backups from before an epoch any more.
func (s *Service) Advance(ctx context.Context, place string, oldest int64) error {
	return update(ctx, s.cfg.Store, func(all *settings) error {
		if p, ok := all.Pins[place]; ok {
			all.Pins[place] = pin{max(p.First, oldest), p.Last}
		}
		return nil
	})
}

// Unpin gives up the deleted bodies that only the backups in a place need.
func (s *Service) Unpin(ctx context.Context, place string) error {
	return update(ctx, s.cfg.Store, func(all *settings) error {
		if _, ok := all.Pins[place]; !ok {
			return errs.New(errs.NotFound, "", "no bodies are kept for backups in %q", errs.Clip(place))
		}
		delete(all.Pins, place)
		return nil
	})
}

// Suspend makes the server of a restored store only read its cold stores, which the original may still use.
func Suspend(ctx context.Context, restored kv.Store) error {
	return update(ctx, restored, func(all *settings) error {
		all.Suspended = len(all.Stores) > 0
		return nil
	})
}

// Suspended reports whether the server waits for Adopt.
func (s *Service) Suspended(ctx context.Context) (bool, error) {
	all, err := s.settings(ctx)
	return err == nil && all.Suspended, err
}

// Adopt undoes Suspend.
func (s *Service) Adopt(ctx context.Context) error {
	return update(ctx, s.cfg.Store, func(all *settings) error {
		all.Suspended = false
		return nil
	})
}
