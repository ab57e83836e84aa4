package network

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// VPCSpec holds the parameters of CreateVPC.
type VPCSpec struct {
	CIDR netip.Prefix
	IPv6 bool // adds a block from the IPv6 pool
	Tags tags.Set
}

// The sizes of VPCs and subnets, as prefix lengths.
const (
	largest  = 16
	smallest = 28
)

// ParseCIDR parses an IPv4 range and, like EC2, clears the host bits. param is the name of the parameter, for errors.
func ParseCIDR(param, text string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	if err != nil || !p.Addr().Is4() {
		return p, invalid("Value (%s) for parameter %s is invalid. This is not a valid CIDR block.", text, param)
	}
	return p.Masked(), nil
}

// unroutable reports whether p overlaps a range that guests need for other purposes, so that a VPC cannot have it.
func unroutable(p netip.Prefix) bool {
	for _, no := range [...]string{"0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3"} {
		if netip.MustParsePrefix(no).Overlaps(p) {
			return true
		}
	}
	return false
}

func checkVPCRange(p netip.Prefix) error {
	if p.Bits() < largest || p.Bits() > smallest || unroutable(p) {
		return errs.New(errs.Invalid, VPCRange, "The CIDR '%s' is invalid.", p).On(p.String())
	}
	return nil
}

// Blocks returns the address ranges of the VPC, the primary one first.
func (v *VPC) Blocks() []netip.Prefix {
	blocks := make([]netip.Prefix, len(v.CIDRs))
	for k, c := range v.CIDRs {
		blocks[k] = c.CIDR
	}
	return blocks
}

// CreateVPC creates a VPC.
func (s *Service) CreateVPC(ctx context.Context, account string, spec VPCSpec) (*VPC, error) {
	if err := checkVPCRange(spec.CIDR); err != nil {
		return nil, err
	}
	id, err := newOverlayID(ctx, s, ids.VPC)
	if err != nil {
		return nil, err
	}
	var vpc *VPC
	err = s.change(ctx, "network.CreateVPC", account, func(tx *Tx) (err error) {
		if vpc, err = tx.createVPCRows(id, spec, false); err == nil && spec.IPv6 {
			vpc, err = tx.addIPv6Block(vpc)
		}
		return err
	})
	return vpc, err
}

// ownVPC returns a VPC of the account. The commit fails if the VPC changes meanwhile.
func (tx *Tx) ownVPC(id string) (*VPC, error) {
	return getOwned(tx, tx.state().vpcs, id, read[VPC])
}

// inVPC returns a VPC of the account. The commit fails if the VPC is deleted meanwhile.
func (tx *Tx) inVPC(id string) (*VPC, error) { return getOwned(tx, tx.state().vpcs, id, require) }

// getOwned returns a record of the account by its id. The caller chooses whether it is fetched by read or by require.
func getOwned[T any](tx *Tx, t *table[T], id string, get func(*Tx, *table[T], string) *T) (*T, error) {
	if err := checkID(t.kind, id); err != nil {
		return nil, err
	}
	v := get(tx, t, id)
	if v == nil || t.owner(v) != tx.account {
		return nil, ids.NotFound(t.kind, id)
	}
	return v, nil
}

// DeleteVPC deletes a VPC and the default resources created with it. It fails if the VPC contains anything else.
func (s *Service) DeleteVPC(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.DeleteVPC", account, func(tx *Tx) error {
		st := tx.state()
		vpc, err := tx.ownVPC(id)
		if err != nil {
			return err
		}
		in := &st.inVPC
		// The one group, route table and ACL that may remain are the defaults.
		if in.subnets.count(id) > 0 || in.gateways.count(id) > 0 || in.groups.count(id) > 1 ||
			in.tables.count(id) > 1 || in.acls.count(id) > 1 || st.hasConnections(vpc) {
			return dependency(id, "vpc")
		}
		tx.requireUnused(id)
		drop(tx, st.vpcs, id)
		tx.dropFlowLogsOf(id)
		for _, block := range vpc.IPv6 {
			drop(tx, st.ipv6Blocks, block.CIDR.String())
		}
		tx.use(vpc.DHCPOptions, -1)
		drop(tx, st.tables, vpc.MainTable)
		drop(tx, st.acls, vpc.DefaultACL)
		if g := read(tx, st.groups, vpc.DefaultGroup); g != nil {
			tx.dropGroup(g)
		}
		for _, createdID := range []string{vpc.MainTable, vpc.DefaultACL, vpc.DefaultGroup} {
			tx.dropCounter(usersOf(createdID))
			tx.untag(createdID)
		}
		for _, what := range quotasOfVPC() {
			tx.dropCounter(quotaOf(id, what))
		}
		tx.dropCounter(usersOf(publicCounter(id)))
		tx.count(quotaOf(account, quotaVPCs), -1)
		tx.untag(id)
		if vpc.Default {
			read(tx, st.defaults, account)
			// An empty record says that the account had a default VPC and deleted it.
			update(tx, st.defaults, account, &defaultsRecord{})
		}
		return nil
	})
}

// hasConnections reports whether a VPC has an egress-only gateway, an endpoint, an active peering, or a pending
// outgoing peering request.
func (st *state) hasConnections(v *VPC) bool {
	for id := range st.inVPC.peerings.ids(v.ID) {
		if p := st.peerings.get(id); p.State == PeeringActive || p.State == PeeringPending && p.VPC == v.ID {
			return true
		}
	}
	return st.hasEgressOnlyGateway(v) ||
		slices.ContainsFunc(recordsOf(st.endpoints, v.Account), func(e *Endpoint) bool { return e.VPC == v.ID })
}

// VPCChange describes which attributes of a VPC to change. Nil fields are left unchanged.
type VPCChange struct{ DNSSupport, DNSHostnames, AddressUsage *bool }

// ModifyVPC changes attributes of a VPC.
func (s *Service) ModifyVPC(ctx context.Context, account, id string, c VPCChange) error {
	return s.change(ctx, "network.ModifyVPC", account, func(tx *Tx) error {
		vpc, err := tx.ownVPC(id)
		if err != nil {
			return err
		}
		if c.AddressUsage != nil && *c.AddressUsage {
			return unsupported("The attribute enableNetworkAddressUsageMetrics cannot be turned on: " +
				"there are no such metrics.")
		}
		v := *vpc
		set(&v.DNSSupport, c.DNSSupport)
		set(&v.DNSHostnames, c.DNSHostnames)
		set(&v.AddressUsage, c.AddressUsage)
		update(tx, tx.state().vpcs, id, &v)
		return nil
	})
}

func set[T any](dst, src *T) {
	if src != nil {
		*dst = *src
	}
}

// AssociateCIDR adds an IPv4 range to a VPC.
func (s *Service) AssociateCIDR(ctx context.Context, account, id string, cidr netip.Prefix) (CIDRAssociation, error) {
	assoc := CIDRAssociation{ID: ids.New(ids.VPCCIDRAssociation), CIDR: cidr}
	peers := func(st *state) (all []string) { // the accounts that checkPeersAvoid reads
		for _, p := range st.acceptedPeerings(id) {
			if orZero(st.vpcs, id).Account == account {
				all = append(all, st.peerAccounts(p.OtherVPC(id))...)
			}
		}
		return all
	}
	err := changeWithPeers(ctx, s, "network.AssociateCIDR", account, peers, func(tx *Tx) error {
		vpc, err := tx.ownVPC(id)
		if err != nil {
			return err
		}
		if err := checkVPCRange(cidr); err != nil {
			return err
		}
		if tx.mayCoverPublic(id, cidr) {
			return errs.New(errs.Invalid, VPCRange, "The CIDR '%s' is restricted: it contains public addresses.",
				cidr).On(id)
		}
		for _, have := range vpc.CIDRs {
			if have.CIDR.Overlaps(cidr) {
				return errs.New(errs.Invalid, InvalidValue, "The CIDR '%s' overlaps with CIDR '%s' of the vpc '%s'.",
					cidr, have.CIDR, id)
			}
		}
		if len(vpc.CIDRs) >= tx.s.limit.CIDRsPerVPC {
			return exceeded("CidrLimitExceeded", "This network '%s' has met its maximum number of allowed CIDRs: %d",
				id, tx.s.limit.CIDRsPerVPC)
		}
		v := *vpc
		v.CIDRs = append(slices.Clone(vpc.CIDRs), assoc)
		update(tx, tx.state().vpcs, id, &v)
		return cmp.Or(tx.checkPeersAvoid(id, cidr), tx.checkRoutesAvoid(id, cidr))
	})
	return assoc, err
}

// mayCoverPublic reports whether a new block of a VPC contains a public address that the VPC has, or that a concurrent
// request could give it.
func (tx *Tx) mayCoverPublic(vpc string, block netip.Prefix) bool {
	st := tx.state()
	for _, k := range st.nics.inVPC.of(vpc).slots { // their addresses may come from an earlier pool
		for _, a := range st.nics.record(k).Addresses {
			if a.Public.IsValid() && constraint.PublicAddress(a.Public, []netip.Prefix{block}) != nil {
				return true
			}
		}
	}
	return slices.ContainsFunc(tx.s.conf.PublicPool, block.Overlaps)
}

// DisassociateCIDR removes a range from a VPC. It fails for the primary range and for one that contains subnets.
func (s *Service) DisassociateCIDR(ctx context.Context, account, assoc string) (*VPC, CIDRAssociation, error) {
	var vpc *VPC
	var gone CIDRAssociation
	err := s.change(ctx, "network.DisassociateCIDR", account, func(tx *Tx) error {
		if err := checkID(ids.VPCCIDRAssociation, assoc); err != nil {
			return err
		}
		st := tx.state()
		for _, candidate := range recordsOf(st.vpcs, account) {
			blocks := slices.Concat(candidate.CIDRs, candidate.IPv6)
			named := func(a CIDRAssociation) bool { return a.ID == assoc }
			i := slices.IndexFunc(blocks, named)
			if i < 0 {
				continue
			}
			if vpc = read(tx, st.vpcs, candidate.ID); vpc == nil {
				break
			}
			gone = blocks[i]
			if i == 0 {
				return fail("OperationNotPermitted", "The vpc CIDR block with association ID %s may not be "+
					"disassociated. It is the primary IPv4 CIDR block of the VPC", assoc).On(assoc)
			}
			for _, sub := range pick(st.subnets, st.inVPC.subnets.ids(vpc.ID)) {
				if gone.CIDR.Overlaps(sub.CIDR) || gone.CIDR.Overlaps(sub.ipv6Block()) {
					return fail("InvalidCidr.InUse", "The vpc CIDR block with association ID %s may not be "+
						"disassociated. The CIDR block contains subnets", assoc).On(assoc)
				}
			}
			v := *vpc
			v.CIDRs = slices.DeleteFunc(slices.Clone(vpc.CIDRs), named)
			if gone.CIDR.Addr().Is6() {
				v.IPv6 = slices.DeleteFunc(slices.Clone(vpc.IPv6), named)
				drop(tx, st.ipv6Blocks, gone.CIDR.String())
			}
			update(tx, st.vpcs, v.ID, &v)
			return nil
		}
		return ids.NotFound(ids.VPCCIDRAssociation, assoc)
	})
	return vpc, gone, err
}
