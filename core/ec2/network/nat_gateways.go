package network

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The most addresses that a NAT gateway can have, as in AWS.
const (
	maxPublicNATAddresses  = 8
	maxPrivateNATAddresses = 32
)

// NATSpec holds the parameters of a new NAT gateway.
type NATSpec struct {
	Subnet     string
	Private    bool
	Allocation string     // the primary Elastic IP of a public gateway
	Address    netip.Addr // the primary private address; invalid means any free one
	Secondary  NATAddresses
	Tags       tags.Set
}

// NATAddresses requests secondary addresses. A public gateway takes Allocations, and optionally as many Private
// addresses. A private gateway takes Private or Count.
type NATAddresses struct {
	Allocations []string
	Private     []netip.Addr
	Count       int
}

// check validates the request for a gateway whose current address count is have. It returns how many private addresses
// must be chosen automatically.
func (x *NATAddresses) check(private bool, have int) (unnamed int, _ error) {
	unnamed, limit := len(x.Allocations)-len(x.Private), maxPublicNATAddresses
	switch {
	case private && len(x.Allocations) > 0:
		return 0, combination("A private NAT gateway cannot have Elastic IP addresses.")
	case private:
		unnamed, limit = x.Count, maxPrivateNATAddresses
	case x.Count != 0, len(x.Private) > 0 && unnamed != 0:
		return 0, combination("A public NAT gateway needs one Elastic IP address for each private address.")
	}
	if have+len(x.Private)+unnamed > limit {
		return 0, exceeded(LimitPrivateAddresses, "This NAT gateway can have at most %d addresses.", limit)
	}
	return unnamed, checkCount("privateIpAddressCount", x.Count, len(x.Private))
}

// State returns EC2's name for the state: pending, available, deleted or failed. A gateway is pending until a host has
// reported it to be in effect, and again while its zone has no host.
func (g *NATGateway) State() string {
	switch {
	case g.Failure != "":
		return "failed"
	case !g.Ended.IsZero():
		return "deleted"
	case g.Host == "" || g.ServedBy == "":
		return "pending"
	}
	return "available"
}

func (n *Interface) checkUnmanaged() error {
	if n.Requester == EndpointRequester {
		return fail(OperationDenied, "The network interface '%s' is managed by a VPC endpoint.", n.ID)
	}
	if n.Balancer != "" {
		return fail(OperationDenied, "The network interface '%s' is managed by a load balancer.", n.ID)
	}
	if n.NATGateway != "" {
		return fail(OperationDenied, "The network interface '%s' is managed by the NAT gateway %s.", n.ID, n.NATGateway)
	}
	return nil
}

func natTable(st *state) *table[NATGateway] { return st.nats }

// CreateNATGateway creates a NAT gateway with its interface. The gateway has no host yet: see
// [Service.PlaceNATGateway].
func (s *Service) CreateNATGateway(
	ctx context.Context, account string, spec NATSpec, tok idempotency.Token,
) (*NATGateway, error) {
	unnamed, err := spec.Secondary.check(spec.Private, 1)
	switch {
	case err != nil:
		return nil, err
	case spec.Private && spec.Allocation != "":
		return nil, combination("A private NAT gateway cannot have Elastic IP addresses.")
	case !spec.Private && spec.Allocation == "":
		return nil, errs.New(errs.Invalid, MissingParameter, "AllocationId is required for a public NAT gateway.")
	}
	id, err := s.createIdempotent(ctx, "network.CreateNATGateway", account, tok, func(tx *Tx) (string, error) {
		st := tx.state()
		sub, err := getOwned(tx, st.subnets, spec.Subnet, require)
		if err != nil {
			return "", err
		}
		have := countFunc(recordsOf(st.nats, account), func(g *NATGateway) bool {
			return g.Zone == sub.Zone && g.Ended.IsZero()
		})
		if err := tx.quota(account, quotaNATs+sub.Zone, have, s.limit.NATGatewaysPerZone, "NatGatewayLimitExceeded",
			"The maximum number of NAT gateways in this availability zone has been reached."); err != nil {
			return "", err
		}
		id := ids.New(ids.NATGateway)
		nic, err := tx.createInterfaceRows(sub, nil, InterfaceSpec{
			Private: spec.Address, Secondary: spec.Secondary.Private, SecondaryN: unnamed, NoSrcCheck: true,
			Description: "Interface for NAT Gateway " + id,
		})
		if err != nil {
			return "", err
		}
		// Records are encoded at commit, so later changes to nic are saved too.
		nic.NATGateway, nic.RequesterManaged = id, true
		create(tx, st.nats, id, &NATGateway{
			ID: id, Account: account, VPC: sub.VPC, Subnet: sub.ID, Zone: sub.Zone, Interface: nic.ID,
			Private: spec.Private, Created: tx.now,
		})
		tx.tag(id, spec.Tags)
		if spec.Private {
			return id, nil
		}
		return id, tx.mapLastAddresses(nic, append([]string{spec.Allocation}, spec.Secondary.Allocations...))
	})
	if err != nil {
		return nil, err
	}
	return created(s, id, natTable)
}

// mapLastAddresses associates unused Elastic IPs with the interface's last len(allocations) addresses.
func (tx *Tx) mapLastAddresses(nic *Interface, allocations []string) error {
	for k, id := range allocations {
		e, err := tx.ownAllocation(id)
		if err != nil {
			return err
		}
		if e.Association != "" {
			return fail(AlreadyAssociated, "Elastic IP address [%s] is already associated", id).On(id)
		}
		if err := tx.checkMappable(e, nic); err != nil {
			return err
		}
		tx.mapAddress(e, nic, &nic.Addresses[len(nic.Addresses)-len(allocations)+k])
	}
	return nil
}

// editNATInterface calls edit with a gateway and a copy of its interface, and writes the copy.
func (s *Service) editNATInterface(
	ctx context.Context, op, account, id string, edit func(*Tx, *NATGateway, *Interface) error,
) error {
	return s.change(ctx, op, account, func(tx *Tx) error {
		st := tx.state()
		g, err := getOwned(tx, st.nats, id, require)
		if err != nil {
			return err
		}
		if !g.Ended.IsZero() {
			return fail(IncorrectState, "The NAT gateway %s is in the state %s.", id, g.State())
		}
		nic := read(tx, st.interfaces, g.Interface).edit()
		update(tx, st.interfaces, nic.ID, nic)
		return edit(tx, g, nic)
	})
}

// AddNATAddresses adds secondary addresses to a NAT gateway. It returns the id of the interface and the new addresses.
func (s *Service) AddNATAddresses(
	ctx context.Context, account, id string, x NATAddresses,
) (eni string, added []Address, err error) {
	add := func(tx *Tx, g *NATGateway, nic *Interface) error {
		have := len(nic.Addresses)
		unnamed, err := x.check(g.Private, have)
		if err != nil {
			return err
		}
		// For a zero address, takePrivate picks any free one.
		for _, a := range slices.Concat(x.Private, make([]netip.Addr, unnamed)) {
			if a, err = tx.takePrivate(peek(tx, tx.state().subnets, g.Subnet), nic.ID, a); err != nil {
				return err
			}
			nic.Addresses = append(nic.Addresses, Address{Private: a})
		}
		eni, added = nic.ID, nic.Addresses[have:]
		return tx.mapLastAddresses(nic, x.Allocations)
	}
	err = s.editNATInterface(ctx, "network.AddNATAddresses", account, id, add)
	return eni, added, err
}

// RemoveNATAddresses removes secondary addresses at once. names are association ids for a public gateway, and private
// addresses for a private gateway. It returns the id of the interface and the removed addresses.
func (s *Service) RemoveNATAddresses(
	ctx context.Context, account, id string, names []string,
) (eni string, removed []Address, err error) {
	remove := func(tx *Tx, _ *NATGateway, nic *Interface) error {
		eni, removed = nic.ID, nil
		for _, name := range names {
			at := slices.IndexFunc(nic.Addresses, func(a Address) bool {
				return cmp.Or(a.Association, a.Private.String()) == name
			})
			if at < 0 && ids.Check(ids.AddressAssociation, name) == nil {
				return ids.NotFound(ids.AddressAssociation, name)
			}
			// Index 0 is the primary address.
			if at <= 0 {
				return invalid("%s is not a secondary address that can be removed from %s.", errs.Clip(name), id)
			}
			a := nic.Addresses[at]
			removed, nic.Addresses = append(removed, a), slices.Delete(nic.Addresses, at, at+1)
			tx.dropPublic(nic, &a)
			drop(tx, tx.state().private, privateName(nic.Subnet, a.Private))
		}
		return nil
	}
	err = s.editNATInterface(ctx, "network.RemoveNATAddresses", account, id, remove)
	return eni, removed, err
}

// DeleteNATGateway deletes the interface of a NAT gateway. Its Elastic IPs stay allocated, routes to the gateway become
// black holes, and its record stays for an hour. Calling it again has no effect.
func (s *Service) DeleteNATGateway(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.DeleteNATGateway", account, func(tx *Tx) error {
		g, err := getOwned(tx, tx.state().nats, id, read)
		if err == nil {
			tx.endNATGateway(*g, "")
		}
		return err
	})
}

// endNATGateway deletes a gateway's interface and marks the gateway as deleted, or as failed if failure is set.
func (tx *Tx) endNATGateway(g NATGateway, failure string) {
	st := tx.state()
	// The interface is gone if the gateway has already ended.
	if nic := read(tx, st.interfaces, g.Interface); nic != nil {
		tx.deleteInterface(nic)
		tx.count(quotaOf(g.Account, quotaNATs+g.Zone), -1)
		g.Ended, g.LastAddresses = tx.now, nic.Addresses
	}
	g.Failure, g.Host, g.ServedBy = failure, "", ""
	update(tx, st.nats, g.ID, &g)
}

// NATRowPrefix is the key prefix of NAT gateway rows, for controllers that watch them.
const NATRowPrefix = RowPrefix + string(tagNAT)

// NATGatewaysOn returns the pending or available gateways whose Host or ServedBy is host, sorted by id.
func (s *Service) NATGatewaysOn(ctx context.Context, host string) ([]*NATGateway, error) {
	found, err := listedAt(ctx, s, string(tagNAT)+termOn, host, func(st *state) index { return st.natsOn })
	if err != nil {
		return nil, err
	}
	all, err := findAll(s, found, natTable)
	return slices.DeleteFunc(all, (*NATGateway).hasEnded), err
}

func (g *NATGateway) hasEnded() bool { return !g.Ended.IsZero() }

// PlaceNATGateway assigns a gateway to a host, or to none. It does nothing if the gateway has changed since it was
// observed.
func (s *Service) PlaceNATGateway(ctx context.Context, observed *NATGateway, host string) error {
	ctx = kv.WithReserve(ctx, kv.ReserveAll) // failover must work on a full disk
	return commitRows(ctx, s, "network.PlaceNAT", []string{rowName(tagNAT, observed.ID)}, func(tx *Tx) error {
		if g := *observed; unchanged(read(tx, tx.state().nats, g.ID), observed) {
			g.Host = host
			update(tx, tx.state().nats, g.ID, &g)
		}
		return nil
	})
}

// FailNATGateway is like DeleteNATGateway, but leaves the gateway in the state failed with a message for its owner. It
// does nothing if the gateway has changed since it was observed.
func (s *Service) FailNATGateway(ctx context.Context, observed *NATGateway, message string) error {
	return s.commit(ctx, "network.FailNATGateway", observed.Account, nil, func(tx *Tx) error {
		if unchanged(read(tx, tx.state().nats, observed.ID), observed) {
			tx.endNATGateway(*observed, message)
		}
		return nil
	})
}
