package network

import (
	"context"
	"net/netip"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
)

// defaultCIDR returns the range of every default VPC. Its subnets are /20, one per zone.
func defaultCIDR() netip.Prefix { return netip.MustParsePrefix("172.31.0.0/16") }

// Ensure creates the default VPC of an account, with its subnets and gateway, unless the account has had one before. In
// that case it only loads the account, so every request of an account may call it first.
func (s *Service) Ensure(ctx context.Context, account string) error {
	err := s.rlockLoaded(only(account))
	known := s.mu.state.defaults.get(account) != nil
	s.mu.RUnlock()
	if known || err != nil {
		return err
	}
	if account == "" {
		return &errs.E{Op: "network.Ensure", Kind: errs.Internal, Msg: "no account"}
	}
	id, err := newOverlayID(ctx, s, ids.VPC)
	if err != nil {
		return err
	}
	return s.commit(ctx, "network.Ensure", account, nil, func(tx *Tx) error {
		if tx.state().defaults.get(account) != nil {
			return nil // another request made it
		}
		return tx.createDefaultVPCRows(id)
	})
}

// CreateDefaultVPC creates a new default VPC after the old one was deleted.
func (s *Service) CreateDefaultVPC(ctx context.Context, account string) (*VPC, error) {
	id, err := newOverlayID(ctx, s, ids.VPC)
	if err != nil {
		return nil, err
	}
	err = s.change(ctx, "network.CreateDefaultVPC", account, func(tx *Tx) error {
		d := read(tx, tx.state().defaults, account)
		if d.VPC != "" {
			return errs.New(errs.Exists, DefaultVPCExists,
				"A Default VPC already exists for this account in this region.").On(d.VPC)
		}
		return tx.createDefaultVPCRows(id)
	})
	if err != nil {
		return nil, err
	}
	return created(s, id, vpcTable)
}

// createDefaultVPCRows creates the default VPC with its subnets, internet gateway and route, and records that it
// exists.
func (tx *Tx) createDefaultVPCRows(id string) error {
	st := tx.state()
	vpc, err := tx.createVPCRows(id, VPCSpec{CIDR: defaultCIDR()}, true)
	if err != nil {
		return err
	}
	for i, z := range tx.s.conf.Zones {
		// The i-th /20, which has 1<<12 addresses.
		cidr := netip.PrefixFrom(nth(defaultCIDR(), i<<12), 20)
		tx.createSubnetRows(vpc, z.Name, cidr, true)
	}
	gw := tx.createGatewayRows()
	gw.VPC = vpc.ID
	// use adjusts a reference count, which keeps the VPC from being deleted.
	tx.use(vpc.ID, 1)
	table := *peek(tx, st.tables, vpc.MainTable)
	table.Routes = []Route{{Destination: anywhere4(), Gateway: gw.ID}}
	update(tx, st.tables, table.ID, &table)
	d := &defaultsRecord{VPC: vpc.ID}
	if st.defaults.get(tx.account) == nil {
		create(tx, st.defaults, tx.account, d)
	} else {
		update(tx, st.defaults, tx.account, d)
	}
	return nil
}

func anywhere4() netip.Prefix { return netip.PrefixFrom(netip.IPv4Unspecified(), 0) }

// createVPCRows creates a VPC with a main route table, a default ACL, a default security group and the account's
// default DHCP options.
func (tx *Tx) createVPCRows(id string, spec VPCSpec, isDefault bool) (*VPC, error) {
	st := tx.state()
	// The default VPC counts toward the quota, but is never refused by it.
	if isDefault {
		tx.count(quotaOf(tx.account, quotaVPCs), 1)
	} else if err := tx.quota(tx.account, quotaVPCs, st.vpcs.byAccount.count(tx.account), tx.s.limit.VPCs, LimitVPCs,
		"The maximum number of VPCs has been reached."); err != nil {
		return nil, err
	}
	vpc := &VPC{
		ID: id, Account: tx.account, Default: isDefault, DNSSupport: true, DNSHostnames: isDefault,
		Created:   tx.now,
		CIDRs:     []CIDRAssociation{{ID: ids.New(ids.VPCCIDRAssociation), CIDR: spec.CIDR}},
		MainTable: ids.New(ids.RouteTable), MainAssociate: ids.New(ids.RouteTableAssociation),
		DefaultACL: ids.New(ids.NetworkACL), DefaultGroup: ids.New(ids.SecurityGroup),
		DHCPOptions: tx.defaultDHCP().ID,
	}
	tx.use(vpc.DHCPOptions, 1)
	create(tx, st.vpcs, vpc.ID, vpc)
	create(tx, st.tables, vpc.MainTable, &RouteTable{
		ID: vpc.MainTable, Account: tx.account, VPC: vpc.ID, Created: tx.now,
	})
	create(tx, st.acls, vpc.DefaultACL,
		&ACL{ID: vpc.DefaultACL, Account: tx.account, VPC: vpc.ID, Default: true, Created: tx.now,
			Entries: []ACLEntry{allowAll(false), allowAll(true)}})
	tx.createGroupRows(&Group{
		ID: vpc.DefaultGroup, Account: tx.account, VPC: vpc.ID, Name: defaultGroupName,
		Description: "default VPC security group",
		Created:     tx.now, Rules: []Rule{
			{ID: ids.New(ids.SecurityGroupRule), Protocol: Any, From: Any, To: Any, Group: vpc.DefaultGroup},
			newEgress(),
		},
	})
	for _, what := range []string{quotaTables, quotaACLs} {
		tx.count(quotaOf(vpc.ID, what), 1)
	}
	tx.tag(vpc.ID, spec.Tags)
	return vpc, nil
}

// defaultGroupName is the name of the security group that is created with a VPC. No other group may have it.
const defaultGroupName = "default"

// newEgress returns the rule that every new security group has: it allows all outbound traffic.
func newEgress() Rule {
	return Rule{ID: ids.New(ids.SecurityGroupRule), Egress: true, Protocol: Any, From: Any, To: Any, CIDR: anywhere4()}
}

func allowAll(egress bool) ACLEntry {
	return ACLEntry{Number: 100, Egress: egress, Allow: true, Protocol: Any, CIDR: anywhere4()}
}

// defaultDHCP returns the account's default DHCP options. It creates them if the account has none.
func (tx *Tx) defaultDHCP() *DHCPOptions {
	st := tx.state()
	for _, known := range recordsOf(st.dhcps, tx.account) {
		if o := require(tx, st.dhcps, known.ID); o != nil && o.Default {
			return o
		}
	}
	o := &DHCPOptions{ID: ids.New(ids.DHCPOptions), Account: tx.account, Default: true, Created: tx.now,
		Options: []DHCPOption{
			{Key: "domain-name", Values: []string{tx.s.PrivateDomain()}},
			{Key: "domain-name-servers", Values: []string{"AmazonProvidedDNS"}},
		}}
	create(tx, st.dhcps, o.ID, o)
	return o
}

// createSubnetRows creates a subnet. The caller has validated the arguments.
func (tx *Tx) createSubnetRows(vpc *VPC, zone string, cidr netip.Prefix, isDefault bool) *Subnet {
	sub := &Subnet{
		ID: ids.New(ids.Subnet), Account: tx.account, VPC: vpc.ID, Zone: zone, CIDR: cidr, DefaultForZone: isDefault,
		MapPublicIP: isDefault, ACL: vpc.DefaultACL, ACLAssociation: ids.New(ids.NetworkACLAssociation),
		Created: tx.now,
	}
	tx.use(vpc.ID, 1)
	tx.use(sub.ACL, 1)
	tx.count(quotaOf(vpc.ID, quotaSubnets), 1)
	create(tx, tx.state().subnets, sub.ID, sub)
	return sub
}

// createGatewayRows creates an internet gateway.
func (tx *Tx) createGatewayRows() *Gateway {
	gw := &Gateway{ID: ids.New(ids.InternetGateway), Account: tx.account, Created: tx.now}
	tx.count(quotaOf(tx.account, quotaGateways), 1)
	create(tx, tx.state().gateways, gw.ID, gw)
	return gw
}
