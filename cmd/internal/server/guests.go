package server

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"

	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/dns"
	"github.com/aureole-cloud/aureole/netfw/imds"
)

// guestEndpoint is the AWS API endpoint for this host's guests. The zero value means that it is disabled.
type guestEndpoint struct {
	listener *netfw.Endpoint
	url      string
	tls      bool
}

// guestEndpointHost returns the name or the address by which guests reach the endpoint, or "" if they do not.
func (s *Server) guestEndpointHost() string {
	switch {
	case !s.RunsVMs() || s.cfg.GuestEndpoint == "off":
		return ""
	case s.cfg.GuestEndpoint == "on":
		return netfw.EndpointAddr().String()
	}
	return s.cfg.GuestEndpoint
}

// guestEndpointPort returns the port of the endpoint for the guests of hosts with this node's settings, or 0.
//
// No public authority certifies a link-local address. So with the operator's certificate and without a name, guests
// use plain HTTP. Their packets do not leave the host.
func (s *Server) guestEndpointPort() uint16 {
	switch {
	case s.cfg.GuestEndpoint == "off":
		return 0
	case s.cfg.TLSSelfSigned || s.listeners.tls != nil && s.cfg.GuestEndpoint != "on":
		return 443
	}
	return 80
}

// guestURL returns the URL by which the guests of hosts with this node's settings reach the API. A simulated instance
// has no guest, so the public URL is returned for the client that acts in its place.
func (s *Server) guestURL() string {
	host := s.cfg.GuestEndpoint
	if host == "on" {
		host = netfw.EndpointAddr().String()
	}
	switch port := s.guestEndpointPort(); {
	case port == 0 || s.cfg.Hypervisor == "test":
		return s.publicURL()
	case port == 443:
		return "https://" + host
	}
	return "http://" + host
}

// identifyGuest implements awsapi.Environment.IdentifyGuest.
func (s *Server) identifyGuest(
	_ context.Context, from net.Addr, document, signature []byte,
) (account, id string, _ error) {
	var claimed struct{ InstanceID string }
	guest, ok := from.(*iam.VPCClient)
	// Empty results without an error mean that the caller is not the instance that it claims to be.
	if !ok || guest.Interface == "" || json.Unmarshal(document, &claimed) != nil {
		return "", "", nil
	}
	nic, err := s.ec2.networks.AnyInterface(guest.Interface)
	if nic == nil || nic.Attachment == nil || nic.Attachment.Instance != claimed.InstanceID {
		return "", "", err
	}
	identity, err := s.host.keys.Identity()
	if err != nil || identity.Certificate.CheckSignature(x509.SHA256WithRSA, document, signature) != nil {
		return "", "", err
	}
	return nic.Account, claimed.InstanceID, nil
}

// certificateNames returns the additional host names for a self-signed certificate.
func (s *Server) certificateNames() []string {
	if host := s.guestEndpointHost(); host != "" {
		return append(slices.Clone(s.cfg.TLSNames), host, "*"+network.EndpointDomain)
	}
	return s.cfg.TLSNames
}

// openGuestEndpoint creates the listener that the networks of this host pass their guests' connections to.
func (s *Server) openGuestEndpoint(context.Context) error {
	host := s.guestEndpointHost()
	if host == "" {
		return nil
	}
	c := netfw.EndpointConfig{Port: s.guestEndpointPort(), Connections: max(s.limits.Connections/2, 1)}
	// The setting is a host name rather than "on".
	if host == s.cfg.GuestEndpoint {
		c.Names = []string{host}
		if slices.Contains(s.cfg.Domains, host) {
			c.Names = append(c.Names, "*."+host)
		}
	}
	s.host.endpoint = guestEndpoint{url: s.guestURL(), tls: c.Port == 443}
	if s.host.endpoint.tls {
		if err := s.checkCertified(host); err != nil {
			return fmt.Errorf("guest-endpoint: specify a name that the certificate covers: %w", err)
		}
	}
	s.host.endpoint.listener = netfw.NewEndpoint(c)
	s.onClose("listener of guests", s.host.endpoint.listener.Close)
	return nil
}

// checkCertified returns an error unless the server has a certificate for a host, or will get one.
func (s *Server) checkCertified(host string) error {
	if slices.Contains(s.cfg.TLSACME, host) {
		return nil
	} else if len(s.cfg.TLSACME) > 0 {
		return fmt.Errorf("tls-acme does not name %s", host)
	}
	cert, err := s.listeners.tls.GetCertificate(nil)
	if err != nil {
		return err
	}
	return cert.Leaf.VerifyHostname(host)
}

// serveGuests serves the guests' connections in the background. stop closes their listener and waits.
func (s *Server) serveGuests() (stop func()) {
	if s.host.endpoint.listener == nil {
		return func() {}
	}
	c := cluster.Clients{
		Name: "api", Additional: true, Listener: vpcListener{s.host.endpoint.listener}, Limit: s.front.clients.Listener,
		Refusal: s.front.s3.Unreachable(),
	}
	if s.host.endpoint.tls {
		c.TLS = s.listeners.tls
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.node.ServeClients(s.front.api, c) }) // the listener fails only when it is closed
	return func() { _ = s.host.endpoint.listener.Close(); serving.Wait() }
}

// withEndpoint wraps an IMDS source to add the API endpoint's URL and CA bundle.
func (s *Server) withEndpoint(source imds.Source) imds.Source {
	return func(ctx context.Context, network, iface string) (*imds.Instance, error) {
		i, err := source(ctx, network, iface)
		if err != nil {
			return nil, err
		}
		i.Endpoint = s.host.endpoint.url
		if s.host.endpoint.tls && s.info.CABundle != "" {
			i.CABundle = func() ([]byte, error) { return os.ReadFile(s.info.CABundle) }
		}
		return i, nil
	}
}

// publicNames returns the settings for the names of public addresses.
func (s *Server) publicNames() dns.PublicNames {
	names := dns.PublicNames{Balancers: s.resolveBalancer, Hosted: s.resolveHosted}
	if s.cfg.PublicDomain != "off" {
		names.Domain, names.Pool = s.cfg.PublicDomain, prefixes(s.cfg.PublicAddresses)
	}
	return names
}

// resolveBalancer implements dns.PublicNames.Balancers. In a large region, a host has the records of few load
// balancers, and asks another node about the rest.
func (s *Server) resolveBalancer(
	ctx context.Context, name string, from dns.Client, mayAsk func() bool,
) ([]netip.Addr, error) {
	if !s.ec2.networks.InFrontendDomain(name) {
		return nil, nil
	}
	zone, _ := s.ec2.networks.Hosts.Locate(from.Network, from.Addr)
	addrs, err := s.ec2.networks.ResolveFrontend(ctx, name, zone)
	if err != nil || len(addrs) > 0 || !s.hasShare() {
		return addrs, err
	}
	return s.node.ResolveBalancer(ctx, name, zone, mayAsk)
}

// openDNS starts the name server for the names of public addresses, if the settings ask for it.
func (s *Server) openDNS(ctx context.Context) error {
	if s.cfg.DNSListen == "" {
		return nil
	}
	names, err := dns.ListenPublic(ctx, s.cfg.DNSListen, s.publicNames())
	if err != nil {
		return fmt.Errorf("dns-listen: %w", err)
	}
	s.background("name server", func(ctx context.Context) {
		context.AfterFunc(ctx, names.Close)
		if err := names.Serve(); err != nil {
			s.log.Error("the DNS server has stopped", "err", err)
		}
	})
	return nil
}
