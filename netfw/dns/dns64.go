package dns

import (
	"net"
	"slices"

	"github.com/miekg/dns"
)

// synthesize implements DNS64 (RFC 6147). If m, the response to q, shows that a name has no AAAA records, it returns a
// response with addresses derived from the A records. Otherwise, or if the client validates DNSSEC itself, it returns
// m.
func (s *Server) synthesize(q, m *dns.Msg, w dns.ResponseWriter) *dns.Msg {
	isAAAA := func(r dns.RR) bool { return r.Header().Rrtype == dns.TypeAAAA }
	validates := q.CheckingDisabled && q.IsEdns0() != nil && q.IsEdns0().Do()
	if q.Question[0].Qtype != dns.TypeAAAA || validates || m.Rcode != dns.RcodeSuccess || m.Truncated ||
		slices.ContainsFunc(m.Answer, isAAAA) {
		return m
	}
	forIPv4 := q.Copy()
	forIPv4.Question[0].Qtype = dns.TypeA
	out := s.queryUpstream(forIPv4, w)
	found := out.Answer
	out.Question, out.Answer, out.AuthenticatedData = q.Question, nil, false
	for _, r := range found {
		switch r := r.(type) {
		case *dns.CNAME, *dns.DNAME:
			out.Answer = append(out.Answer, r)
		case *dns.A:
			if r.A.IsGlobalUnicast() && !r.A.IsPrivate() { // as RFC 6052 demands for this prefix
				r.Hdr.Rrtype, r.Hdr.Ttl = dns.TypeAAAA, min(r.Hdr.Ttl, ttl)
				address := append(net.ParseIP("64:ff9b::")[:12], r.A.To4()...)
				out.Answer = append(out.Answer, &dns.AAAA{Hdr: r.Hdr, AAAA: address})
			}
		}
	}
	// A truncated response is passed on, so that the client retries over TCP.
	if !out.Truncated && !slices.ContainsFunc(out.Answer, isAAAA) {
		return m
	}
	return out
}
