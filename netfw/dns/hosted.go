package dns

import (
	"context"
	"net/netip"
	"strings"

	"github.com/miekg/dns"
)

// Message is a DNS message.
type Message = dns.Msg

// Hosted looks up a question in the tenants' hosted zones, and returns the response code, authoritative flag and record
// sections. It returns nil if no zone visible to the client has the name. It does not follow CNAMEs. An error becomes
// SERVFAIL. For mayAsk, see PublicNames.Balancers.
type Hosted func(ctx context.Context, name string, qtype uint16, from Client, mayAsk func() bool) (*Message, error)

const maxCNAMEs = 8 // maximum length of a CNAME chain

// hosted fills the response m from the tenants' zones, and reports whether m is now final.
func (s *Server) hosted(m *dns.Msg, z *Zone, name string, from netip.Addr) bool {
	// On the public server, which has no network, tenants' zones cannot override the server's own domain.
	if z.Public.Hosted == nil || z.Network == "" && z.Domain != "" && strings.HasSuffix("."+name, "."+z.Domain) {
		return false
	}
	select {
	case s.hostedSlots <- struct{}{}:
		defer func() { <-s.hostedSlots }()
	default:
		m.Rcode = dns.RcodeServerFailure
		return true
	}
	ask := m.Question[0]
	found, err := z.Public.Hosted(s.done, ask.Name, ask.Qtype, Client{z.Network, from, z.Account}, s.lookups.Allow)
	if err != nil {
		m.Rcode = dns.RcodeServerFailure
		return true
	}
	// An instance's default PTR record applies unless a hosted zone overrides it.
	if a, _ := reverse(name); found == nil || len(found.Answer) == 0 && z.Addrs[a] != "" {
		return false
	}
	m.Rcode, m.Authoritative, m.Compress = found.Rcode, found.Authoritative, true
	m.Answer, m.Ns, m.Extra = found.Answer, found.Ns, found.Extra
	return true
}

// resolve answers or forwards a question. It follows the CNAMEs of the tenants' zones, because stub resolvers do not.
func (s *Server) resolve(q *dns.Msg, w dns.ResponseWriter, from netip.Addr, depth int) *dns.Msg {
	m := s.Respond(q, from)
	if m == nil {
		m = s.queryUpstream(q, w)
		if applies := s.zone().DNS64; applies != nil && applies(from) {
			m = s.synthesize(q, m, w)
		}
		return m
	}
	if q.IsEdns0() != nil {
		m.SetEdns0(maxUDPSize, false)
	}
	if len(m.Answer) != 1 || q.Question[0].Qtype == dns.TypeCNAME || q.Question[0].Qtype == dns.TypeANY {
		return m
	}
	cname, ok := m.Answer[0].(*dns.CNAME)
	if !ok {
		return m
	} else if depth == maxCNAMEs {
		return m.SetRcode(q, dns.RcodeServerFailure)
	}
	next := q.Copy()
	next.Question[0].Name = cname.Target
	// Without recursion, a target outside these zones is refused. The client then gets the CNAME alone.
	if rest := s.resolve(next, w, from, depth+1); rest.Rcode != dns.RcodeRefused ||
		m.RecursionAvailable && q.RecursionDesired {
		m.Rcode, m.Truncated, m.Answer, m.Ns = rest.Rcode, rest.Truncated, append(m.Answer, rest.Answer...), rest.Ns
	}
	return m
}
