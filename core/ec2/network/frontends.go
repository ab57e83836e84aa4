package network

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// FrontendRowPrefix is the key prefix of frontend rows. The ID of the load balancer follows.
const FrontendRowPrefix = RowPrefix + string(tagFrontend)

// BalancerRequester is the requester of the interfaces of load balancers.
const BalancerRequester = "amazon-elb"

// FrontendSpec holds the parameters of a frontend: a load balancer's network interfaces and addresses. ID, Description
// and Internal cannot change.
type FrontendSpec struct {
	ID          string // ID of the load balancer: app/NAME/HEX, net/NAME/HEX or classic/NAME/HEX
	Description string // description of the interfaces, such as "ELB app/NAME/HEX"
	Internal    bool   // the interfaces get no public IPv4 addresses
	Dualstack   bool   // each interface also has an IPv6 address
	Subnets     []FrontendSubnet
	// Groups are the ids of security groups. Without any, a network load balancer allows all traffic, and the other
	// types get the VPC's default group.
	Groups []string
	// ZoneAffinity is the percentage of DNS responses to guests that have only the addresses in the guest's zone.
	ZoneAffinity int
}

// FrontendSubnet requests an interface in a subnet. Address and Allocation have no effect on an interface that exists.
type FrontendSubnet struct {
	ID         string
	Address    netip.Addr // the private address; invalid means any free one
	IPv6       netip.Addr // invalid means any free one
	Allocation string     // an Elastic IP; empty means an automatic public address
}

// OfNetworkBalancer reports whether the interface belongs to a load balancer of the network type.
func (n *Interface) OfNetworkBalancer() bool { return isNetworkType(n.Balancer) }

func isNetworkType(id string) bool { return strings.HasPrefix(id, "net/") }

// PutFrontend creates or changes a frontend, and returns its interfaces, the oldest first. A public frontend needs
// an internet gateway (GatewayNotAttached).
func (tx *Tx) PutFrontend(spec FrontendSpec) (all []*Interface, err error) {
	err = tx.locked(func() error {
		st := tx.state()
		f := Frontend{ID: spec.ID, Account: tx.account, Internal: spec.Internal, Created: tx.now}
		if old := read(tx, st.frontends, spec.ID); old != nil {
			// Convert an older single-host record to per-node placement.
			f = *old.WithNodes(old.Nodes())
		}
		f.ZoneAffinity = spec.ZoneAffinity
		missing := slices.Clone(spec.Subnets)
		for _, id := range f.Interfaces {
			nic := read(tx, st.interfaces, id)
			if k := slices.IndexFunc(missing, func(s FrontendSubnet) bool { return s.ID == nic.Subnet }); k >= 0 {
				all, missing = append(all, nic.edit()), slices.Delete(missing, k, k+1)
			} else {
				tx.deleteInterface(nic)
			}
		}
		for _, s := range missing {
			nic, err := tx.createFrontendInterface(&f, s, spec.Description)
			if err != nil {
				return err
			}
			all = append(all, nic)
		}
		if len(all) == 0 {
			return invalid("A load balancer needs a subnet.")
		}
		f.Interfaces, f.Zones = nil, nil
		for _, nic := range all {
			f.Interfaces, f.Zones = append(f.Interfaces, nic.ID), append(f.Zones, nic.Zone)
			// setGroups would add the default group, which a network load balancer without groups must not get.
			if len(spec.Groups)+len(nic.Groups) > 0 || !isNetworkType(f.ID) {
				if err := tx.setGroups(nic, spec.Groups); err != nil {
					return err
				}
			}
			if err := tx.setFrontendIPv6(nic, spec); err != nil {
				return err
			}
			update(tx, st.interfaces, nic.ID, nic)
		}
		// Also works for an existing row: the condition from read is kept.
		create(tx, st.frontends, f.ID, f.WithNodes(f.Nodes()))
		return nil
	})
	return all, err
}

func (tx *Tx) createFrontendInterface(f *Frontend, s FrontendSubnet, description string) (*Interface, error) {
	sub, err := getOwned(tx, tx.state().subnets, s.ID, require)
	if err != nil {
		return nil, err
	}
	if f.VPC = cmp.Or(f.VPC, sub.VPC); f.VPC != sub.VPC {
		return nil, invalid("The subnets of a load balancer must belong to one VPC.")
	}
	nic, err := tx.createInterfaceRows(sub, nil,
		InterfaceSpec{Private: s.Address, Description: description, Requester: BalancerRequester})
	if err != nil {
		return nil, err
	}
	nic.Balancer, nic.RequesterManaged = f.ID, true
	switch {
	case f.Internal && s.Allocation != "":
		return nil, combination("An internal load balancer cannot have Elastic IP addresses.")
	case f.Internal:
		return nic, nil
	case s.Allocation != "":
		return nic, tx.mapLastAddresses(nic, []string{s.Allocation})
	}
	nic.AutoPublic = true
	if err := tx.requireGateway(nic.VPC); err != nil {
		return nic, err
	}
	return nic, tx.takeAutoPublic(nic)
}

// setFrontendIPv6 assigns or removes an interface's IPv6 address.
func (tx *Tx) setFrontendIPv6(nic *Interface, spec FrontendSpec) error {
	if spec.Dualstack == (len(nic.IPv6) > 0) {
		return nil
	}
	if !spec.Dualstack {
		tx.releaseExtra(nic.Subnet, nic.IPv6, nil)
		nic.IPv6 = nil
		return nil
	}
	s := spec.Subnets[slices.IndexFunc(spec.Subnets, func(s FrontendSubnet) bool { return s.ID == nic.Subnet })]
	return tx.assignExtra(peek(tx, tx.state().subnets, s.ID), nic, ExtraAddresses{IPv6: []netip.Addr{s.IPv6}}, nil)
}

// DeleteFrontend deletes a frontend, if it exists, and its interfaces. Elastic IPs stay allocated.
func (tx *Tx) DeleteFrontend(id string) error {
	return tx.locked(func() error {
		st := tx.state()
		f := read(tx, st.frontends, id)
		if f == nil {
			tx.row(tagFrontend, id).cond = condAbsent // the cache may lag behind the caller's view
			return nil
		}
		for _, nic := range f.Interfaces {
			tx.deleteInterface(read(tx, st.interfaces, nic))
		}
		drop(tx, st.frontends, id)
		return nil
	})
}

// label returns the first label of the DNS name.
func (f *Frontend) label() string {
	_, name, _ := strings.Cut(f.ID, "/")
	if f.Internal {
		name = "internal-" + name
	}
	return strings.ToLower(strings.ReplaceAll(name, "/", "-"))
}

func (st *state) indexFrontend(f *Frontend, edit func(x index, key, id string)) {
	for _, host := range f.Hosts() {
		edit(st.frontendsOn, host, f.ID)
	}
	edit(st.frontendNames, f.label(), f.ID)
}

// CountFrontendsOn returns the number of frontends assigned to a host.
func (s *Service) CountFrontendsOn(ctx context.Context, host string) (int, error) {
	found, err := listedAt(ctx, s, string(tagFrontend)+termOn, host, func(st *state) index {
		return st.frontendsOn
	})
	return len(found), err
}

func (c *Config) frontendDomain() string {
	return "elb." + cmp.Or(c.PublicDomain, c.privateDomain())
}

// FrontendName returns the name of a load balancer for [Service.ResolveFrontend].
func (s *Service) FrontendName(f *Frontend) string {
	return f.label() + "." + s.conf.frontendDomain()
}

// InFrontendDomain reports whether a DNS name, in lower case and without a final dot, could be that of a load balancer.
func (s *Service) InFrontendDomain(name string) bool {
	_, domain, _ := strings.Cut(name, ".")
	return domain == s.conf.frontendDomain()
}

// ResolveFrontend returns the addresses of the load balancer with a DNS name, which is in lower case and has no final
// dot. As in AWS, the name of an internal load balancer resolves to its private addresses for everybody who knows the
// name. A host whose partial metadata replica lacks any of the load balancer's interfaces gets no address. zone is the
// client's zone, or empty.
func (s *Service) ResolveFrontend(ctx context.Context, name, zone string) (all []netip.Addr, _ error) {
	label, domain, _ := strings.Cut(name, ".")
	if domain != s.conf.frontendDomain() {
		return nil, nil
	}
	named, err := listedAt(ctx, s, termLabel, label, func(st *state) index { return st.frontendNames })
	if err != nil {
		return nil, err
	}
	frontends, err := findAll(s, named, frontendTable)
	for _, f := range frontends {
		published := f.published(zone)
		nics, err := findAll(s, slices.Sorted(slices.Values(published)), interfaceTable)
		if err != nil || len(nics) < len(published) && kv.ShareOf(s.store) != nil {
			return nil, err
		}
		for _, nic := range nics {
			a := nic.Addresses[0]
			all = append(append(all, cmp.Or(a.Public, a.Private)), nic.IPv6...)
		}
	}
	return all, err
}

// published returns the interfaces to list in a DNS response for a client in zone. It prefers those that are served and
// not withdrawn, then those that are served, and falls back to all. With ZoneAffinity it may return only the one in
// zone.
func (f *Frontend) published(zone string) []string {
	var served, healthy []string
	for k, n := range f.Nodes() {
		if !n.Serves() {
			continue
		}
		served = append(served, n.Interface)
		if n.Withdrawn {
			continue
		}
		healthy = append(healthy, n.Interface)
		if f.Zones[k] == zone && rand.IntN(100) < f.ZoneAffinity {
			return []string{n.Interface}
		}
	}
	switch {
	case len(healthy) > 0:
		return healthy
	case len(served) > 0:
		return served
	}
	return f.Interfaces
}

// replaceFrontend stores f, unless its nodes are unchanged or the stored record no longer equals observed.
func (s *Service) replaceFrontend(ctx context.Context, op string, observed, f *Frontend) error {
	if slices.Equal(f.Nodes(), observed.Nodes()) {
		return nil
	}
	ctx = kv.WithReserve(ctx, kv.ReserveAll) // failover must work on a full disk
	return commitRows(ctx, s, op, []string{rowName(tagFrontend, f.ID)}, func(tx *Tx) error {
		if t := tx.state().frontends; unchanged(read(tx, t, f.ID), observed) {
			update(tx, t, f.ID, f)
		}
		return nil
	})
}

func (st *state) dnsName(c *Config, balancer string) string {
	switch f := st.frontends.get(balancer); {
	case f == nil:
		return ""
	case !f.Internal && c.PublicDomain == "":
		if nic := st.interfaces.get(f.Interfaces[0]); nic != nil {
			return nic.Addresses[0].Public.String()
		}
		return ""
	default:
		return f.label() + "." + c.frontendDomain()
	}
}
