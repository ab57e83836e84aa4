//go:build linux

package netfw

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/aureole-cloud/aureole/netfw/link"
)

// Dial opens a TCP connection to the primary address of a plugged interface, from the router's address in its subnet.
// The connection uses only the tap of that interface, whoever gets the address later. Security groups and ACLs do not
// filter it, because the router does not forward it.
func (h *Host) Dial(ctx context.Context, networkID, iface string, port uint16) (net.Conn, error) {
	n, err := h.network(networkID, false)
	if err != nil {
		return nil, err
	}
	socket, to, err := n.socketFor(iface)
	if err != nil {
		return nil, err
	}
	return socket.Connect(ctx, netip.AddrPortFrom(to, port))
}

// socketFor returns a socket on the tap of an interface, and the interface's primary address.
func (n *network) socketFor(iface string) (*link.TapSocket, netip.Addr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if v := n.view.Load(); n.ns != nil && v != nil {
		// byIndex lists the plugged interfaces, whose taps are in the network's namespace, by link index.
		for index, id := range v.byIndex {
			if i := v.interfaces[id]; id == iface && len(i.Addresses) > 0 {
				socket, err := n.ns.NewTapSocket(index, gateway(v.subnets[i.Subnet].CIDR))
				return socket, i.Addresses[0].IP, err
			}
		}
	}
	return nil, netip.Addr{}, fmt.Errorf("%w: %s is not plugged", ErrNotFound, iface)
}
