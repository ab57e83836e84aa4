package nft

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// ACL filters the packets that enter or leave a subnet, replies too. The first entry that matches decides, and a packet
// that matches none is dropped.
type ACL struct{ Ingress, Egress []ACLEntry }

// ACLEntry allows or denies the packets of a rule, whose peer must be a block.
type ACLEntry struct {
	Rule
	Allow bool
}

// Validate returns an error if an entry is invalid.
func (a ACL) Validate() error {
	for _, e := range slices.Concat(a.Ingress, a.Egress) {
		if e.Group != "" {
			return fmt.Errorf("%w: an ACL names the group %q", ErrInvalid, e.Group)
		}
		if err := e.Validate(); err != nil {
			return err
		}
	}
	return nil
}

// Route says whether packets for a block may leave by the uplink.
type Route struct {
	Destination netip.Prefix
	Drop        bool
}

// Subnet is a subnet with a valid ACL or with routes. Its slices must not be changed after Apply.
type Subnet struct {
	ID     string
	Blocks []netip.Prefix
	Taps   []string
	ACL    *ACL // nil lets everything pass
	// Routes apply to the packets that the subnet sends to the uplink. The first match decides; without a match a
	// packet passes.
	Routes []Route
}

func (s Subnet) equal(o Subnet) bool {
	sameACL := s.ACL == o.ACL ||
		s.ACL != nil && o.ACL != nil && slices.Equal(s.ACL.Ingress, o.ACL.Ingress) &&
			slices.Equal(s.ACL.Egress, o.ACL.Egress)
	return sameACL && s.ID == o.ID && slices.Equal(s.Blocks, o.Blocks) && slices.Equal(s.Taps, o.Taps) &&
		slices.Equal(s.Routes, o.Routes)
}

// Maps from an interface to a chain of its subnet. The source address cannot be the key, because guests without the
// source check may choose it.
const (
	aclOut = "acl_out"
	aclIn  = "acl_in"
)

// aclChanges adds the ACLs to the plan, as one unit, if any has changed.
func (t *Table) aclChanges(p *plan, want []Subnet) {
	if t.mu.aclsStale = !slices.EqualFunc(t.mu.subnets, want, Subnet.equal); t.mu.aclsStale {
		u := compileACLs(want)
		p.changes = append(p.changes, change{"ACLs", &u, func() { t.mu.subnets, t.mu.aclsStale = want, false }})
	}
}

// compileACLs returns a base chain that runs before the chain of the security groups. Without ACLs there is no such
// chain, and so no cost per packet.
func compileACLs(subnets []Subnet) (u desiredObjects) {
	if len(subnets) == 0 {
		return u
	}
	u.chains = []chain{{object{inet, "acls"}, &hook{
		nftables.ChainTypeFilter, nftables.ChainHookForward, -20, nftables.ChainPolicyAccept,
	}, []rule{
		{text: "by the sender's subnet", exprs: match{loadMeta(expr.MetaKeyIIFNAME), verdictOf(aclOut)}},
		{text: "by the receiver's subnet", exprs: match{loadMeta(expr.MetaKeyOIFNAME), verdictOf(aclIn)}},
	}}}
	u.chains = append(u.chains, endpointACLs()...)
	for _, s := range subnets {
		var out, in []rule
		if len(s.Routes) > 0 {
			routes := "r_" + s.ID
			u.chains = append(u.chains, chain{object{inet, routes}, nil, compileRoutes(s.Routes)})
			out = []rule{{text: "to the uplink, by " + routes,
				exprs: join(oif(Uplink), one(jump(routes)))}}
		}
		if s.ACL != nil {
			out = append(out, compileEntries(s.Blocks, s.ACL.Egress, false)...)
			in = compileEntries(s.Blocks, s.ACL.Ingress, true)
		}
		u.chains = append(u.chains, chain{object{inet, "o_" + s.ID}, nil, out},
			chain{object{inet, "i_" + s.ID}, nil, in})
		for _, tap := range s.Taps {
			name := string(ifname(tap))
			u.elements = append(u.elements, element{object{inet, aclOut}, name, "o_" + s.ID},
				element{object{inet, aclIn}, name, "i_" + s.ID})
		}
	}
	return u
}

func compileRoutes(routes []Route) (rules []rule) {
	for _, r := range routes {
		text, verdict := "route ", one(returnVerdict())
		if r.Drop {
			text, verdict = "blackhole ", match{&expr.Counter{}, drop()}
		}
		rules = append(rules, rule{
			text: text + r.Destination.String(), exprs: join(within(r.Destination, false), verdict),
		})
	}
	return rules
}

func compileEntries(own []netip.Prefix, entries []ACLEntry, ingress bool) (rules []rule) {
	for _, p := range own {
		rules = append(rules, rule{text: "within " + p.String(), exprs: append(within(p, ingress), returnVerdict())})
	}
	for _, e := range entries {
		text, verdict := "deny", match{&expr.Counter{}, drop()}
		if e.Allow {
			text, verdict = "allow", one(returnVerdict())
		}
		s := services([]Rule{e.Rule})[0]
		r := rule{text: fmt.Sprintf("%s %s, peer %s", text, s.text, e.CIDR), exprs: within(e.CIDR, ingress)}
		r.service(s, verdict...)
		rules = append(rules, r)
	}
	return append(rules, rule{text: "all else", exprs: match{&expr.Counter{}, drop()}})
}
