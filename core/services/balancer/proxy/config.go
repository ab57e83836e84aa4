package proxy

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// Config is the complete configuration of a proxy.
type Config struct {
	Region   string
	Balancer *balancer.Balancer
	Nodes    []Node
	Groups   map[string]*Group  // keyed by ID
	Keys     map[string]KeyPair // keyed by the reference of the certificate
	Blocks   []netip.Prefix     // the IPv6 blocks of the VPC

	TrustStores map[string]*balancer.TrustStore // keyed by ID
	Seed        string                          // the decrypted Balancer.SealedSeed
}

// Node is an interface of the load balancer on this host.
type Node struct {
	Interface string
	Addr      netip.Addr
	IPv6      netip.Addr // invalid unless the load balancer is dualstack
	// Zone is the zone whose targets get the connections to Addr without cross-zone load balancing. Empty
	// means all zones.
	Zone string
}

// KeyPair is a certificate with its chain and its private key, in PEM.
type KeyPair struct{ Chain, Key string }

// Group is a target group whose targets have been looked up.
type Group struct {
	balancer.TargetGroup // without Targets
	Members              []Member
}

// Member is a target that is in use or draining.
type Member struct {
	balancer.Target
	// Key identifies the target in its group, in cookies and in [Status]. It does not reveal the target.
	Key        string
	Addr, From netip.Addr // From is the address of the load balancer that connects to the target
	Zone       string
	Result     Result // the last known result, for a proxy that has not checked the target yet
}

// Result is the outcome of the health checks of a target. The zero value means that there is none yet.
type Result struct {
	Healthy  bool
	Failure  Failure
	Status   int  // the status of HTTP or gRPC, for CodeMismatch
	Draining bool // the target has been unhealthy for less than UnhealthySeconds
}

// Failure explains why a target is unhealthy, as a reason code of ELBv2.
type Failure string

// The failures.
const (
	CodeMismatch Failure = "Target.ResponseCodeMismatch"
	Timeout      Failure = "Target.Timeout"
	Failed       Failure = "Target.FailedHealthChecks"
)

// Key returns the Member.Key of a target of a group, at an address.
func Key(group string, t balancer.TargetID, a netip.Addr) string {
	return token(fmt.Sprint(group, t, a))
}

func token(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:12])
}

// InKernel reports whether the kernel serves the IPv4 clients of a listener, and not the proxy.
func (c *Config) InKernel(l *balancer.Listener) bool {
	g := c.DefaultGroup(l)
	return c.Balancer.Type == balancer.Network && !l.Protocol.IsSecure() && !g.ProxyProtocol && !g.HideClient
}

func (c *Config) hasAddress(a netip.Addr) bool {
	return slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Addr == a || n.IPv6 == a })
}

// admits reports whether a client may connect. Unlike a private address, an IPv6 address is routed from the outside.
func (c *Config) admits(client netip.Addr) bool {
	return client.Unmap().Is4() || !c.Balancer.DeniesGateway() ||
		slices.ContainsFunc(c.Blocks, func(p netip.Prefix) bool { return p.Contains(client) })
}

// DefaultGroup returns the first group of a listener's default rule, or else an empty group.
func (c *Config) DefaultGroup(l *balancer.Listener) *Group {
	if to := l.Rules[len(l.Rules)-1].Action.Forward; len(to) > 0 && c.Groups[to[0].Group] != nil {
		return c.Groups[to[0].Group]
	}
	return new(Group)
}

// Usable returns the members that get new connections from a node: the healthy members that the node prefers, or else
// those of any zone. If too few are healthy, the others get connections too, as in AWS, unless the load balancer is of
// the classic type. results is by Member.Key.
func (c *Config) Usable(g *Group, n Node, results map[string]Result) []Member {
	all, healthy := c.preferred(g, n, results)
	if len(healthy) == 0 {
		// The zero Node selects the members of all zones.
		if anywhere, healthyAnywhere := c.preferred(g, Node{}, results); len(all) == 0 || len(healthyAnywhere) > 0 {
			all, healthy = anywhere, healthyAnywhere
		}
	}
	return either(g.FailOpen.Met(len(healthy), len(all)) || c.Balancer.Type == balancer.Classic, healthy, all)
}

// preferred returns the members that are not draining and are in n's zone, or in any zone with cross-zone load
// balancing.
func (c *Config) preferred(g *Group, n Node, results map[string]Result) (all, healthy []Member) {
	for _, m := range g.Members {
		if m.DrainUntil.IsZero() && (m.Zone == n.Zone || c.crossesZones(g, n)) {
			all = append(all, m)
			if results[m.Key].Healthy {
				healthy = append(healthy, m)
			}
		}
	}
	return all, healthy
}

func (c *Config) crossesZones(g *Group, n Node) bool {
	return n.Zone == "" || g.CrossZone == "true" || g.CrossZone == "" && c.Balancer.Attributes.CrossZone
}

// Withdrawn reports whether a node should leave DNS, because its zone has too few healthy targets of some group. A
// group that crosses zones, or that is empty, is the same for all nodes and so does not count.
func (c *Config) Withdrawn(n Node, results map[string]Result) bool {
	for _, g := range c.Groups {
		all, healthy := c.preferred(g, n, results)
		if len(g.Members) > 0 && !c.crossesZones(g, n) && !g.DNSFailover.Met(len(healthy), len(all)) {
			return true
		}
	}
	return false
}

// Keeps reports whether a Network Load Balancer keeps its connections to a target with this health check result.
func (g *Group) Keeps(r Result) bool {
	return r.Failure == "" || g.KeepUnhealthy && (r.Draining || g.UnhealthySeconds == 0)
}
