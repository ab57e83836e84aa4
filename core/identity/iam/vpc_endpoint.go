package iam

import (
	"net"
	"net/netip"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// VPCClient is the remote address of a guest. Only the listener inside the guest's VPC makes such an address, so
// nothing that a client sends can stand for one. Endpoint is empty unless the guest's subnet has a route to a gateway
// endpoint for S3.
type VPCClient struct {
	*net.TCPAddr // tells clients apart; it is the guest's public address if HasPublic is set

	HasPublic                bool   // of its own or of a NAT gateway, so that it also reaches the other services
	VPC, Endpoint, Interface string // ids
	Private                  netip.Addr
}

// limitByEndpoint applies the policy of the request's VPC endpoint to a decision. That policy grants nothing, and does
// not apply to what S3 asks of other services for the caller.
func (e *evaluation) limitByEndpoint(decision policy.Decision, by policy.Type) (policy.Decision, policy.Type) {
	if e.Principal.EndpointPolicy == nil || decision == policy.ExplicitDeny || !strings.HasPrefix(e.Action, "s3") {
		return decision, by
	}
	limit := e.Principal.EndpointPolicy.Evaluate(&e.query)
	if limit == policy.ExplicitDeny || limit == policy.ImplicitDeny && decision == policy.Allowed {
		return limit, policy.VPCEndpoint
	}
	return decision, by
}
