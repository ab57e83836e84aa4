package placement

import (
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/schedule"
)

// PlaceSlot adds a free slot to a capacity reservation.
func PlaceSlot(tx *records.Tx, res *records.CapacityReservation) error {
	why := "the type has no architecture"
	for _, architecture := range res.Architectures {
		r := schedule.Request{Zone: res.Zone, Architecture: architecture, VCPUs: res.VCPUs, MemoryMiB: res.MemoryMiB}
		if err := loadCandidates(tx, &r); err != nil {
			return err
		}
		n, err := schedule.Pick(tx.Hosts, r)
		if err == nil {
			tx.AddSlot(res, &tx.Hosts[n])
			return nil
		}
		why = err.Error()
	}
	return records.NoCapacityError(&records.Instance{ID: res.ID, Type: res.Type, Zone: res.Zone}, why)
}

// useReservation looks for a matching capacity reservation with a free slot on a host that fits r. If there is one, it
// releases the slot's capacity for the instance, and sets the zone of i and r to the reservation's.
func useReservation(tx *records.Tx, i *records.Instance, r *schedule.Request) error {
	all, err := tx.Reservations()
	if err != nil || i.ReservedBy != "" {
		return err
	}
	for _, res := range all {
		if !res.Matches(i) {
			continue
		}
		n, err := findSlot(tx, res, *r, i.Host)
		if err != nil {
			return err
		}
		if n >= 0 {
			i.ReservedBy, i.Zone, r.Zone = res.ID, res.Zone, res.Zone
			return tx.RemoveSlot(res, n)
		}
	}
	if err := CheckTarget(tx, i); err != nil {
		return err
	}
	if i.Capacity.Target != "" || i.Capacity.Preference == "capacity-reservations-only" {
		return errs.New(errs.Conflict, records.NoReservedCapacity,
			"The requested reservation does not have sufficient compatible and available capacity for this request.")
	}
	return nil
}

// findSlot returns the position of a free slot that can be used for r, or -1. It prefers a slot on the host own.
func findSlot(tx *records.Tx, res *records.CapacityReservation, r schedule.Request, own string) (int, error) {
	r.Zone, r.VCPUs, r.MemoryMiB = res.Zone, 0, 0 // the slot already holds the vCPUs and memory
	first := max(slices.Index(res.Free, own), 0)
	for k := range res.Free {
		n := (first + k) % len(res.Free)
		h, err := tx.Host(res.Free[n])
		if err != nil {
			return -1, err
		}
		if h == nil {
			continue
		}
		if _, unfit := schedule.Pick([]schedule.Host{*h}, r); unfit == nil {
			return n, nil
		}
	}
	return -1, nil
}

// CheckTarget returns an error if an instance names a capacity reservation that it can never use.
func CheckTarget(tx *records.Tx, i *records.Instance) error {
	if i.Capacity.Target == "" {
		return nil
	}
	res, err := tx.Reservation(i.Capacity.Target)
	if err == nil && !res.Matches(i) {
		return records.InvalidValuef("The instance does not match the Capacity Reservation %s, which is %s and is for "+
			"On-Demand Instances of the type %s in %s.", res.ID, res.State, res.Type, res.Zone)
	}
	return err
}
