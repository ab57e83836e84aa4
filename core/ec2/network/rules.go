package network

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// The protocols that EC2 accepts by name.
const (
	ICMP   = 1
	TCP    = 6
	UDP    = 17
	ICMPv6 = 58
)

// RuleSpec is a rule with one peer, as it comes in a request.
type RuleSpec struct {
	Protocol   string // tcp, udp, icmp, icmpv6, a number, -1 or all
	From, To   *int
	IPv4       string // one of IPv4, IPv6, Group, GroupName and PrefixList is set
	IPv6       string
	Group      string
	GroupName  string
	Owner      string // the account of the group; optional
	Peering    string // peering that leads to the group; optional
	PrefixList string
	// Description is nil if the request has none.
	Description *string
}

// maxDescription is the maximum length of the description of a group, rule or interface, in bytes.
const maxDescription = 255

// descriptionRunes are the characters that descriptions may have besides letters, digits and spaces.
const descriptionRunes = "._-:/()#,@[]+=&;{}!$*"

// validDescription reports whether s has a valid length and character set for a description.
func validDescription(s string) bool {
	return len(s) <= maxDescription && strings.IndexFunc(s, func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && r != ' ' &&
			!strings.ContainsRune(descriptionRunes, r)
	}) < 0
}

// ParseProtocol parses the name or the number of a protocol.
func ParseProtocol(s string) (int, error) {
	switch strings.ToLower(s) {
	case "tcp":
		return TCP, nil
	case "udp":
		return UDP, nil
	case "icmp":
		return ICMP, nil
	case "icmpv6":
		return ICMPv6, nil
	case "-1", "all":
		return Any, nil
	}
	if n, err := strconv.ParseUint(s, 10, 8); err == nil {
		return int(n), nil
	}
	const shown = 64
	return 0, invalid("Invalid value '%s' for IP protocol. Unknown protocol.", s[:min(len(s), shown)])
}

// ProtocolName returns a protocol as EC2 shows it.
func ProtocolName(p int) string {
	switch p {
	case TCP:
		return "tcp"
	case UDP:
		return "udp"
	case ICMP:
		return "icmp"
	case ICMPv6:
		return "icmpv6"
	}
	return strconv.Itoa(p)
}

// ports validates the ports, or ICMP type and code, of a rule. It returns Any for values that have no meaning for the
// protocol.
func ports(protocol int, from, to *int) (int, int, error) {
	switch protocol {
	case TCP, UDP:
		switch {
		case from == nil || to == nil:
			return 0, 0, invalid("Invalid value 'Must specify both from and to ports with TCP/UDP.' for portRange.")
		case constraint.PortRange(*from, *to) != nil:
			return 0, 0, invalid("Invalid TCP/UDP port range (%d:%d)", *from, *to)
		}
		return *from, *to, nil
	case ICMP, ICMPv6:
		if from == nil && to == nil && protocol == ICMPv6 {
			return Any, Any, nil
		}
		switch {
		case from == nil || to == nil:
			return 0, 0, invalid("Invalid value 'Must specify both type and code with ICMP.' for portRange.")
		case constraint.ICMP(*from, *to) != nil:
			return 0, 0, invalid("ICMP type and code (%d:%d) are out of range", *from, *to)
		}
		return *from, *to, nil
	}
	return Any, Any, nil
}

// ruleCIDR parses the range of a rule and clears the host bits.
func ruleCIDR(text string, v6 bool) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	if err != nil || p.Addr().Is4() == v6 || p.Addr().Is4In6() {
		const shown = 64
		return p, invalid("CIDR block %s is malformed", text[:min(len(text), shown)])
	}
	return p.Masked(), nil
}

// rule validates a spec and returns the rule, without an id. If the rule refers to a group, the commit fails if that
// group is deleted meanwhile.
func (tx *Tx) rule(g *Group, egress bool, spec *RuleSpec) (Rule, error) {
	if spec.Protocol == "" {
		return Rule{}, invalid(
			"Invalid value 'null' for protocol. VPC security group rules must specify protocols explicitly.")
	}
	protocol, err := ParseProtocol(spec.Protocol)
	if err != nil {
		return Rule{}, err
	}
	r := Rule{Egress: egress, Protocol: protocol}
	if r.From, r.To, err = ports(protocol, spec.From, spec.To); err != nil {
		return r, err
	}
	if d := spec.Description; d != nil {
		if !validDescription(*d) {
			return r, invalid("Invalid rule description. Valid descriptions are strings less than 256 characters "+
				"from the following set:  a-zA-Z0-9. %s", descriptionRunes[1:])
		}
		r.Description = *d
	}
	switch {
	case spec.IPv4 != "":
		r.CIDR, err = ruleCIDR(spec.IPv4, false)
	case spec.IPv6 != "":
		r.CIDR, err = ruleCIDR(spec.IPv6, true)
	case spec.Group != "" || spec.GroupName != "":
		err = tx.setPeerGroup(g, &r, spec)
	case spec.PrefixList != "":
		r.PrefixList = spec.PrefixList
		_, err = tx.usableList(r.PrefixList)
	default:
		err = errs.New(errs.Invalid, MissingParameter,
			"The request must contain a source or destination: cidrIp, cidrIpv6, groupId or prefixListId")
	}
	return r, err
}

// changeRules is like [Service.change], for a decide function that calls [Tx.rule] with specs. It loads the account of
// a referenced security group only if the two groups' VPCs have an active peering.
func changeRules(
	ctx context.Context, s *Service, op, account, group string, specs []RuleSpec, decide func(*Tx) error,
) error {
	var named []string
	for i := range specs {
		// Without an index, all accounts are already in memory.
		if id := specs[i].Group; id != "" && s.index != nil {
			// The group may be given as ACCOUNT/ID.
			named = append(named, id[strings.IndexByte(id, '/')+1:])
		}
	}
	others, err := findAll(s, named, groupTable)
	if err != nil {
		return err
	}
	return changeWithPeers(ctx, s, op, account, func(st *state) (peers []string) {
		for _, other := range others {
			if g := orZero(st.groups, group); g.Account == account && st.peeringBetween(g.VPC, other.VPC) != nil {
				peers = append(peers, other.Account)
			}
		}
		return peers
	}, decide)
}

// setPeerGroup looks up the group that the rule r of g refers to. It also accepts the group of a stale rule of g, so
// that such a rule can be revoked.
func (tx *Tx) setPeerGroup(g *Group, r *Rule, spec *RuleSpec) error {
	st := tx.state()
	if spec.Peering != "" && !st.peerings.get(spec.Peering).visibleTo(tx.account) {
		return ids.NotFound(ids.Peering, errs.Clip(spec.Peering))
	}
	if r.Group = spec.Group; r.Group == "" {
		h := peek(tx, st.names, groupName(g.VPC, spec.GroupName))
		if h == nil {
			return ids.NotFound(ids.SecurityGroup, spec.GroupName)
		}
		r.Group = h.ID
	}
	owner := spec.Owner
	if account, id, ok := strings.Cut(r.Group, "/"); ok && owner == "" {
		owner, r.Group = account, id
	}
	if err := checkID(ids.SecurityGroup, r.Group); err != nil || r.Group == g.ID {
		return err
	}
	for _, have := range g.Rules {
		if have.Group == r.Group && st.isStale(g, &have) {
			r.GroupVPC, r.GroupAccount = have.GroupVPC, have.GroupAccount
			return nil
		}
	}
	switch other := require(tx, st.groups, r.Group); {
	case other == nil || owner != "" && owner != other.Account:
	case other.VPC == g.VPC:
		return nil
	case st.peeringBetween(g.VPC, other.VPC) != nil:
		r.GroupVPC, r.GroupAccount = other.VPC, other.Account
		return nil
	case other.Account == tx.account:
		return errs.New(errs.NotFound, "InvalidGroup.NotFound",
			"You have specified two resources that belong to different networks.").On(r.Group)
	}
	return ids.NotFound(ids.SecurityGroup, r.Group)
}

// IsStale reports whether a rule of g refers to a group of another VPC that is deleted or no longer peered.
func (s *Service) IsStale(g *Group, r *Rule) (bool, error) {
	err := s.rlockLoaded(func(st *state) []string {
		if st.peeringBetween(g.VPC, r.GroupVPC) == nil {
			return []string{g.Account}
		}
		return []string{g.Account, r.GroupAccount}
	})
	defer s.mu.RUnlock()
	return err == nil && s.mu.state.isStale(g, r), err
}

func (st *state) isStale(g *Group, r *Rule) bool {
	return r.GroupVPC != "" && (st.groups.get(r.Group) == nil || st.peeringBetween(g.VPC, r.GroupVPC) == nil)
}

// Peer returns the peer of a rule as text.
func (r *Rule) Peer() string {
	return cmp.Or(r.Group, r.PrefixList, r.CIDR.String())
}

// same reports whether two rules allow the same traffic. A group must not contain both.
func (r *Rule) same(o *Rule) bool {
	return r.Egress == o.Egress && r.Protocol == o.Protocol && r.From == o.From && r.To == o.To && r.CIDR == o.CIDR &&
		r.Group == o.Group && r.PrefixList == o.PrefixList
}

// text returns a rule as EC2 writes it in error messages.
func (r *Rule) text() string {
	name := strings.ToUpper(ProtocolName(r.Protocol))
	number := func(n int) string { return cmp.Or(map[int]string{Any: "ALL"}[n], strconv.Itoa(n)) }
	switch r.Protocol {
	case Any:
		name = "ALL"
	case TCP, UDP:
		name += fmt.Sprintf(", from port: %d, to port: %d", r.From, r.To)
	case ICMP, ICMPv6:
		name += fmt.Sprintf(", type: %s, code: %s", number(r.From), number(r.To))
	}
	return fmt.Sprintf("peer: %s, %s, ALLOW", r.Peer(), name)
}
