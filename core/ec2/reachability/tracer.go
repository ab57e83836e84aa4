package reachability

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/dataplane"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// Guest describes how a guest handles packets that are routed to it but addressed elsewhere.
type Guest uint8

// The kinds of guests. Forwarded packets leave through the interface that received them.
const (
	Receives    Guest = iota // the packet ends there
	Forwards                 // forwards the packet unchanged
	Masquerades              // applies source NAT to its first address of that family, keeping the port
)

// Config holds the dependencies and settings of a Tracer.
type Config struct {
	Network *network.Service
	// Runs reports whether a host serves an interface. nil means that all are served.
	Runs func(*network.Interface) bool
	// Guest returns the kind of the guest behind an interface. nil means Receives.
	Guest func(iface string) Guest
	// EndpointPort is the TCP port at netfw.EndpointAddr. 0 means that guests have no endpoint.
	EndpointPort int
	// Barrier lists the destinations that the operator blocks on all hosts, without its Services. nil blocks nothing.
	Barrier *netfw.Barrier
	// Account, unless empty, keeps the VPCs of all other accounts from being read. A packet for such a VPC ends
	// AtPeering or AtInternet, and the reply begins there.
	Account string
}

// Tracer traces packets. It reads each VPC once, when the first packet gets there. It is not safe for concurrent use.
type Tracer struct {
	cfg  Config
	vpcs map[string]*vpc
	only string // if set, the only VPC that may be read

	readErr error // the first failure to read a record, which makes the results worthless
}

// New returns a Tracer.
func New(cfg Config) *Tracer { return &Tracer{cfg: cfg, vpcs: map[string]*vpc{}} }

// vpc is an indexed data plane plan for a whole VPC, as if all its interfaces were on one host.
type vpc struct {
	*dataplane.Plan
	byID             map[string]*nic
	byAddr, byPublic map[netip.Addr]*nic
	groups           map[string]int          // positions in the plan
	peered           map[netip.Addr][]string // the groups of peered networks, by member
	nextHops         map[string]bool
}

// nic is an interface in its VPC.
type nic struct {
	*netfw.Interface
	record *network.Interface
	vpc    *vpc
	subnet int // position in the plan
}

// vpc returns a VPC's plan, loading it on first use. It returns nil if the VPC has no interface or may not be read.
func (t *Tracer) vpc(id string) *vpc {
	v, ok := t.vpcs[id]
	if ok {
		return v
	}
	record, err := t.cfg.Network.AnyVPC(id)
	if record != nil && t.mayRead(record) {
		v, err = t.readVPC(record)
		t.vpcs[id] = v
	}
	t.readErr = cmp.Or(t.readErr, err)
	return v
}

func (t *Tracer) readVPC(record *network.VPC) (*vpc, error) {
	nets, err := t.cfg.Network.Account(record.Account)
	if err != nil {
		return nil, err
	}
	defer nets.Release()
	d, err := t.cfg.Network.Desired(nets.InterfaceIDs(network.InVPC, record.ID))
	if err != nil || len(d.VPCs) == 0 {
		return nil, err
	}
	return indexVPC(dataplane.Translate(t.cfg.Network, &d.VPCs[0], nil)), nil
}

// vpcAt returns the id of the VPC that has a public address, or "".
func (t *Tracer) vpcAt(a netip.Addr) string {
	id, err := t.cfg.Network.VPCAt(a)
	t.readErr = cmp.Or(t.readErr, err)
	return id
}

func (t *Tracer) mayRead(v *network.VPC) bool {
	return v != nil && (t.cfg.Account == "" || v.Account == t.cfg.Account) && (t.only == "" || v.ID == t.only)
}

func indexVPC(p *dataplane.Plan) *vpc {
	v := &vpc{Plan: p, byID: map[string]*nic{}, byAddr: map[netip.Addr]*nic{}, byPublic: map[netip.Addr]*nic{},
		groups: map[string]int{}, peered: map[netip.Addr][]string{}, nextHops: map[string]bool{}}
	for k, record := range p.Desired.Interfaces {
		n := &nic{&p.Network.Interfaces[k], record, v,
			slices.IndexFunc(p.Network.Subnets, func(s netfw.Subnet) bool { return s.ID == record.Subnet })}
		v.byID[n.ID] = n
		for _, a := range n.Addresses {
			v.byAddr[a.IP] = n
			if a.Public.IsValid() {
				v.byPublic[a.Public] = n
			}
		}
	}
	for k, g := range p.Network.Groups {
		v.groups[g.ID] = k
		for _, a := range g.Remote {
			v.peered[a] = append(v.peered[a], g.ID)
		}
	}
	for _, table := range p.Network.Routes {
		for _, r := range table {
			v.nextHops[r.Target.ID] = true
		}
	}
	return v
}

// find looks up an address, or else the delegated prefix that contains the address.
func find[T any](m map[netip.Addr]T, a netip.Addr) T {
	if found, ok := m[a]; ok {
		return found
	}
	return m[constraint.PrefixKey(a)]
}

func (t *Tracer) nic(id string) *nic {
	record, err := t.cfg.Network.AnyInterface(id)
	t.readErr = cmp.Or(t.readErr, err)
	if record != nil && t.vpc(record.VPC) != nil {
		return t.vpc(record.VPC).byID[id]
	}
	return nil
}

func (t *Tracer) runs(n *nic) bool {
	return n != nil && !n.record.IsDetaching() && (t.cfg.Runs == nil || t.cfg.Runs(n.record))
}

// trusts reports whether the firewall treats an address as internal, and so protects it from spoofing.
func (v *vpc) trusts(a netip.Addr) bool {
	return dataplane.Block(v.Network.CIDRs, a).IsValid() || find(v.peered, a) != nil
}

func (v *vpc) isMember(group string, a netip.Addr) bool {
	if n := find(v.byAddr, a); n != nil {
		return slices.Contains(n.Groups, group)
	}
	return slices.Contains(find(v.peered, a), group)
}

func (n *nic) owns(a netip.Addr) bool { return find(n.vpc.byAddr, a) == n }

func (n *nic) inSubnet(a netip.Addr) bool {
	return dataplane.Within(&n.vpc.Network.Subnets[n.subnet], a)
}

func (n *nic) table() string { return n.vpc.Network.Subnets[n.subnet].RouteTable }

func (n *nic) routes() netfw.RouteTable { return n.vpc.Network.Routes[n.table()] }

// address returns the first address that matches, or the zero value.
func (n *nic) address(match func(netfw.Address) bool) netfw.Address {
	if k := slices.IndexFunc(n.Addresses, match); k >= 0 {
		return n.Addresses[k]
	}
	return netfw.Address{}
}

// first returns the interface's first address in the same family as like.
func (n *nic) first(like netip.Addr) netip.Addr {
	return n.address(func(a netfw.Address) bool { return a.IP.Is4() == like.Is4() }).IP
}

// internetGateway returns the id of the gateway that translates the interface's public IPv4 addresses, if any.
func (n *nic) internetGateway() string {
	for _, r := range n.routes() {
		if r.Target.Kind == netfw.InternetGateway && r.Destination.Addr().Is4() {
			return r.Target.ID
		}
	}
	return ""
}

// public returns the public address that a private IPv4 address is translated to, or the zero value.
func (n *nic) public(private netip.Addr) netip.Addr {
	if n.internetGateway() == "" {
		return netip.Addr{}
	}
	return n.address(func(a netfw.Address) bool { return a.IP == private }).Public
}

// hop returns a Hop for the component id, as evaluated for this interface.
func (n *nic) hop(id string, egress bool) Hop {
	return Hop{ID: id, VPC: n.record.VPC, Subnet: n.Subnet, Interface: n.ID, Owner: n.Instance, Egress: egress}
}
