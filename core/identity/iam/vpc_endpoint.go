package iam

import (
	"cmp"
	"net"
	"net/netip"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// VPCClient is the remote address of a guest. Only the listener inside the guest's VPC creates such an address, so a
// client cannot forge one. For a connection, Endpoint comes from netfw.Origin. The router gives each request a copy
// with the endpoint that leads to the request's service, if any, and with Policy.
type VPCClient struct {
	*net.TCPAddr // tells clients apart; it is the guest's public address if HasPublic is set

	// HasPublic is set if the guest has a public address, directly or through a NAT gateway, and so can also reach
	// services without an endpoint.
	HasPublic                bool
	VPC, Endpoint, Interface string // ids
	Direct                   bool   // the guest has connected to an address of Endpoint itself
	Private                  netip.Addr
	Policy                   *EndpointPolicy
}

// EndpointPolicy is the policy of the VPC endpoint that a request came through.
type EndpointPolicy struct {
	Document *policy.Document // nil allows nothing
	Service  string           // the actions that the policy limits begin with this name
}

// Unrestricted reports whether the principal is a root whose request came through no VPC endpoint.
func (p *Principal) Unrestricted() bool { return p.Root && p.EndpointPolicy == nil }

// limitByEndpoint applies the policy of the request's VPC endpoint to a decision. That policy grants nothing, and does
// not apply to calls that one service makes to other services for the caller.
func (e *evaluation) limitByEndpoint(decision policy.Decision, by policy.Type) (policy.Decision, policy.Type) {
	p := e.Principal.EndpointPolicy
	if p == nil || decision == policy.ExplicitDeny || !strings.HasPrefix(e.Action, p.Service) {
		return decision, by
	}
	query := e.query
	query.Principal.ByName = false // unlike in a trust policy, "*" includes web identities
	limit := cmp.Or(p.Document, &policy.Document{}).Evaluate(&query)
	if limit == policy.ExplicitDeny || limit == policy.ImplicitDeny && decision == policy.Allowed {
		return limit, policy.VPCEndpoint
	}
	return decision, by
}
