//go:build linux

package nft

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
)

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

func (a ACL) equal(o ACL) bool {
	return slices.Equal(a.Ingress, o.Ingress) && slices.Equal(a.Egress, o.Egress)
}

// compileACL returns a chain for each direction, which returns if a packet is allowed.
func compileACL(id string, a ACL) desiredObjects {
	return desiredObjects{chains: []chain{
		regular("ao_"+id, compileEntries(a.Egress, false, rejectOut)...),
		regular("ai_"+id, compileEntries(a.Ingress, true, rejectIn)...),
	}}
}

func compileEntries(entries []ACLEntry, ingress bool, reject string) (rules []rule) {
	for _, e := range entries {
		text, verdict := "deny", match{&expr.Counter{}, goTo(reject)}
		if e.Allow {
			text, verdict = "allow", one(returnVerdict())
		}
		// A service is the protocol and ports of a rule. One rule yields exactly one.
		s := services([]Rule{e.Rule})[0]
		r := rule{text: fmt.Sprintf("%s %s, peer %s", text, s.text, e.CIDR), exprs: within(e.CIDR, ingress)}
		r.service(s, verdict...)
		rules = append(rules, r)
	}
	return append(rules, verdict("all else", goTo(reject), one(&expr.Counter{})))
}

// allowsTCP reports whether the entries allow a TCP packet to a port. It mirrors the rules from compileEntries.
func allowsTCP(entries []ACLEntry, peer netip.Addr, port uint16) bool {
	for _, e := range entries {
		if e.CIDR.Contains(peer) &&
			(e.Protocol == Any || e.Protocol == TCP && e.From <= int(port) && int(port) <= e.To) {
			return e.Allow
		}
	}
	return false
}
