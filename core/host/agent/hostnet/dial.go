package hostnet

import (
	"context"
	"fmt"
	"net"
)

// Dial opens a TCP connection to a port of an instance's primary interface.
func (h *Network) Dial(ctx context.Context, instance string, port uint16) (net.Conn, error) {
	all := h.cfg.Network.Hosts.InterfacesOf(instance)
	if h.driver == nil || len(all) == 0 {
		return nil, fmt.Errorf("%w: the instance has none", ErrFailed)
	}
	return h.driver.Dial(ctx, all[0].VPC, all[0].ID, port)
}
