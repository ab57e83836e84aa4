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
)

// CreateACL creates an ACL without entries, which therefore denies all traffic.
func (s *Service) CreateACL(
	ctx context.Context, account, vpc string, tagged tags.Set, tok idempotency.Token,
) (*ACL, error) {
	id, err := s.createIdempotent(ctx, "network.CreateACL", account, tok, func(tx *Tx) (string, error) {
		st := tx.state()
		if _, err := tx.inVPC(vpc); err != nil {
			return "", err
		}
		if err := tx.quota(vpc, quotaACLs, st.inVPC.acls.count(vpc), s.limit.ACLsPerVPC, LimitACLs,
			"The maximum number of network ACLs has been reached."); err != nil {
			return "", err
		}
		a := &ACL{ID: ids.New(ids.NetworkACL), Account: account, VPC: vpc, Created: tx.now}
		// use adjusts a reference count, which keeps the VPC from being deleted.
		tx.use(vpc, 1)
		create(tx, st.acls, a.ID, a)
		tx.tag(a.ID, tagged)
		return a.ID, nil
	})
	if err != nil {
		return nil, err
	}
	return created(s, id, func(st *state) *table[ACL] { return st.acls })
}

func (tx *Tx) ownACL(id string) (*ACL, error) {
	return getOwned(tx, tx.state().acls, id, read[ACL])
}

// DeleteACL deletes an ACL. It fails for a default ACL and for one that is associated with a subnet.
func (s *Service) DeleteACL(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.DeleteACL", account, func(tx *Tx) error {
		st := tx.state()
		a, err := tx.ownACL(id)
		if err != nil {
			return err
		}
		if a.Default {
			return errs.New(errs.Invalid, InvalidValue, "cannot delete default network ACL %s", id).On(id)
		}
		if st.withACL.count(id) > 0 {
			return dependency(id, "networkAcl")
		}
		// Repeat the check at commit time, in case of a concurrent association.
		tx.requireUnused(id)
		drop(tx, st.acls, id)
		tx.use(a.VPC, -1)
		tx.count(quotaOf(a.VPC, quotaACLs), -1)
		tx.untag(id)
		return nil
	})
}

// maxACLNumber is the highest number of an entry. The implied deny comes after it.
const maxACLNumber = 32766

// editACL changes the entries of an ACL. It calls edit with the index of the entry that has the given direction and
// number, or with a negative one if there is none.
func (s *Service) editACL(
	ctx context.Context, op, account, id string, egress bool, number int, edit func(a *ACL, at int) ([]ACLEntry, error),
) error {
	return s.change(ctx, op, account, func(tx *Tx) error {
		a, err := tx.ownACL(id)
		if err != nil {
			return err
		}
		if number < 1 || number > maxACLNumber {
			return invalid("Value (%d) for parameter ruleNumber is invalid. It must be between 1 and %d.", number,
				maxACLNumber)
		}
		at := slices.IndexFunc(a.Entries, func(e ACLEntry) bool { return e.Egress == egress && e.Number == number })
		entries, err := edit(a, at)
		if err != nil {
			return err
		}
		for _, ipv6 := range []bool{false, true} {
			counts := func(e ACLEntry) bool { return e.Egress == egress && e.CIDR.Addr().Is6() == ipv6 }
			// The limit is per direction and address family. An ACL already above it may change, but not grow.
			if countFunc(entries, counts) > max(s.limit.EntriesPerACL, countFunc(a.Entries, counts)) {
				return exceeded(LimitACLEntries, "The maximum number of network ACL entries has been reached.").On(id)
			}
		}
		slices.SortFunc(entries, func(a, b ACLEntry) int {
			if a.Egress != b.Egress {
				if a.Egress {
					return 1
				}
				return -1
			}
			return cmp.Compare(a.Number, b.Number)
		})
		c := *a
		c.Entries = entries
		update(tx, tx.state().acls, id, &c)
		return nil
	})
}

// CreateACLEntry adds an entry to an ACL.
func (s *Service) CreateACLEntry(ctx context.Context, account, id string, e ACLEntry) error {
	return s.editACL(ctx, "network.CreateACLEntry", account, id, e.Egress, e.Number,
		func(a *ACL, at int) ([]ACLEntry, error) {
			if at >= 0 {
				return nil, errs.New(errs.Exists, ACLEntryExists,
					"The network acl entry identified by %d already exists.",
					e.Number).On(id)
			}
			return append(slices.Clone(a.Entries), e), nil
		})
}

func noEntry(id string, number int) error {
	return errs.New(errs.NotFound, ACLEntryNotFound, "The network acl entry identified by %d does not exist.",
		number).On(id)
}

// ReplaceACLEntry replaces an entry of an ACL.
func (s *Service) ReplaceACLEntry(ctx context.Context, account, id string, e ACLEntry) error {
	return s.editACL(ctx, "network.ReplaceACLEntry", account, id, e.Egress, e.Number,
		func(a *ACL, at int) ([]ACLEntry, error) {
			if at < 0 {
				return nil, noEntry(id, e.Number)
			}
			entries := slices.Clone(a.Entries)
			entries[at] = e
			return entries, nil
		})
}

// DeleteACLEntry deletes an entry of an ACL.
func (s *Service) DeleteACLEntry(ctx context.Context, account, id string, egress bool, number int) error {
	return s.editACL(ctx, "network.DeleteACLEntry", account, id, egress, number,
		func(a *ACL, at int) ([]ACLEntry, error) {
			if at < 0 {
				return nil, noEntry(id, number)
			}
			return slices.Delete(slices.Clone(a.Entries), at, at+1), nil
		})
}

// ReplaceACLAssociation associates a subnet with another ACL. It returns the id of the new association.
func (s *Service) ReplaceACLAssociation(ctx context.Context, account, assoc, id string) (string, error) {
	fresh := ids.New(ids.NetworkACLAssociation)
	err := s.change(ctx, "network.ReplaceACLAssociation", account, func(tx *Tx) error {
		st := tx.state()
		a, err := tx.ownACL(id)
		if err != nil {
			return err
		}
		if err := checkID(ids.NetworkACLAssociation, assoc); err != nil {
			return err
		}
		sub := read(tx, st.subnets, st.associations[assoc])
		if sub == nil || sub.Account != account {
			return ids.NotFound(ids.NetworkACLAssociation, assoc)
		}
		if sub.VPC != a.VPC {
			return invalid("Network ACL %s and subnet %s belong to different networks", id, sub.ID)
		}
		c := *sub
		c.ACL, c.ACLAssociation = id, fresh
		update(tx, st.subnets, c.ID, &c)
		tx.use(sub.ACL, -1)
		tx.use(id, 1)
		return nil
	})
	return fresh, err
}

// ACLEntrySpec is an entry as it comes in a request.
type ACLEntrySpec struct {
	Number     int
	Egress     bool
	Allow      bool
	Protocol   string
	CIDR       string
	IPv6       bool // CIDR is an IPv6 range
	From, To   *int
	Type, Code *int
}

// Entry validates the spec and returns the entry.
func (spec *ACLEntrySpec) Entry() (ACLEntry, error) {
	e := ACLEntry{
		Number: spec.Number, Egress: spec.Egress, Allow: spec.Allow, From: Any, To: Any, ICMPType: Any, ICMPCode: Any,
	}
	var err error
	if e.Protocol, err = ParseProtocol(spec.Protocol); err != nil {
		return e, err
	}
	var cidr netip.Prefix
	if spec.IPv6 {
		cidr, err = ruleCIDR(spec.CIDR, true)
	} else {
		cidr, err = ParseCIDR("cidrBlock", spec.CIDR)
	}
	if err != nil {
		return e, err
	}
	e.CIDR = cidr
	switch e.Protocol {
	case TCP, UDP:
		if e.From, e.To, err = ports(e.Protocol, spec.From, spec.To); err != nil {
			return e, err
		}
	case ICMP, ICMPv6:
		if e.ICMPType, e.ICMPCode, err = ports(e.Protocol, spec.Type, spec.Code); err != nil {
			return e, err
		}
	}
	return e, nil
}
