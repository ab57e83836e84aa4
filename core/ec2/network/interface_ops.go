package network

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
)

// InterfaceOfAttachment returns the interface of an attachment.
func (s *Service) InterfaceOfAttachment(account, attachment string) (*Interface, error) {
	if err := checkID(ids.InterfaceAttachment, attachment); err != nil {
		return nil, err
	}
	defer s.mu.RUnlock()
	if err := s.rlockLoaded(only(account)); err != nil {
		return nil, err
	}
	nic := s.mu.state.nics.ofAttachment(account, attachment)
	if nic == nil {
		return nil, attachmentNotFound(attachment)
	}
	return nic, nil
}

// CreateInterface creates an interface that is not attached.
func (s *Service) CreateInterface(
	ctx context.Context, account string, spec InterfaceSpec, tok idempotency.Token,
) (*Interface, error) {
	spec.Attach = nil
	id, err := s.createIdempotent(ctx, "network.CreateInterface", account, tok, func(tx *Tx) (string, error) {
		nic, err := tx.createInterface(spec)
		if err != nil {
			return "", err
		}
		return nic.ID, nil
	})
	if err != nil {
		return nil, err
	}
	return created(s, id, interfaceTable)
}

// DeleteInterface deletes an interface. It fails if the interface is attached.
func (s *Service) DeleteInterface(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.DeleteInterface", account, func(tx *Tx) error {
		nic, err := tx.ownInterface(id)
		if err != nil {
			return err
		}
		if nic.Attachment != nil {
			return fail(InvalidValue, "Network interface '%s' is currently in use.", id).On(id)
		}
		tx.deleteInterface(nic)
		return nil
	})
}

// InterfaceChange describes which attributes of an interface to change. Nil fields are left unchanged.
type InterfaceChange struct {
	Groups              []string // security group ids
	Description         *string
	SourceDestCheck     *bool
	PrimaryIPv6         *bool
	Tracking            Tracking // zero fields are left unchanged
	Attachment          string   // required with DeleteOnTermination
	DeleteOnTermination *bool
}

// ModifyInterface changes attributes of an interface.
func (s *Service) ModifyInterface(ctx context.Context, account, id string, ch InterfaceChange) error {
	return s.change(ctx, "network.ModifyInterface", account, func(tx *Tx) error {
		nic, err := tx.ownInterface(id)
		if err != nil {
			return err
		}
		c := nic.edit()
		if ch.Groups != nil {
			if err := tx.setGroups(c, ch.Groups); err != nil {
				return err
			}
		}
		if ch.Description != nil {
			if len(*ch.Description) > maxDescription {
				return invalid("The description is longer than %d characters.", maxDescription)
			}
			c.Description = *ch.Description
		}
		set(&c.SourceDestCheck, ch.SourceDestCheck)
		c.Tracking = ch.Tracking.Or(c.Tracking)
		if err := c.setPrimaryIPv6(*cmp.Or(ch.PrimaryIPv6, &c.PrimaryIPv6)); err != nil {
			return err
		}
		if ch.DeleteOnTermination != nil {
			switch {
			case ch.Attachment == "":
				return errs.New(errs.Invalid, MissingParameter, "The request must contain the parameter attachmentId")
			case c.Attachment == nil, c.Attachment.ID != ch.Attachment:
				return attachmentNotFound(ch.Attachment)
			}
			c.Attachment.DeleteOnTermination = *ch.DeleteOnTermination
		}
		update(tx, tx.state().interfaces, id, c)
		return nil
	})
}

// setGroups replaces the security groups of an interface. The caller writes the interface.
func (tx *Tx) setGroups(nic *Interface, groups []string) (err error) {
	sub := peek(tx, tx.state().subnets, nic.Subnet)
	if sub == nil {
		return ids.NotFound(ids.Subnet, nic.Subnet)
	}
	for _, g := range nic.Groups {
		tx.use(g, -1)
	}
	nic.Groups, err = tx.groupsFor(sub, groups, nil)
	for _, g := range nic.Groups {
		tx.use(g, 1)
	}
	return err
}

// AssignAddresses adds secondary private addresses to an interface: those in named, and n free ones. If move is true,
// named addresses may be taken from other interfaces of the account.
func (s *Service) AssignAddresses(
	ctx context.Context, account, id string, named []netip.Addr, n int, move bool,
) ([]netip.Addr, error) {
	var added []netip.Addr
	err := s.change(ctx, "network.AssignAddresses", account, func(tx *Tx) error {
		st := tx.state()
		added = nil
		nic, err := tx.ownInterface(id)
		if err != nil {
			return err
		}
		sub := peek(tx, st.subnets, nic.Subnet)
		if sub == nil {
			return ids.NotFound(ids.Subnet, nic.Subnet)
		}
		if err := tx.checkAddressQuota(nic, false, len(named)+n); err != nil {
			return err
		}
		c := nic.edit()
		// Each zero address asks takePrivate for any free one.
		for _, a := range slices.Concat(named, make([]netip.Addr, n)) {
			if a.IsValid() && slices.ContainsFunc(c.Addresses, func(have Address) bool { return have.Private == a }) {
				added = append(added, a)
				continue
			}
			if holder := st.nics.record(st.nics.holder(sub.ID, a)); a.Is4() && move && holder != nil {
				if err := tx.moveAddressFrom(holder.ID, a); err != nil {
					return err
				}
			}
			a, err := tx.takePrivate(sub, id, a)
			if err != nil {
				return err
			}
			c.Addresses = append(c.Addresses, Address{Private: a})
			added = append(added, a)
		}
		update(tx, st.interfaces, id, c)
		return nil
	})
	return added, err
}

// moveAddressFrom removes a secondary address from an interface, so that another can get it.
func (tx *Tx) moveAddressFrom(id string, a netip.Addr) error {
	st := tx.state()
	nic := read(tx, st.interfaces, id)
	if nic == nil || nic.Account != tx.account || nic.RequesterManaged || nic.Addresses[0].Private == a {
		return fail(AddressInUse, "Address %s is in use.", a)
	}
	c := nic.edit()
	i := slices.IndexFunc(c.Addresses, func(have Address) bool { return have.Private == a })
	if i < 0 {
		return fail(AddressInUse, "Address %s is in use.", a)
	}
	tx.dropPublic(c, &c.Addresses[i])
	drop(tx, st.private, privateName(c.Subnet, a))
	c.Addresses = slices.Delete(c.Addresses, i, i+1)
	update(tx, st.interfaces, id, c)
	return nil
}

// UnassignAddresses removes secondary private addresses, IPv6 addresses and delegated prefixes from an interface.
func (s *Service) UnassignAddresses(
	ctx context.Context, account, id string, named []netip.Addr, prefixes ...netip.Prefix,
) error {
	return s.change(ctx, "network.UnassignAddresses", account, func(tx *Tx) error {
		nic, err := tx.ownInterface(id)
		if err != nil {
			return err
		}
		if err := tx.unassignExtra(nic, slices.DeleteFunc(slices.Clone(named), netip.Addr.Is4), prefixes); err != nil {
			return err
		}
		for _, a := range slices.DeleteFunc(slices.Clone(named), netip.Addr.Is6) {
			nic := peek(tx, tx.state().interfaces, id)
			i := slices.IndexFunc(nic.Addresses, func(have Address) bool { return have.Private == a })
			switch {
			case i < 0:
				return invalid("Some of the specified addresses are not assigned to interface %s", id)
			case i == 0:
				return invalid("The primary private IP address %s of interface %s cannot be unassigned", a, id)
			}
			if err := tx.moveAddressFrom(id, a); err != nil {
				return err
			}
		}
		return nil
	})
}
