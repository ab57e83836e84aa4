// Package dns is the DNS resolver of a network. It knows the names of the instances and forwards all other questions to
// other resolvers.
//
// Questions about names and addresses of the network are answered from the Zone only and never forwarded. Guests can
// only use a limited amount of memory and time: questions beyond the limits are refused.
//
// The sockets must be made by Listen inside the network's namespace. Questions are forwarded from the process's
// namespace. The package does not know where the names come from.
package dns

import (
	"context"
	"encoding/hex"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/time/rate"
)

// Zone holds the names that the resolver knows. Do not change it after it was passed to a Server.
type Zone struct {
	// Domain is the domain of the instances, without a final dot.
	Domain string
	// Names maps names, in lower case and without a final dot, to their addresses. A first label "*" matches
	// any one label.
	Names map[string][]netip.Addr
	// Addrs maps addresses to their names.
	Addrs map[netip.Addr]string
	// Blocks are the blocks of the network. An address in them that has no name does not exist for the resolver.
	Blocks []netip.Prefix
	// Public resolves the names of public addresses that are not in Names.
	Public PublicNames
	// Network and Account are the ids of the network and of its owner, for Public.
	Network, Account string
	// DNS64 reports whether a guest gets synthesized IPv6 addresses for forwarded names. It may be nil.
	DNS64 func(guest netip.Addr) bool
}

// Limits of the resolver of one network.
const (
	inFlight   = 256 // forwarded questions at a time
	ttl        = 60  // time to live of answers, in seconds
	timeout    = 2 * time.Second
	maxUDPSize = 4096
	// maxPublicUDPSize limits what a question with a forged source can make a public server send.
	maxPublicUDPSize = 1232

	lookupRate, lookupBurst = 20, 100 // per-second limit on name lookups that may query another node
)

// Sockets holds the sockets that a resolver listens on.
type Sockets struct {
	UDP net.PacketConn
	TCP net.Listener
}

// Listen returns the sockets of a resolver, for IPv4 or IPv6. Call it inside the network's namespace.
func Listen(ctx context.Context, ipv6 bool) (Sockets, error) {
	family := "4"
	if ipv6 {
		family = "6"
	}
	var lc net.ListenConfig
	udp, err := lc.ListenPacket(ctx, "udp"+family, ":53")
	if err != nil {
		return Sockets{}, err
	}
	tcp, err := lc.Listen(ctx, "tcp"+family, ":53")
	if err != nil {
		return Sockets{}, errors.Join(err, udp.Close())
	}
	return Sockets{udp, tcp}, nil
}

// Limits holds the limits for each guest. The functions are called with the guest's address. Nil functions set no
// limit.
type Limits struct {
	Packet func(net.Addr) bool // reports whether the guest may send another packet
	// whether the guest may have another socket; leave is called when it is closed
	Socket func(net.Addr) (leave func(), ok bool)
}

// Server is the DNS resolver of one network.
type Server struct {
	limits   Limits
	zone     func() *Zone
	upstream func() []string
	// slots limits concurrent forwarded questions, and hostedSlots concurrent hosted zone lookups.
	slots    chan struct{}
	lookups  *rate.Limiter
	udp, tcp *dns.Server
	done     context.Context
	stop     context.CancelFunc
	closeUDP func() error
	closeTCP func() error

	hostedSlots chan struct{}
}

// New returns a Server. zone returns the names of the network, and upstream the addresses, with ports, of the resolvers
// to forward to. Both are called for every question. If upstream is nil, nothing is forwarded.
func New(s Sockets, zone func() *Zone, upstream func() []string, limits Limits) *Server {
	if limits.Packet == nil {
		limits.Packet = func(net.Addr) bool { return true }
	}
	if limits.Socket == nil {
		limits.Socket = func(net.Addr) (func(), bool) { return func() {}, true }
	}
	srv := &Server{
		limits: limits, zone: zone, upstream: upstream, slots: make(chan struct{}, inFlight), closeUDP: s.UDP.Close,
		closeTCP: s.TCP.Close, lookups: rate.NewLimiter(lookupRate, lookupBurst),
		hostedSlots: make(chan struct{}, inFlight),
	}
	srv.done, srv.stop = context.WithCancel(context.Background())
	h := dns.HandlerFunc(srv.serve)
	srv.udp = &dns.Server{PacketConn: s.UDP, Handler: h, UDPSize: maxUDPSize,
		DecorateReader: func(r dns.Reader) dns.Reader { return limitedReader{r, limits.Packet} }}
	srv.tcp = &dns.Server{Listener: s.TCP, Handler: h, ReadTimeout: 5 * time.Second, WriteTimeout: 5 * time.Second,
		IdleTimeout: func() time.Duration { return 10 * time.Second }, MaxTCPQueries: 128}
	return srv
}

// Serve answers questions until Close is called.
func (s *Server) Serve() error {
	errs := make(chan error, 2)
	go func() { errs <- s.udp.ActivateAndServe() }()
	go func() { errs <- s.tcp.ActivateAndServe() }()
	err := errors.Join(<-errs, <-errs)
	if s.done.Err() != nil {
		return nil
	}
	return err
}

// limitedReader drops the packets of guests that exceed their limit.
type limitedReader struct {
	dns.Reader
	more func(net.Addr) bool
}

// ReadUDP implements dns.Reader. For a dropped packet it returns an empty message, which the server ignores and whose
// buffer it reuses.
func (r limitedReader) ReadUDP(conn *net.UDPConn, timeout time.Duration) ([]byte, *dns.SessionUDP, error) {
	m, from, err := r.Reader.ReadUDP(conn, timeout)
	if err == nil && !r.more(from.RemoteAddr()) {
		m = m[:0]
	}
	return m, from, err
}

// Close stops Serve.
func (s *Server) Close() {
	s.stop()
	// Shutdown waits for the handlers, which wait for other resolvers. Closing the sockets first makes them end soon.
	_ = s.closeUDP()
	_ = s.closeTCP()
	_ = s.udp.Shutdown()
	_ = s.tcp.Shutdown()
}

func (s *Server) serve(w dns.ResponseWriter, q *dns.Msg) {
	udp := w.LocalAddr().Network() == "udp"
	if !udp && !s.limits.Packet(w.RemoteAddr()) { // limitedReader has counted a query by UDP
		_ = w.WriteMsg(new(dns.Msg).SetRcode(q, dns.RcodeRefused))
		return
	}
	from, _ := netip.ParseAddrPort(w.RemoteAddr().String()) // the kernel supplies this address, so it always parses
	m := s.resolve(q, w, from.Addr(), 0)
	// Only the public server has no upstream. Its smaller limit curbs amplification attacks.
	if udp && s.upstream == nil {
		m.Truncate(min(maxResponseSize(q), maxPublicUDPSize))
	} else if udp {
		m.Truncate(maxResponseSize(q))
	}
	_ = w.WriteMsg(m)
}

// maxResponseSize returns the maximum size of a UDP response to q.
func maxResponseSize(q *dns.Msg) int {
	size := dns.MinMsgSize
	if o := q.IsEdns0(); o != nil {
		size = min(max(int(o.UDPSize()), size), maxUDPSize)
	}
	return size
}

// Respond returns the response to a question about the zone, or nil if the question must be forwarded.
func (s *Server) Respond(q *dns.Msg, from netip.Addr) *dns.Msg {
	m := new(dns.Msg)
	if q.Opcode != dns.OpcodeQuery || len(q.Question) != 1 {
		return m.SetRcode(q, dns.RcodeNotImplemented)
	}
	m.SetReply(q)
	m.RecursionAvailable = s.upstream != nil
	ask := q.Question[0]
	// Other servers allow zone transfers by the source address, which would be that of the host.
	if ask.Qclass != dns.ClassINET || ask.Qtype == dns.TypeAXFR || ask.Qtype == dns.TypeIXFR {
		return m.SetRcode(q, dns.RcodeRefused)
	}
	z := s.zone()
	name := strings.ToLower(strings.TrimSuffix(ask.Name, "."))
	head := dns.RR_Header{Name: ask.Name, Class: dns.ClassINET, Ttl: ttl}
	if addrs, ok, err := s.addresses(z, name, from); err != nil {
		return m.SetRcode(q, dns.RcodeServerFailure)
	} else if ok {
		m.Authoritative = true
		for _, a := range addrs {
			switch {
			case a.Is4() && (ask.Qtype == dns.TypeA || ask.Qtype == dns.TypeANY):
				head.Rrtype = dns.TypeA
				m.Answer = append(m.Answer, &dns.A{Hdr: head, A: a.AsSlice()})
			case a.Is6() && (ask.Qtype == dns.TypeAAAA || ask.Qtype == dns.TypeANY):
				head.Rrtype = dns.TypeAAAA
				m.Answer = append(m.Answer, &dns.AAAA{Hdr: head, AAAA: a.AsSlice()})
			}
		}
		return m
	}
	// Next, try the tenants' Route 53 hosted zones.
	if s.hosted(m, z, name, from) {
		return m
	}
	if a, ok := reverse(name); ok {
		if host, ok := z.Addrs[a]; ok {
			m.Authoritative = true
			if ask.Qtype == dns.TypePTR || ask.Qtype == dns.TypeANY {
				head.Rrtype = dns.TypePTR
				m.Answer = append(m.Answer, &dns.PTR{Hdr: head, Ptr: dns.Fqdn(host)})
			}
			return m
		}
		for _, b := range z.Blocks {
			if b.Contains(a) {
				return m.SetRcode(q, dns.RcodeNameError)
			}
		}
	}
	if z.Domain != "" && (name == z.Domain || strings.HasSuffix(name, "."+z.Domain)) {
		m.Authoritative = true
		if name == z.Domain {
			return m
		}
		return m.SetRcode(q, dns.RcodeNameError)
	}
	return nil
}

// reverse returns the address in a name such as 5.0.0.10.in-addr.arpa, or in a name below ip6.arpa.
func reverse(name string) (netip.Addr, bool) {
	if rest, ok := strings.CutSuffix(name, ".ip6.arpa"); ok {
		digits := strings.Split(rest, ".")
		slices.Reverse(digits)
		b, err := hex.DecodeString(strings.Join(digits, ""))
		a, _ := netip.AddrFromSlice(b)
		return a, err == nil && len(digits) == 32 && a.Is6()
	}
	rest, ok := strings.CutSuffix(name, ".in-addr.arpa")
	if !ok {
		return netip.Addr{}, false
	}
	parts := strings.Split(rest, ".")
	if len(parts) != 4 {
		return netip.Addr{}, false
	}
	a, err := netip.ParseAddr(parts[3] + "." + parts[2] + "." + parts[1] + "." + parts[0])
	return a, err == nil && a.Is4()
}

// queryUpstream forwards a question to the other resolvers, sequentially. If none of them answers, it returns a
// response with an error.
func (s *Server) queryUpstream(q *dns.Msg, w dns.ResponseWriter) *dns.Msg {
	fail := func(code int) *dns.Msg {
		m := new(dns.Msg).SetRcode(q, code)
		m.RecursionAvailable = s.upstream != nil
		return m
	}
	if !q.RecursionDesired || s.upstream == nil {
		return fail(dns.RcodeRefused)
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	default:
		return fail(dns.RcodeRefused)
	}
	leave, ok := s.limits.Socket(w.RemoteAddr())
	if !ok {
		return fail(dns.RcodeRefused)
	}
	defer leave()
	client := &dns.Client{Net: w.LocalAddr().Network(), Timeout: timeout, UDPSize: maxUDPSize}
	for _, to := range s.upstream() {
		m, _, err := client.ExchangeContext(s.done, q, to)
		if err == nil && isResponseTo(m, q) {
			m.Id = q.Id
			return m
		}
	}
	return fail(dns.RcodeServerFailure)
}

// isResponseTo reports whether m is a response to q that can be sent to the guest.
func isResponseTo(m, q *dns.Msg) bool {
	if !m.Response || len(m.Question) != 1 {
		return false
	}
	a, b := m.Question[0], q.Question[0]
	if a.Qtype != b.Qtype || a.Qclass != b.Qclass || !strings.EqualFold(a.Name, b.Name) {
		return false
	}
	_, err := m.Pack() // some messages can be parsed but not encoded again
	return err == nil
}

// System returns the resolvers in a file with the format of /etc/resolv.conf.
func System(file string) []string {
	cfg, err := dns.ClientConfigFromFile(file)
	if err != nil {
		return nil
	}
	out := make([]string, 0, len(cfg.Servers))
	for _, s := range cfg.Servers {
		out = append(out, net.JoinHostPort(s, cfg.Port))
	}
	return out
}
