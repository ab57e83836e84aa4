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

// vpcListener gives the connections of guests an iam.VPCClient as their remote address, which TLS and the limits of
// connections pass on.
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

// routeGuest implements awshttp.Router.RouteGuest. As in AWS, an interface endpoint precedes all other ways.
func (s *Server) routeGuest(guest iam.VPCClient, service string) (_ *iam.VPCClient, refusal string) {
	var nets *network.Account
	nic, err := s.ec2.networks.AnyInterface(guest.Interface)
	if nic != nil {
		nets, err = s.ec2.networks.Account(nic.Account)
	}
	if err != nil {
		s.log.Error("the network of a guest is unreadable", "interface", guest.Interface, "err", err)
	}
	if nets == nil {
		return &guest, "The network interface of this connection cannot be found."
	}
	defer nets.Release()
	direct := ""
	if guest.Direct {
		direct = guest.Endpoint
	}
	id, admitted := nets.InterfaceEndpoint(nic, netip.AddrPortFrom(guest.Private, uint16(guest.Port)), service, direct)
	switch ofSubnet := nets.Endpoint(guest.Endpoint); {
	case id != "":
		guest.Endpoint = id
		if !admitted {
			return &guest, "The security groups or the network ACLs of the VPC endpoint " + id +
				" do not admit this address to port 443."
		}
	case guest.Direct:
		return &guest, "The VPC endpoint at this address does not lead to this service."
	case service == "s3" && (ofSubnet == nil || ofSubnet.Service == ""): // a deleted gateway endpoint allows nothing
	case guest.HasPublic:
		guest.Endpoint = ""
	default:
		return &guest, "No VPC endpoint leads to this service, and the guest has no public address or NAT gateway."
	}
	if doc := nets.EndpointPolicy(guest.Endpoint); doc != nil {
		inPolicies := map[string]string{"monitoring": "cloudwatch", "tagging": "tag"}
		guest.Policy = &iam.EndpointPolicy{Document: doc, Service: cmp.Or(inPolicies[service], service)}
	}
	return &guest, ""
}

// runsGuest checks that a compute-only node runs a guest, so that it cannot impersonate other nodes' guests.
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
	return owns && err == nil && (i.Host == node || i.MoveTo == node)
}
