package network

import (
	"context"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// AllocateAddress allocates a public address for an account.
func (s *Service) AllocateAddress(ctx context.Context, account string, tagged tags.Set) (*ElasticIP, error) {
	var e *ElasticIP
	err := s.changeAwaitingRelease(ctx, "network.AllocateAddress", account, func(tx *Tx) error {
		st := tx.state()
		if err := tx.quota(account, quotaElasticIPs, st.elasticIPs.byAccount.count(account), s.limit.ElasticIPs,
			LimitAddresses,
			"The maximum number of addresses has been reached."); err != nil {
			return err
		}
		e = &ElasticIP{Allocation: ids.New(ids.Allocation), Account: account, Created: tx.now}
		a, err := tx.takePublic(account, e.Allocation, nil)
		if err != nil {
			return err
		}
		e.Public = a
		create(tx, st.elasticIPs, e.Allocation, e)
		tx.tag(e.Allocation, tagged)
		return nil
	})
	return e, err
}

// FindAllocation returns the allocation id of a public address.
func (s *Service) FindAllocation(account string, public string) (string, error) {
	defer s.mu.RUnlock()
	if err := s.rlockLoaded(only(account)); err != nil {
		return "", err
	}
	a, err := netip.ParseAddr(public)
	if err != nil {
		return "", invalid("Invalid value '%.64s' for publicIp. Not an IPv4 address.", public)
	}
	for _, e := range recordsOf(s.mu.state.elasticIPs, account) {
		if e.Public == a {
			return e.Allocation, nil
		}
	}
	return "", errs.New(errs.NotFound, "InvalidAddress.NotFound", "Address '%s' not found.", a).On(a.String())
}

func (tx *Tx) ownAllocation(id string) (*ElasticIP, error) {
	return getOwned(tx, tx.state().elasticIPs, id, read[ElasticIP])
}

// ReleaseAddress releases an Elastic IP.
func (s *Service) ReleaseAddress(ctx context.Context, account, allocation string) error {
	return s.change(ctx, "network.ReleaseAddress", account, func(tx *Tx) error {
		e, err := tx.ownAllocation(allocation)
		if err != nil {
			return err
		}
		if e.Association != "" {
			return fail(AddressInUse, "Address %s is in use.", e.Public).On(allocation)
		}
		drop(tx, tx.state().elasticIPs, allocation)
		tx.releasePublic(account, e.Public)
		tx.count(quotaOf(account, quotaElasticIPs), -1)
		tx.untag(allocation)
		return nil
	})
}

// AssociateSpec describes what to associate an Elastic IP with.
type AssociateSpec struct {
	Allocation  string
	Interface   string // either Interface or Instance is set
	Instance    string
	Private     netip.Addr // invalid means the primary address
	Reassociate bool       // allow it even if the Elastic IP is associated already
}

// AssociateAddress associates an Elastic IP with a private address. It returns the id of the association.
func (s *Service) AssociateAddress(ctx context.Context, account string, spec AssociateSpec) (string, error) {
	var assoc string
	err := s.change(ctx, "network.AssociateAddress", account, func(tx *Tx) error {
		st := tx.state()
		e, err := tx.ownAllocation(spec.Allocation)
		if err != nil {
			return err
		}
		nic, err := tx.targetInterface(spec)
		if err != nil {
			return err
		}
		// Addresses[0] is the primary address.
		i := 0
		if spec.Private.IsValid() {
			if i = slices.IndexFunc(nic.Addresses, func(a Address) bool { return a.Private == spec.Private }); i < 0 {
				return invalid("The networkInterface '%s' does not have a private IP address '%s'", nic.ID,
					spec.Private)
			}
		}
		if err := tx.checkMappable(e, nic); err != nil {
			return err
		}
		if e.Interface == nic.ID && e.Private == nic.Addresses[i].Private {
			assoc = e.Association
			return nil
		}
		if e.Association != "" {
			if !spec.Reassociate {
				return fail(AlreadyAssociated, "resource %s is already associated with associate-id %s",
					spec.Allocation, e.Association).On(spec.Allocation)
			}
			if err := tx.disassociate(e); err != nil {
				return err
			}
			nic = peek(tx, st.interfaces, nic.ID) // disassociate may have changed this interface
		}
		c := nic.edit()
		a := &c.Addresses[i]
		if a.Allocation != "" && !spec.Reassociate {
			return fail(AlreadyAssociated, "resource %s is already associated with associate-id %s", nic.ID,
				a.Association).On(nic.ID)
		}
		tx.dropPublic(c, a)
		tx.mapAddress(e, c, a)
		assoc = a.Association
		update(tx, st.interfaces, c.ID, c)
		return nil
	})
	return assoc, err
}

// checkMappable returns an error if the VPC of an interface cannot have an Elastic IP.
func (tx *Tx) checkMappable(e *ElasticIP, nic *Interface) error {
	st := tx.state()
	if err := tx.requireGateway(nic.VPC); err != nil {
		return err
	}
	if constraint.PublicAddress(e.Public, peek(tx, st.vpcs, nic.VPC).Blocks()) != nil {
		return invalid("Address %s cannot be associated, because it is within a CIDR block of network %s", e.Public,
			nic.VPC)
	}
	return nil
}

// requireGateway returns an error unless a VPC has an internet gateway.
func (tx *Tx) requireGateway(vpc string) error {
	st := tx.state()
	for gateway := range st.inVPC.gateways.ids(vpc) {
		read(tx, st.gateways, gateway) // fail the commit if the gateway is detached concurrently
	}
	if st.inVPC.gateways.count(vpc) == 0 {
		return fail(GatewayNotAttached, "Network %s is not attached to any internet gateway", vpc).On(vpc)
	}
	return nil
}

// mapAddress associates an Elastic IP with the address a of an interface. The caller writes the interface.
func (tx *Tx) mapAddress(e *ElasticIP, nic *Interface, a *Address) {
	a.Public, a.Allocation, a.Association = e.Public, e.Allocation, ids.New(ids.AddressAssociation)
	// This count keeps the VPC's internet gateway from being detached.
	tx.use(publicCounter(nic.VPC), 1)
	c := *e
	c.Association, c.Interface, c.Private = a.Association, nic.ID, a.Private
	update(tx, tx.state().elasticIPs, c.Allocation, &c)
}

// targetInterface returns the interface that spec refers to.
func (tx *Tx) targetInterface(spec AssociateSpec) (*Interface, error) {
	if spec.Interface != "" {
		return tx.ownInterface(spec.Interface)
	}
	nics := tx.ofInstance(spec.Instance)
	if len(nics) == 0 || nics[0].Account != tx.account {
		return nil, ids.NotFound(ids.Instance, spec.Instance)
	}
	if len(nics) > 1 {
		return nil, errs.New(errs.Invalid, "InvalidInstanceID", "There are multiple interfaces attached to instance "+
			"'%s'. Please specify an interface ID for the operation instead.", spec.Instance).On(spec.Instance)
	}
	return nics[0], nil
}

// disassociate removes an Elastic IP from its interface.
func (tx *Tx) disassociate(e *ElasticIP) error {
	st := tx.state()
	if nic := read(tx, st.interfaces, e.Interface); nic != nil {
		if err := nic.checkUnmanaged(); err != nil {
			return err
		}
		c := nic.edit()
		for i := range c.Addresses {
			if c.Addresses[i].Allocation == e.Allocation {
				tx.dropPublic(c, &c.Addresses[i])
			}
		}
		update(tx, st.interfaces, c.ID, c)
	}
	return nil
}

// DisassociateAddress removes the association of an Elastic IP.
func (s *Service) DisassociateAddress(ctx context.Context, account, assoc string) error {
	return s.change(ctx, "network.DisassociateAddress", account, func(tx *Tx) error {
		if err := checkID(ids.AddressAssociation, assoc); err != nil {
			return err
		}
		e := read(tx, tx.state().elasticIPs, tx.state().associations[assoc])
		if e == nil || e.Account != account {
			return ids.NotFound(ids.AddressAssociation, assoc)
		}
		return tx.disassociate(e)
	})
}
