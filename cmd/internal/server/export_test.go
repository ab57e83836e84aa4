package server

import (
	"net"

	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/ec2/systembucket"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/netfw/dns"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ServeGuests serves a listener in place of netfw.Endpoint, which needs root.
func (s *Server) ServeGuests(l net.Listener) error {
	return s.node.ServeClients(s.front.api, cluster.Clients{
		Name: "api", Additional: true, Listener: vpcListener{l}, Limit: s.front.clients.Listener,
		Refusal: s.front.s3.Unreachable(),
	})
}

// Cluster returns what whoever controls the server can use to call other nodes.
func (s *Server) Cluster() (kv.Store, *cluster.Node) { return s.store, s.node }

// Sealer returns what seals the secrets of the server.
func (s *Server) Sealer() *iam.Sealer { return s.identity.sealer }

// IAM returns the identities of the server.
func (s *Server) IAM() *iam.Service { return s.identity.iam }

// ServeClients serves a further listener of the endpoint, without TLS.
func (s *Server) ServeClients(l net.Listener) error { return s.front.api.Serve(l) }

// SystemBucket returns the bucket with the files of images.
func (s *Server) SystemBucket() *systembucket.Bucket { return s.ec2.images }

// Hosted returns what the resolvers of the server ask about hosted zones.
func (s *Server) Hosted() dns.Hosted { return s.publicNames().Hosted }
