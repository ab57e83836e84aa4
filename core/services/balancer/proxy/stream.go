package proxy

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// relay serves a connection to a TCP or TLS listener.
func (x *exchange) relay(client net.Conn) {
	defer client.Close()
	ctx, cancel := context.WithTimeout(x.proxy.lifetime, headerTimeout)
	defer cancel()
	if c, ok := client.(*tls.Conn); ok {
		if c.HandshakeContext(ctx) != nil {
			x.proxy.meter.add("", HandshakeErrors)
			return
		}
		x.tls, x.handshake = new(c.ConnectionState()), time.Since(x.began)
	}
	defer x.end()
	// These listeners have only the default rule, which is last.
	x.rule = x.listener.Rules[len(x.listener.Rules)-1]
	if !x.route() {
		return
	}
	var server net.Conn
	if x.try(func() (err error) {
		server, err = x.proxy.connect(ctx, x.target, x.target.address(x.backend.Port))
		return err
	}) != nil {
		return
	}
	defer server.Close()
	// The port selects the listener's idle timeout.
	server.(*conn).port.Store(int32(x.listener.Port))
	x.responded = time.Now()
	// Classic listeners use version 1 of the PROXY protocol, and target groups version 2.
	if x.backend.ProxyProtocol {
		// A failure shows at the next use of the connection.
		_, _ = fmt.Fprintf(server, "PROXY TCP4 %s %s %d %d\r\n", x.client.Addr(), x.node.Addr(), x.client.Port(),
			x.node.Port())
	} else if x.pool.ProxyProtocol {
		_, _ = server.Write(proxyHeader(x.client, x.node))
	}
	if x.backend.Protocol.IsSecure() {
		conf := targetTLS()
		if x.tls != nil && x.tls.NegotiatedProtocol != "" {
			conf.NextProtos = []string{x.tls.NegotiatedProtocol}
		}
		server = tls.Client(server, conf)
	}
	var upload sync.WaitGroup
	upload.Go(func() { x.received.Store(pipe(server, client)) })
	x.sent = pipe(client, server)
	upload.Wait()
}

// proxyHeader returns the header of version 2 of the PROXY protocol, for TCP.
func proxyHeader(from, to netip.AddrPort) []byte {
	// Address family, then the length of the address block.
	family := either(from.Addr().Is4(), "\x11\x00\x0c", "\x21\x00\x24")
	h := slices.Concat([]byte("\r\n\r\n\x00\r\nQUIT\n\x21"+family), from.Addr().AsSlice(), to.Addr().AsSlice())
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(h, from.Port()), to.Port())
}

// pipe copies one direction of a connection, and propagates EOF. An error closes both directions.
func pipe(to, from net.Conn) int64 {
	n, err := io.CopyBuffer(to, from, make([]byte, 16<<10))
	if err != nil || to.(interface{ CloseWrite() error }).CloseWrite() != nil {
		_, _ = to.Close(), from.Close()
	}
	return n
}
