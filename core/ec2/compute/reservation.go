package compute

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// maxSlots is the maximum size of a capacity reservation; a slot is the capacity for one instance. When a
	// reservation ends, all its instances must be updated in one commit.
	maxSlots = 100
	// settleInterval is the time between two calls of SettleReservations.
	settleInterval = 15 * time.Second
)

// ReservationChange holds settings of a capacity reservation. A nil field changes nothing.
type ReservationChange struct {
	Count    *int
	Targeted *bool
	End      *time.Time // the zero time means never
}

// CreateReservation reserves capacity, all or nothing. Of spec, it uses Type, Zone and EBSOptimized.
func (s *Service) CreateReservation(
	ctx context.Context, account string, spec records.CapacityReservation, c ReservationChange, tagged tags.Set,
	token idempotency.Token,
) (r *records.CapacityReservation, err error) {
	t, ok := s.cfg.Types(spec.Type)
	if !ok {
		return nil, records.InvalidValuef("Invalid value '%s' for InstanceType.", errs.Clip(spec.Type))
	}
	if s.store.Network().ZoneID(spec.Zone) == "" {
		return nil, records.InvalidValuef("Invalid availability zone: [%s]", errs.Clip(spec.Zone))
	}
	if err := s.store.CheckHypervisor(); err != nil {
		return nil, err
	}
	err = s.store.UpdateTx(ctx, "compute.CreateReservation", account, func(tx *records.Tx) error {
		made, repeated, err := token.Lookup(tx.View)
		if repeated && err == nil {
			r, err = tx.Reservation(made[0])
		}
		if repeated || err != nil {
			return err
		}
		r = &records.CapacityReservation{
			ID: ids.New(ids.CapacityReservation), Type: t.Name, Zone: spec.Zone, EBSOptimized: spec.EBSOptimized,
			Architectures: t.Architectures, VCPUs: int64(t.VCPUs), MemoryMiB: int64(t.MemoryMiB),
			State: records.ReservationActive, Created: tx.Now,
		}
		tags.Put(tx.Batch, account, r.ID, tagged)
		token.Record(tx.Batch, r.ID)
		return c.apply(tx, r)
	})
	return r, err
}

// ModifyReservation changes an active capacity reservation.
func (s *Service) ModifyReservation(ctx context.Context, account, id string, c ReservationChange) error {
	return s.changeReservation(ctx, account, id, c.apply)
}

// CancelReservation releases the free slots of a capacity reservation. Its instances keep running.
func (s *Service) CancelReservation(ctx context.Context, account, id string) error {
	return s.changeReservation(ctx, account, id, func(tx *records.Tx, r *records.CapacityReservation) error {
		return endReservation(tx, r, "cancelled")
	})
}

func (s *Service) changeReservation(
	ctx context.Context, account, id string, change func(*records.Tx, *records.CapacityReservation) error,
) error {
	return s.store.UpdateTx(ctx, "compute.ChangeReservation", account, func(tx *records.Tx) error {
		r, err := tx.Reservation(id)
		if err != nil {
			return err
		}
		return change(tx, r)
	})
}

func (c ReservationChange) apply(tx *records.Tx, r *records.CapacityReservation) error {
	// r.Free lists the host of each unused slot.
	used, count := r.Count-len(r.Free), *cmp.Or(c.Count, &r.Count)
	switch {
	case r.State != records.ReservationActive:
		return errs.New(errs.Conflict, "IncorrectState", "The Capacity Reservation %s is %s.", r.ID, r.State)
	case count < max(used, 1) || count > maxSlots:
		return records.InvalidValuef("The instance count must be between %d and %d.", max(used, 1), maxSlots)
	case c.End != nil && !c.End.IsZero() && !c.End.After(tx.Now):
		return records.InvalidValuef("The end date must be in the future.")
	case c.Targeted != nil && *c.Targeted != r.Targeted && used > 0:
		return records.InvalidValuef("The match criteria cannot change while instances use the reservation.")
	}
	r.Count, r.Targeted, r.End = count, *cmp.Or(c.Targeted, &r.Targeted), *cmp.Or(c.End, &r.End)
	// Matching instances that are already active take slots first. Only the rest needs new capacity.
	joined, err := setReservedBy(tx, r.ID, count-used, func(i *records.Instance) bool {
		return i.Active() && i.ReservedBy == "" && r.Matches(i)
	})
	if err != nil {
		return err
	}
	return setFreeSlots(tx, r, count-used-joined)
}

func endReservation(tx *records.Tx, r *records.CapacityReservation, state string) error {
	if r.State != records.ReservationActive {
		return nil
	}
	r.State, r.Ended = state, tx.Now
	uses := func(i *records.Instance) bool { return i.ReservedBy == r.ID }
	// An empty ID removes the instances from the reservation.
	if _, err := setReservedBy(tx, "", r.Count, uses); err != nil {
		return err
	}
	return setFreeSlots(tx, r, 0)
}

// setReservedBy assigns up to limit matching instances to the capacity reservation id, and returns how many it changed.
func setReservedBy(tx *records.Tx, id string, limit int, match func(*records.Instance) bool) (n int, err error) {
	err = records.Scan(tx.View, records.InstancePrefix+tx.Account, func(_ []byte, i *records.Instance) error {
		if n == limit || !match(i) {
			return nil
		}
		n++
		return tx.UpdateInstance(i.ID, func(i *records.Instance) error {
			i.ReservedBy = id
			return nil
		})
	})
	return n, err
}

// setFreeSlots adds or removes slots, and writes the reservation.
func setFreeSlots(tx *records.Tx, r *records.CapacityReservation, want int) error {
	for len(r.Free) < want {
		if err := placement.PlaceSlot(tx, r); err != nil {
			return err
		}
	}
	for len(r.Free) > want {
		if err := tx.RemoveSlot(r, 0); err != nil {
			return err
		}
	}
	return tx.PutReservation(r)
}

// Reservations returns the capacity reservations of an account, without the free slots on hosts that do not accept
// instances.
func (s *Service) Reservations(ctx context.Context, account string) (all []*records.CapacityReservation, err error) {
	err = s.store.View(ctx, func(v kv.View) (err error) {
		all, err = s.store.Begin(v, new(kv.Batch), account).Reservations()
		for _, r := range all {
			r.Free = slices.DeleteFunc(r.Free, func(host string) bool {
				open, failure := records.HostIsOpen(v, host)
				err = cmp.Or(err, failure)
				return !open
			})
		}
		return err
	})
	return all, controlstore.Failed("compute.Reservations", err)
}

func (s *Service) cancelReservations(ctx context.Context, account string) error {
	all, err := s.Reservations(ctx, account)
	for _, r := range all {
		if r.State == records.ReservationActive {
			err = errors.Join(err, s.CancelReservation(ctx, account, r.ID))
		}
	}
	return err
}

// ModifyCapacityChoice sets which capacity reservations a stopped instance may use.
func (s *Service) ModifyCapacityChoice(ctx context.Context, account, id string, c records.CapacityChoice) error {
	return s.store.UpdateTx(ctx, "compute.ModifyCapacityChoice", account, func(tx *records.Tx) error {
		return tx.UpdateInstance(id, func(i *records.Instance) error {
			if i.State != records.Stopped {
				return errs.New(errs.Conflict, records.IncorrectState,
					"The instance '%s' is not in the 'stopped' state.", id).On(id)
			}
			i.Capacity = c
			return placement.CheckTarget(tx, i)
		})
	})
}

// SettleReservations expires and removes the capacity reservations that are due, and moves free slots away from hosts
// that do not accept instances. It fails as long as no other host can take a slot.
func (s *Service) SettleReservations(ctx context.Context) error {
	var accounts map[string]string
	failures := s.store.View(ctx, func(v kv.View) (err error) {
		accounts, err = s.store.UnsettledReservations(v)
		return err
	})
	for id, account := range accounts {
		var unmoved error // does not keep the other slots from moving
		err := s.changeReservation(ctx, account, id, func(tx *records.Tx, r *records.CapacityReservation) error {
			switch {
			// Due is when an active reservation expires, or an ended one is deleted. Zero means never.
			case r.Due().IsZero() || !tx.Clock.Passed(r.Due()):
				if unmoved = moveSlots(tx, r); errs.ReasonOf(unmoved) == records.NoCapacity {
					return nil
				}
				return unmoved
			case r.State == records.ReservationActive:
				return endReservation(tx, r, "expired")
			}
			return tx.DeleteReservation(id)
		})
		failures = cmp.Or(failures, err, unmoved)
	}
	return failures
}

func moveSlots(tx *records.Tx, r *records.CapacityReservation) error {
	for n := len(r.Free) - 1; n >= 0; n-- {
		if open, err := records.HostIsOpen(tx.View, r.Free[n]); err != nil {
			return err
		} else if open {
			continue
		}
		if err := placement.PlaceSlot(tx, r); err != nil {
			return err
		}
		if err := tx.RemoveSlot(r, n); err != nil {
			return err
		}
	}
	return nil
}
