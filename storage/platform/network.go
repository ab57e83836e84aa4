package platform

import (
	"context"
	"net"
)

// Network opens a server's listeners and outgoing connections. The zero value uses the operating system.
type Network struct {
	Virtual VirtualNetwork // replaces the operating system, for servers that run inside a test
}

// VirtualNetwork is one machine's view of an in-memory network. Its TCP addresses have the type *net.TCPAddr.
type VirtualNetwork interface {
	Listen(ctx context.Context, network, address string) (net.Listener, error)
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// Listen behaves as in [net.ListenConfig].
func (n Network) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	if n.Virtual != nil {
		return n.Virtual.Listen(ctx, network, address)
	}
	return new(net.ListenConfig).Listen(ctx, network, address)
}

// DialContext behaves as in [net.Dialer].
func (n Network) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if n.Virtual != nil {
		return n.Virtual.DialContext(ctx, network, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// DialTCP connects to host:port.
func (n Network) DialTCP(ctx context.Context, address string) (net.Conn, error) {
	return n.DialContext(ctx, "tcp", address)
}
