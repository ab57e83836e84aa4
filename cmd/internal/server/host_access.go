package server

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/tlscert"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/core/host/hostaccess"
	"github.com/aureole-cloud/aureole/core/host/hostapi"
	"github.com/aureole-cloud/aureole/core/host/hostsecrets"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/netfw"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv/remote"
	"github.com/aureole-cloud/aureole/storage/kv/share"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// leastMaxLease is a lower bound on the longest lease that a host may take, regardless of this node's HostLease
// setting.
const leastMaxLease = time.Minute

func (s *Server) newHostGuard(store *membership.Store, router *share.Router) remote.Guard {
	g := hostaccess.New(hostaccess.Config{
		Store: store, Replica: store.Store, Router: router, MaxLease: max(s.cfg.HostLease, leastMaxLease),
		Logger: s.log.With("part", "cluster"),
	})
	router.OnLeave(g.RecordUnsubscribed)
	s.host.guard.Store(g)
	return g
}

// hostServes implements cluster.Serves. The guard exists before a host can call.
func (s *Server) hostServes(ctx context.Context, host, account string) (bool, error) {
	return s.host.guard.Load().Serves(ctx, host, account)
}

// serveHosts starts to serve the calls of compute-only nodes.
func (s *Server) serveHosts(ctx context.Context) error {
	if s.node.ComputeOnly() {
		return nil
	}
	s.node.ServeBalancerNames(s.ec2.networks.ResolveFrontend)
	s.node.ServeFlowLogs(s.ec2.flowLogs.Deliver, s.hostServes)
	s.node.ServeCertificates(s.issueCertificate)
	s.node.ServeSecrets(hostsecrets.Server{
		Region: s.cfg.Region, IAM: s.identity.iam, KMS: s.identity.kms, Instances: s.ec2.compute.Hosting,
		CatchUp: s.store.CatchUp, NeedsKey: s.ec2.balancers.HostNeedsKey, TokenKey: s.node.Keyring().TokenKey,
		Identity: s.host.keys.Identity,
		NeedsDataKey: func(ctx context.Context, host, id string) (bool, error) {
			return hostaccess.NeedsDataKey(ctx, s.store, host, id)
		},
	})
	api := hostapi.NewServer(hostapi.Config{
		Compute: s.ec2.compute, Files: s.ec2.images, Shares: func() hostapi.Shares { return s.host.guard.Load() },
	})
	s.node.OnConnect(func(p *membership.Node) { api.Serve(p.Node) })
	if s.store.Standalone() {
		return nil
	}
	// In earlier builds, compute-only hosts held blob leases. Revoke them, because a stale lease would block garbage
	// collection of orphaned blobs.
	roster := s.node.Peer().Roster()
	return s.s3.objects.Leases.RevokeIf(ctx, func(node string) bool {
		m := roster.Find(node)
		return m != nil && m.ComputeOnly
	})
}

// issueCertificate issues a TLS certificate to a compute-only node. It includes only the node's own address, and names
// that always resolve to the client's local host.
func (s *Server) issueCertificate(from netip.Addr, r *cluster.CertificateRequest) (c cluster.Certificate, err error) {
	allowed := []string{"localhost", "*.localhost", netfw.EndpointAddr().String(), "*" + network.EndpointDomain}
	if name := s.cfg.GuestEndpoint; name != "on" && name != "off" {
		allowed = append(allowed, name, "*."+name)
	}
	names := []string{"localhost"}
	for _, name := range r.Names {
		a, err := netip.ParseAddr(name)
		if slices.Contains(allowed, name) || err == nil && (a.IsLoopback() || a == from) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	c.Leaf, c.Authority, err = tlscert.Issue(s.identity.secrets, s.dir.TLS(), r.Key, slices.Compact(names))
	return c, err
}

// certifyHost gets the certificate of a compute-only node with --tls-self-signed.
func (s *Server) certifyHost(context.Context) error {
	// openTLS sets startIssued only on such a node.
	if s.listeners.startIssued == nil {
		return nil
	}
	return s.listeners.startIssued(func(key []byte, names []string) (leaf, authority []byte, err error) {
		c, err := s.node.RequestCertificate(context.Background(), &cluster.CertificateRequest{Key: key, Names: names})
		return c.Leaf, c.Authority, err
	})
}

// useHostAPI makes the agent of a compute-only node send its reports and transfers to the other nodes.
func (s *Server) useHostAPI(c *agent.Config) {
	client := s.node.HostAPI()
	c.Hosting = hostapi.Hosting{Service: s.ec2.compute.Hosting, Client: client, Network: s.ec2.networks}
	c.Snapshots = hostapi.Snapshots{Service: s.ec2.compute.Snapshots, Client: client, Logger: c.Logger}
	c.Pools = hostapi.Pools{Client: client}
	c.Images, c.Objects = hostapi.Images{Service: s.ec2.compute.Images, Client: client}, client
}

// trustsForwardedAddress implements cluster.Clients.TrustsAddress. It reports whether to trust the client address that
// a host forwards. A host is trusted for the public addresses of its guests' VPCs, and for other clients only if it is
// a trusted proxy.
func (s *Server) trustsForwardedAddress(ctx context.Context, node peer.Caller, guest *iam.VPCClient) bool {
	// The client is not a guest.
	if guest == nil {
		return slices.ContainsFunc(prefixes(s.cfg.TrustedProxies), func(p netip.Prefix) bool {
			return p.Contains(node.Address)
		})
	}
	if guest.Endpoint == "" && !s.runsGuest(ctx, node.ID, guest) { // already checked for VPC endpoints
		return false
	}
	if !guest.HasPublic {
		return guest.Endpoint != "" // through a VPC endpoint, policies do not see the address
	}
	vpc, err := s.ec2.networks.VPCAt(guest.AddrPort().Addr().Unmap())
	return err == nil && vpc == guest.VPC
}
