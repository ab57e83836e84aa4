package server

import (
	"context"
	"crypto/ecdh"
	"fmt"
	"net/netip"

	"github.com/aureole-cloud/aureole/core/host/agent/hostnet"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/hostfw"
	"github.com/aureole-cloud/aureole/netfw/imds"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// openHostNetwork returns a function that opens the host's network for the agent.
func (s *Server) openHostNetwork(
	ctx context.Context, tunnelKey *ecdh.PrivateKey,
) func(imds.Source, bool) (hostnet.Driver, error) {
	return func(metadata imds.Source, hasGuests bool) (hostnet.Driver, error) {
		var signer *imds.Identity
		var err error
		if s.node.ComputeOnly() {
			metadata = s.node.Secrets().WithKeys(metadata)
		} else if signer, err = s.host.keys.Identity(); err != nil {
			return nil, fmt.Errorf("the key that signs instance identity documents: %w", err)
		}
		return netfw.Open(ctx, netfw.Config{
			Owner: s.dir.ID(), HasGuests: hasGuests,
			Prefix: s.cfg.HostPrefix, Metadata: s.withEndpoint(metadata), Identity: signer,
			TokenKey: s.node.Keyring().TokenKey(),
			Endpoint: s.host.endpoint.listener, PublicNames: s.publicNames(),
			Masquerade: !s.cfg.PublicRouted, Services: s.hostServices(), Sockets: s.limits.GuestSockets,
			TunnelKey: tunnelKey, Connections: s.cfg.HostConnections, Firewalls: hostfw.Mode(s.cfg.HostFirewall),
			Pool: s.addressPool(), Barrier: s.barrier, Log: s.log.With("part", "netfw"),
		})
	}
}

// takenAddresses returns the addresses of this machine and of its routers.
func takenAddresses() ([]netip.Addr, error) {
	t, err := link.ReadTopology()
	if err != nil {
		return nil, err
	}
	return t.Taken(), nil
}
