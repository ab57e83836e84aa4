package server

import (
	"net"

	"github.com/aureole-cloud/aureole/core/cluster"
)

// ServeGuests serves a listener in place of netfw.Endpoint, which needs root.
func (s *Server) ServeGuests(l net.Listener) error {
	return s.node.ServeClients(s.front, cluster.Clients{
		Name: "api", Additional: true, Listener: vpcListener{l}, Limit: s.clients.Listener, Refusal: s.s3.Unreachable(),
	})
}
