//go:build linux

package nft

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// span is a range of ports or addresses in network byte order. It includes both ends.
type span struct{ from, to string }

// mergeSpans sorts spans and merges those that overlap or are adjacent.
func mergeSpans(spans []span) []span {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to)) })
	var out []span
	for _, s := range spans {
		if n := len(out); n > 0 {
			next, more := after(out[n-1].to)
			if !more || s.from <= next {
				out[n-1].to = max(out[n-1].to, s.to)
				continue
			}
		}
		out = append(out, s)
	}
	return out
}

// after returns the next value. It returns false for the last one.
func after(v string) (string, bool) {
	b := []byte(v)
	for i := len(b) - 1; i >= 0; i-- {
		b[i]++
		if b[i] != 0 {
			return string(b), true
		}
	}
	return "", false
}

// block returns a block of addresses as a span.
func block(p netip.Prefix) span {
	p = p.Masked()
	last := p.Addr().AsSlice()
	for bit := p.Bits(); bit < len(last)*8; bit++ {
		last[bit/8] |= 0x80 >> (bit % 8)
	}
	return span{string(p.Addr().AsSlice()), string(last)}
}

func ports(from, to int) span { return span{string(port(from)), string(port(to))} }

// spanSet is an anonymous set of spans that one rule uses. The kernel deletes it with the rule.
type spanSet struct {
	key    nftables.SetDatatype
	spans  []span
	marks  []uint32     // for a map, the value of each span
	lookup *expr.Lookup // gets the set's id when the transaction is sent
}

// elements returns the spans as the kernel expects them: an element for the beginning of each, and one for the first
// value after it.
func (s *spanSet) elements() []nftables.SetElement {
	out := make([]nftables.SetElement, 0, 2*len(s.spans)+1)
	if first := s.spans[0].from; !allBytes(first, 0) {
		out = append(out, nftables.SetElement{Key: make([]byte, len(first)), IntervalEnd: true})
	}
	for k, sp := range s.spans {
		out = append(out, nftables.SetElement{Key: []byte(sp.from)})
		if s.marks != nil {
			out[len(out)-1].Val = native32(s.marks[k])
		}
		if end, ok := after(sp.to); ok {
			out = append(out, nftables.SetElement{Key: []byte(end), IntervalEnd: true})
		}
	}
	return out
}

// add adds the set to a transaction, and tells its lookup the id.
func (s *spanSet) add(conn *nftables.Conn, table *nftables.Table, id uint32) error {
	set := &nftables.Set{
		Table: table, ID: id, Name: "__set%d", Anonymous: true, Constant: true, Interval: true, KeyType: s.key,
		IsMap: s.marks != nil, DataType: nftables.TypeMark,
	}
	s.lookup.SetID, s.lookup.SetName = set.ID, set.Name
	err := conn.AddSet(set, nil)
	// The library refuses to add to anonymous sets, but the kernel allows it until a rule uses the set.
	set.Anonymous = false
	elements := s.elements()
	for len(elements) > 0 && err == nil {
		n := min(len(elements), 2*maxSpans)
		if n < len(elements) && elements[n].IntervalEnd { // both ends of a span must be in one message
			n++
		}
		err, elements = conn.SetAddElements(set, elements[:n]), elements[n:]
	}
	return err
}

// maxSpans is the maximum number of spans in one message. The elements must fit into one netlink attribute of 64 KiB.
const maxSpans = 400

// service is the protocol and ports that a rule allows, without the peer.
type service struct {
	protocol int
	from, to int    // ICMP type and code
	ports    []span // for TCP and UDP; nil means all
	text     string
}

// services returns the services of the rules for one peer. The ports of all TCP rules become one service, and so do
// those of all UDP rules.
func services(rules []Rule) []service {
	var out []service
	spans := map[int][]span{}
	seen := map[string]bool{}
	add := func(s service) {
		if !seen[s.text] {
			seen[s.text] = true
			out = append(out, s)
		}
	}
	for _, r := range rules {
		switch r.Protocol {
		case TCP, UDP:
			spans[r.Protocol] = append(spans[r.Protocol], ports(r.From, r.To))
		case ICMP, ICMPv6:
			add(service{
				r.Protocol, r.From, r.To, nil,
				fmt.Sprintf("%s %d/%d", map[int]string{ICMP: "icmp", ICMPv6: "icmpv6"}[r.Protocol], r.From, r.To),
			})
		case Any:
			add(service{Any, 0, 0, nil, "all"})
		default:
			add(service{r.Protocol, 0, 0, nil, "protocol " + strconv.Itoa(r.Protocol)})
		}
	}
	for proto, name := range map[int]string{TCP: "tcp", UDP: "udp"} {
		for part := range slices.Chunk(mergeSpans(spans[proto]), maxSpans) {
			texts := make([]string, len(part))
			for i, s := range part {
				texts[i] = portText(s)
			}
			add(service{proto, 0, 0, part, name + " " + strings.Join(texts, ",")})
		}
	}
	slices.SortFunc(out, func(a, b service) int { return cmp.Compare(a.text, b.text) })
	return out
}

func portText(s span) string {
	from, to := int(s.from[0])<<8|int(s.from[1]), int(s.to[0])<<8|int(s.to[1])
	if from == to {
		return strconv.Itoa(from)
	}
	return fmt.Sprintf("%d-%d", from, to)
}

// compileRules converts the rules of a group to as few nftables rules as possible: one for each service with all
// address blocks that may use it, and one for each combination of service and peer group. Few rules matter, because the
// kernel checks all of them again whenever a chain changes.
func compileRules(rules []Rule, ingress bool) []rule {
	byPeer := map[netip.Prefix][]Rule{}
	byGroup := map[string][]Rule{}
	for _, r := range rules {
		if r.Group != "" {
			byGroup[r.Group] = append(byGroup[r.Group], r)
		} else {
			byPeer[r.CIDR.Masked()] = append(byPeer[r.CIDR.Masked()], r)
		}
	}
	// An egress rule allows a packet by clearing its mark, because accept would skip the receiver's groups.
	direction, allow := " to ", append(setMark(0), returnVerdict())
	if ingress {
		direction, allow = " from ", one(accept())
	}
	type use struct {
		service
		v4     bool
		blocks []span
	}
	uses := map[string]*use{}
	for peer, theirs := range byPeer {
		for _, s := range services(theirs) {
			v4 := peer.Addr().Is4()
			key := fmt.Sprintf("%v %s", v4, s.text)
			if uses[key] == nil {
				uses[key] = &use{service: s, v4: v4}
			}
			uses[key].blocks = append(uses[key].blocks, block(peer))
		}
	}
	var out []rule
	for _, u := range uses {
		for part := range slices.Chunk(mergeSpans(u.blocks), maxSpans) {
			texts := make([]string, len(part))
			for i, b := range part {
				texts[i] = blockText(b)
			}
			r := rule{text: u.text + direction + strings.Join(texts, ",")}
			r.match(family(u.v4)...)
			r.within(loadAddr(u.v4, ingress), addrType(u.v4), part)
			r.service(u.service, allow...)
			out = append(out, r)
		}
	}
	for group, theirs := range byGroup {
		for _, s := range services(theirs) {
			members := memberRules(group, ingress)
			if ingress {
				members = append(members, throughBalancer(group))
			}
			for _, r := range members {
				r.text = s.text + direction + r.text
				r.service(s, allow...)
				out = append(out, r)
			}
		}
	}
	slices.SortFunc(out, func(a, b rule) int { return cmp.Compare(a.text, b.text) })
	for i := range out {
		out[i].text = shorten(out[i].text)
	}
	return out
}

// memberRules returns rules without a verdict, one of which matches if the source or the destination of a packet is a
// member of a group.
func memberRules(group string, source bool) []rule {
	v4, v6 := memberSet(group, true).name, memberSet(group, false).name
	return []rule{
		{text: "@" + v4, exprs: inSet(v4, true, source)}, {text: "@" + v6, exprs: inSet(v6, false, source)},
		{text: "@" + v6 + ", by prefix", exprs: append(ipv6(), loadAddr(false, source), toPrefixKey(reg),
			&expr.Lookup{SourceRegister: reg, SetName: v6})},
	}
}

func addrType(v4 bool) nftables.SetDatatype {
	if v4 {
		return nftables.TypeIPAddr
	}
	return nftables.TypeIP6Addr
}

func blockText(s span) string {
	from, _ := netip.AddrFromSlice([]byte(s.from))
	to, _ := netip.AddrFromSlice([]byte(s.to))
	for bits := range from.BitLen() + 1 {
		if p := netip.PrefixFrom(from, bits); p.Masked() == p && block(p) == s {
			return p.String()
		}
	}
	return from.String() + "-" + to.String()
}

// maxText is the maximum length of a comment that the kernel and nft accept, less the space for a checksum.
const maxText = 100

// shorten shortens long texts. A checksum at the end keeps different texts different.
func shorten(s string) string {
	if len(s) <= maxText {
		return s
	}
	sum := sha256.Sum256([]byte(s))
	return s[:maxText-21] + "... #" + hex.EncodeToString(sum[:8])
}

func (r *rule) match(m ...expr.Any) { r.exprs = append(r.exprs, m...) }

// within adds expressions that match a loaded value against spans. It adds none if the spans include every value, a
// comparison if that is enough, and a set otherwise.
func (r *rule) within(loaded expr.Any, key nftables.SetDatatype, spans []span) {
	if len(spans) == 1 {
		s := spans[0]
		switch {
		case allBytes(s.from, 0) && allBytes(s.to, 0xff):
			return
		case s.from == s.to:
			r.match(loaded, equal([]byte(s.from)))
		default:
			r.match(loaded, &expr.Cmp{Op: expr.CmpOpGte, Register: reg, Data: []byte(s.from)},
				&expr.Cmp{Op: expr.CmpOpLte, Register: reg, Data: []byte(s.to)})
		}
		return
	}
	l := &expr.Lookup{SourceRegister: reg}
	r.match(loaded, l)
	r.sets = append(r.sets, &spanSet{key: key, spans: spans, lookup: l})
}

// service adds expressions that match a service, and the verdict.
func (r *rule) service(s service, verdict ...expr.Any) {
	switch s.protocol {
	case Any:
	case TCP, UDP:
		r.match(protocol(s.protocol)...)
		r.within(load(expr.PayloadBaseTransportHeader, 2, 2), nftables.TypeInetService, s.ports)
	case ICMP, ICMPv6:
		r.match(icmp(s.protocol, s.from, s.to)...)
	default:
		r.match(protocol(s.protocol)...)
	}
	r.match(verdict...)
}

// allBytes reports whether all bytes of s are b.
func allBytes(s string, b byte) bool { return bytes.Count([]byte(s), []byte{b}) == len(s) }

// trimZero returns a name without the zero bytes at its end.
func trimZero(b []byte) []byte {
	if i := bytes.IndexByte(b, 0); i >= 0 {
		return b[:i]
	}
	return b
}
