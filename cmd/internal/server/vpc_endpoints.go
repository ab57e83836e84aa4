package server

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/netfw"
)

// vpcListener sets the RemoteAddr of each guest connection to an iam.VPCClient, which survives wrapping by TLS and the
// connection limiter.
type vpcListener struct{ net.Listener }

type vpcConn struct {
	net.Conn
	client *iam.VPCClient
}

func (c vpcConn) RemoteAddr() net.Addr { return c.client }

func (l vpcListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	from := c.(interface{ Origin() netfw.Origin }).Origin()
	return vpcConn{c, &iam.VPCClient{
		TCPAddr: c.RemoteAddr().(*net.TCPAddr), HasPublic: from.Public.IsValid(), VPC: from.Network,
		Endpoint: from.Endpoint, Interface: from.Interface, Private: from.Private, Direct: from.Direct,
	}}, nil
}

// routeGuest implements awshttp.Router.RouteGuest. It determines whether a guest reaches a service through an interface
// endpoint, a gateway endpoint or a public address. As in AWS, an interface endpoint takes precedence.
func (s *Server) routeGuest(guest iam.VPCClient, service string) (_ *iam.VPCClient, refusal string) {
	var nets *network.Account
	nic, err := s.ec2.networks.AnyInterface(guest.Interface)
	if nic != nil {
		nets, err = s.ec2.networks.Account(nic.Account)
	}
	if err != nil {
		s.log.Error("cannot read a guest's network configuration", "interface", guest.Interface, "err", err)
	}
	if nets == nil {
		return &guest, "The network interface of this connection cannot be found."
	}
	defer nets.Release()
	direct := ""
	// Direct means that the guest connected to an interface endpoint's own address.
	if guest.Direct {
		direct = guest.Endpoint
	}
	id, admitted := nets.InterfaceEndpoint(nic, netip.AddrPortFrom(guest.Private, uint16(guest.Port)), service, direct)
	switch ofSubnet := nets.Endpoint(guest.Endpoint); {
	case id != "":
		guest.Endpoint = id
		if !admitted {
			return &guest, "The security groups or the network ACLs of the VPC endpoint " + id +
				" do not allow this address on port 443."
		}
	case guest.Direct:
		return &guest, "The VPC endpoint at this address does not serve this service."
	case service == "s3" && (ofSubnet == nil || ofSubnet.Service == ""): // a deleted gateway endpoint allows nothing
	case guest.HasPublic:
		guest.Endpoint = ""
	default:
		return &guest,
			"This service is not reachable through a VPC endpoint, and the guest has no public address or NAT gateway."
	}
	if doc := nets.EndpointPolicy(guest.Endpoint); doc != nil {
		// These services have an IAM action prefix that differs from their signing name.
		inPolicies := map[string]string{"monitoring": "cloudwatch", "tagging": "tag"}
		guest.Policy = &iam.EndpointPolicy{Document: doc, Service: cmp.Or(inPolicies[service], service)}
	}
	return &guest, ""
}

// runsGuest reports whether the guest runs on node. The check keeps a compute-only node from impersonating other
// guests.
func (s *Server) runsGuest(ctx context.Context, node string, guest *iam.VPCClient) bool {
	if s.ec2.networks.CatchUp(ctx) != nil {
		return false
	}
	if guest.Endpoint != "" {
		endpoint, err := s.ec2.networks.AnyEndpoint(guest.Endpoint)
		if err != nil || endpoint == nil || endpoint.VPC != guest.VPC {
			return false
		}
	}
	nic, err := s.ec2.networks.AnyInterface(guest.Interface)
	if err != nil || nic == nil || nic.Attachment == nil || nic.VPC != guest.VPC {
		return false
	}
	owns := slices.ContainsFunc(nic.Addresses, func(a network.Address) bool { return a.Private == guest.Private }) ||
		slices.ContainsFunc(nic.Prefixes, func(p netip.Prefix) bool { return p.Contains(guest.Private) })
	i, err := s.ec2.compute.Instances.Instance(ctx, nic.Account, nic.Attachment.Instance)
	// During a migration, the destination host counts too.
	return owns && err == nil && (i.Host == node || i.MoveTo == node)
}
