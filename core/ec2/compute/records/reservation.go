package records

import (
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/schedule"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// CapacityReservation keeps capacity for instances of one type in one zone. A slot is the capacity for one instance. A
// free slot counts like a running instance against its host's capacity and its account's vCPU quota. An instance
// replaces a slot, and leaves a slot behind when it stops, each in one commit. So nobody else can take the capacity in
// between.
type CapacityReservation struct {
	ID, Type, Zone   string
	Architectures    []string
	VCPUs, MemoryMiB int64
	Count            int      // number of slots, used or free
	Free             []string // the host of each free slot
	Targeted         bool     // only for instances that name the reservation
	EBSOptimized     bool
	State            string // ReservationActive, cancelled or expired
	Created          time.Time
	End              time.Time `json:",omitzero"` // when the reservation is to expire
	Ended            time.Time `json:",omitzero"`

	changed bool
}

// ReservationActive is the state of a reservation that has not ended.
const ReservationActive = "active"

var reservations = table.Table[CapacityReservation]{
	Prefix: ReservationPrefix, NoAuthority: true,
	Quota: quota.Define(quota.Spec{Name: "capacity-reservations", Default: 100, Reason: ResourceLimit}),
}

// ReservationRow is the key of a capacity reservation.
func ReservationRow(account, id string) []byte { return reservations.Key(account, id) }

// IsZero reports whether the owner has chosen nothing.
func (c CapacityChoice) IsZero() bool { return c == CapacityChoice{} }

// Matches reports whether an instance, which may have no zone yet, can use the reservation.
func (r *CapacityReservation) Matches(i *Instance) bool {
	chosen := i.Capacity.Target == r.ID || i.Capacity.Target == "" && !r.Targeted && i.Capacity.Preference != "none"
	return chosen && r.State == ReservationActive && i.SpotRequest == "" && i.Type == r.Type &&
		(i.Zone == "" || i.Zone == r.Zone) && int64(i.VCPUs) == r.VCPUs && int64(i.MemoryMiB) == r.MemoryMiB
}

// Due returns when the reservation expires, or when its record is removed if it has ended. The zero time means never.
func (r *CapacityReservation) Due() time.Time {
	if r.State == ReservationActive {
		return r.End
	}
	return r.Ended.Add(time.Hour)
}

// Reservations returns the capacity reservations of the account, with the changes of the transaction.
func (tx *Tx) Reservations() ([]*CapacityReservation, error) {
	if tx.reservations != nil {
		return tx.reservations, nil
	}
	all := []*CapacityReservation{}
	for row, err := range reservations.List(tx.View, tx.Account, table.Range{}) {
		if err != nil {
			return nil, err
		}
		all = append(all, row.Record)
	}
	tx.reservations = all
	return all, nil
}

// Reservation returns one of [Tx.Reservations].
func (tx *Tx) Reservation(id string) (*CapacityReservation, error) {
	all, err := tx.Reservations()
	if err != nil {
		return nil, err
	}
	if n := slices.IndexFunc(all, func(r *CapacityReservation) bool { return r.ID == id }); n >= 0 {
		return all[n], nil
	}
	return nil, ids.NotFound(ids.CapacityReservation, id)
}

// PutReservation writes a reservation.
func (tx *Tx) PutReservation(r *CapacityReservation) error {
	r.changed = false
	return reservations.Put(tx.Tables(), r.ID, r)
}

// DeleteReservation deletes a reservation that has ended.
func (tx *Tx) DeleteReservation(id string) error {
	tags.Delete(tx.Batch, tx.Account, id)
	return reservations.Delete(tx.Tables(), id)
}

// writeReservations writes the reservations whose slots have changed.
func (tx *Tx) writeReservations() (err error) {
	for _, r := range tx.reservations {
		if r.changed {
			err = errors.Join(err, tx.PutReservation(r))
		}
	}
	return err
}

// AddSlot adds a free slot to a reservation, on one of tx.Hosts.
func (tx *Tx) AddSlot(r *CapacityReservation, h *schedule.Host) {
	h.Take(schedule.Request{VCPUs: r.VCPUs, MemoryMiB: r.MemoryMiB})
	tx.limits[string(usedVCPUsRow(h.ID))], tx.limits[string(usedMemoryRow(h.ID))] = h.VCPUs, h.MemoryMiB
	tx.limits[string(vcpusRow(tx.Account))] = tx.limit(quota.VCPUs)
	r.Free = append(r.Free, h.ID)
	tx.countSlots(r, h.ID, 1)
}

// RemoveSlot releases the capacity of r.Free[n], also for later choices of this transaction.
func (tx *Tx) RemoveSlot(r *CapacityReservation, n int) error {
	h, err := tx.Host(r.Free[n])
	if h != nil {
		h.Take(schedule.Request{VCPUs: -r.VCPUs, MemoryMiB: -r.MemoryMiB})
	}
	tx.countSlots(r, r.Free[n], -1)
	r.Free = slices.Delete(r.Free, n, n+1)
	return err
}

func (tx *Tx) countSlots(r *CapacityReservation, host string, n int64) {
	tx.deltas[string(usedVCPUsRow(host))] += n * r.VCPUs
	tx.deltas[string(usedMemoryRow(host))] += n * r.MemoryMiB
	tx.deltas[string(vcpusRow(tx.Account))] += n * r.VCPUs
	r.changed = true
}

// leaveReservation turns the capacity that an instance releases into a free slot.
func (tx *Tx) leaveReservation(before, after *Instance) error {
	r, err := tx.Reservation(after.ReservedBy)
	if err != nil {
		return err
	}
	host := before.reservedHosts()[0]
	after.ReservedBy, r.Free = "", append(r.Free, host)
	tx.countSlots(r, host, 1)
	return nil
}

// HostIsOpen reports whether instances can be launched on a host.
func HostIsOpen(r Reader, id string) (bool, error) {
	var h Host
	_, err := Get(r, HostRow(id), &h)
	return h.State == HostUp && !h.Removed && !h.Cordoned, IgnoreNotFound(err)
}

func indexReservation(rest string, value []byte) ([]controlstore.Entry, error) {
	r, err := reservations.Decode(value)
	if err != nil {
		return nil, err
	}
	all := entry(rest, slotsOn, r.Free...)
	// Also list each host under the bare term, so that UnsettledReservations can enumerate the hosts with free slots.
	for _, host := range termsOf("", r.Free) {
		all = append(all, controlstore.Entry{ID: host, Terms: []string{slotsOn}})
	}
	if !r.Due().IsZero() {
		all = append(all, dueAt(r.Due(), ReservationPrefix, rest)...)
	}
	return all, nil
}

// UnsettledReservations returns the reservations that need attention, as a map from ID to account. They are either due,
// or have a free slot on a host that does not accept instances.
func (s *Store) UnsettledReservations(v kv.View) (map[string]string, error) {
	found := map[string]string{}
	add := func(rest string) (bool, error) {
		found[rest[AccountIDLength:]] = rest[:AccountIDLength]
		return true, nil
	}
	err := s.EachDue(v, ReservationPrefix, time.Now(), func(row []byte) (bool, error) {
		return add(string(row[len(ReservationPrefix):]))
	})
	var closed []string
	err = errors.Join(err, s.index.Each(v, []string{slotsOn}, "", func(host string) (bool, error) {
		open, err := HostIsOpen(v, host)
		if !open {
			closed = append(closed, slotsOn+host)
		}
		return true, err
	}))
	if err != nil || closed == nil {
		return found, err
	}
	return found, s.index.Each(v, closed, "", add)
}
