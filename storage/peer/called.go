package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
)

// maxCallers is the number of connections after which AwaitCaller accepts no more.
const maxCallers = 256

// AwaitCaller returns the address of the first node of any cluster that connects to l, or nil when ctx is done. It
// closes l. The caller is recognized by the protocol that it offers, and is not authenticated.
func AwaitCaller(ctx context.Context, l net.Listener) (caller net.Addr) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = l.Close() })
	ofNodes := func(p string) bool { return strings.HasPrefix(p, protocolFamily) }
	var first sync.Once
	config := &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.ContainsFunc(hello.SupportedProtos, ofNodes) {
			first.Do(func() { caller = hello.Conn.RemoteAddr() })
			cancel()
		}
		return nil, errors.New("peer: no node runs here")
	}}
	var handshakes sync.WaitGroup
	for range maxCallers {
		raw, err := l.Accept()
		if err != nil {
			break
		}
		handshakes.Go(func() {
			defer raw.Close()
			_ = tls.Server(raw, config).HandshakeContext(ctx) // always fails
		})
	}
	_ = l.Close()
	handshakes.Wait()
	return caller
}
