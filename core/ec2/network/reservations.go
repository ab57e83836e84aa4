package network

import (
	"context"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// reservations holds one subnet's CIDR reservations. They do not overlap.
type reservations []*Reservation

func (st *state) reservationsOf(subnet string) reservations {
	return pick(st.reservations, st.reservedIn.ids(subnet))
}

func (all reservations) contain(a netip.Addr) bool {
	return slices.ContainsFunc(all, func(r *Reservation) bool { return r.CIDR.Contains(a) })
}

// lookupIn returns a constant-time equivalent of contain for an IPv4 block, because a search for a free address may
// test the whole block.
func (all reservations) lookupIn(block netip.Prefix) func(netip.Addr) bool {
	if len(all) == 0 {
		return all.contain
	}
	reserved := make([]bool, 1<<(32-block.Bits()))
	for _, r := range all {
		if covers(block, r.CIDR) {
			copy(reserved[offset(block, r.CIDR.Addr()):], slices.Repeat([]bool{true}, 1<<(32-r.CIDR.Bits())))
		}
	}
	return func(a netip.Addr) bool { return reserved[offset(block, a)] }
}

func (all reservations) overlap(p netip.Prefix) bool {
	return slices.ContainsFunc(all, func(r *Reservation) bool { return r.CIDR.Overlaps(p) })
}

func (all reservations) cover(p netip.Prefix) bool {
	return slices.ContainsFunc(all, func(r *Reservation) bool { return covers(r.CIDR, p) })
}

// pickPrefix returns a free prefix of a subnet's block: from a reservation for prefixes, or else from outside all
// reservations. It returns the zero value if there is none.
func (all reservations) pickPrefix(block netip.Prefix, bits int, free func(netip.Prefix) bool) netip.Prefix {
	for _, r := range all {
		if !r.Explicit && block.Overlaps(r.CIDR) {
			if p, ok := pickBlock(r.CIDR, bits, free); ok {
				return p
			}
		}
	}
	p, _ := pickBlock(block, bits, func(p netip.Prefix) bool { return !all.overlap(p) && free(p) })
	return p
}

// CreateReservation stores r with a new ID. Addresses of the range that are assigned already stay assigned.
func (s *Service) CreateReservation(
	ctx context.Context, account string, r Reservation, tagged tags.Set,
) (*Reservation, error) {
	r.ID, r.Account = ids.New(ids.CIDRReservation), account
	return &r, s.change(ctx, "network.CreateReservation", account, func(tx *Tx) error {
		st := tx.state()
		sub, err := getOwned(tx, st.subnets, r.Subnet, read)
		if err != nil {
			return err
		}
		switch others := st.reservationsOf(sub.ID); {
		case len(r.Description) > maxDescription:
			return invalid("The description is longer than %d characters.", maxDescription)
		case !covers(sub.CIDR, r.CIDR) && !covers(sub.ipv6Block(), r.CIDR):
			return invalid("The CIDR '%s' does not fall within the subnet's address range", r.CIDR)
		case others.overlap(r.CIDR):
			return invalid("The CIDR '%s' conflicts with another reservation", r.CIDR)
		case len(others) >= s.limit.ReservationsPerSubnet:
			return exceeded("SubnetCidrReservationLimitExceeded",
				"The maximum number of subnet CIDR reservations has been reached.")
		}
		// Rewriting the subnet makes concurrent reservations conflict.
		touch(tx, st.subnets, sub.ID)
		create(tx, st.reservations, r.ID, &r)
		tx.tag(r.ID, tagged)
		return nil
	})
}

// DeleteReservation deletes a CIDR reservation and returns it.
func (s *Service) DeleteReservation(ctx context.Context, account, id string) (r *Reservation, err error) {
	err = s.change(ctx, "network.DeleteReservation", account, func(tx *Tx) (err error) {
		r, err = getOwned(tx, tx.state().reservations, id, read)
		// These writes are discarded if err is set.
		drop(tx, tx.state().reservations, id)
		tx.untag(id)
		return err
	})
	return r, err
}
