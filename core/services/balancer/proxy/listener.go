package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// listener is a listener with its certificates.
type listener struct {
	*balancer.Listener
	tls *tls.Config // nil without TLS

	// nil unless the certificates of clients are verified
	trust       *balancer.TrustStore
	authorities *x509.CertPool
}

// newListener builds the TLS configuration for l. If a certificate fails to load, it returns the error together with a
// usable listener that lacks that certificate.
func newListener(c *Config, l *balancer.Listener) (_ *listener, err error) {
	if !l.Protocol.IsSecure() {
		return &listener{Listener: l}, nil
	}
	conf := &tls.Config{MinVersion: l.TLS.MinVersion, MaxVersion: l.TLS.MaxVersion, CipherSuites: l.TLS.CipherSuites}
	conf.NextProtos = l.NextProtocols()
	if l.Protocol.IsHTTP() {
		conf.NextProtos = either(c.Balancer.Attributes.HTTP2, []string{"h2", "http/1.1"}, []string{"http/1.1"})
	}
	for _, ref := range append([]string{l.Certificate}, l.SNICertificates...) {
		pair, failed := tls.X509KeyPair([]byte(c.Keys[ref].Chain), []byte(c.Keys[ref].Key))
		err = errors.Join(err, failed)
		if failed == nil {
			conf.Certificates = append(conf.Certificates, pair)
		}
	}
	// crypto/tls would take the first certificate that fits, which may be a wildcard or have expired.
	conf.GetCertificate = func(hello *tls.ClientHelloInfo) (best *tls.Certificate, _ error) {
		bestRank := 0
		for k := range conf.Certificates {
			c := &conf.Certificates[k]
			// Prefer an unexpired certificate, and then an exact name match.
			rank := either(time.Now().Before(c.Leaf.NotAfter), 3, 1) +
				either(slices.Contains(c.Leaf.DNSNames, hello.ServerName), 1, 0)
			if rank > bestRank && hello.SupportsCertificate(c) == nil {
				best, bestRank = c, rank
			}
		}
		return best, nil
	}
	out := &listener{Listener: l, tls: conf}
	if l.Mutual.Mode != "" {
		out.configureMutualTLS(c.TrustStores[l.Mutual.TrustStore])
	}
	return out, err
}

// socket accepts the connections to a port of a node, for whatever listener has the port.
type socket struct {
	net.Listener
	proxy *Proxy
	at    netip.AddrPort
	tls   *tls.Config // holds the session ticket keys, so that they survive configuration changes
}

// ensureSockets opens the sockets that t's listeners need and closes the rest. The caller holds p.mu.
func (p *Proxy) ensureSockets(t *table) (err error) {
	wanted := map[netip.AddrPort]bool{}
	for port, l := range t.listeners {
		for _, n := range t.Nodes {
			// The kernel forwards IPv4 for some Network Load Balancer listeners. IPv6 always needs the proxy.
			wanted[netip.AddrPortFrom(n.Addr, uint16(port))] = !t.InKernel(l.Listener)
			wanted[netip.AddrPortFrom(n.IPv6, uint16(port))] = n.IPv6.IsValid()
		}
	}
	for at := range wanted {
		if wanted[at] && p.sockets[at] == nil {
			err = errors.Join(err, p.listen(at))
		}
	}
	for at, s := range p.sockets {
		if !wanted[at] {
			_ = s.Close()
			delete(p.sockets, at)
			p.clients.closeIf(func(c *conn) bool { return c.owner == s })
		}
	}
	return err
}

func (p *Proxy) listen(at netip.AddrPort) error {
	// The proxy of a newer version listens before this one retires.
	lc := net.ListenConfig{KeepAlive: -1, Control: enable([2]int{unix.SOL_SOCKET, unix.SO_REUSEPORT})}
	lc.SetMultipathTCP(false)
	l, err := lc.Listen(p.lifetime, "tcp", at.String())
	if err != nil {
		return err
	}
	s := &socket{Listener: l, proxy: p, at: at}
	s.tls = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		if _, l := s.current(); l != nil {
			return l.tls, nil
		}
		return nil, net.ErrClosed
	}}
	server := &http.Server{
		Handler: s, ReadHeaderTimeout: headerTimeout, MaxHeaderBytes: maxRequestHeader,
		HTTP2:       &http.HTTP2Config{MaxConcurrentStreams: maxStreams, MaxReadFrameSize: 16 << 10},
		ErrorLog:    slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
		BaseContext: func(net.Listener) context.Context { return p.lifetime },
		ConnState:   p.trackConnState,
		ConnContext: withConn,
	}
	p.sockets[at] = s
	p.work.Go(func() { _ = server.Serve(s) })
	return nil
}

// current returns the current table, and the socket's listener unless it has just been deleted.
func (s *socket) current() (*table, *listener) {
	t := s.proxy.table.Load()
	return t, t.listeners[int(s.at.Port())]
}

// Accept returns the next HTTP or HTTPS connection. It relays TCP and TLS connections itself, in the background.
func (s *socket) Accept() (net.Conn, error) {
	for p := s.proxy; ; {
		c, err := s.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil, err
		} else if err != nil { // out of descriptors or memory
			sleep(p.lifetime, 50*time.Millisecond)
			continue
		}
		t, l := s.current()
		// busy means that the proxy is short of memory.
		if l == nil || !t.admits(remoteAddr(c)) || p.busy.Load() || p.clients.open.Load() >= maxConnections {
			p.meter.add("", RejectedConnections)
			_ = c.Close()
			continue
		}
		client := p.clients.add(c, s)
		client.port.Store(int32(l.Port))
		if t.Balancer.Attributes.ConnectionLog.Enabled {
			client.trace = fmt.Sprintf("TID_%016x%016x", rand.Uint64(), rand.Uint64())
		}
		c = client
		if l.tls != nil {
			c = tls.Server(c, s.tls)
		}
		if l.Protocol.IsHTTP() {
			return c, nil
		}
		p.work.Go(func() { s.begin(t, l, c.RemoteAddr().String()).relay(c) })
	}
}

func remoteAddr(c net.Conn) netip.Addr { return c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr() }
