package ec2api

import (
	"context"
	"net/netip"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// ensure creates the default VPC of the account if this is its first call.
func (s *Server) ensure(ctx context.Context, c *Call) error {
	return s.network.Ensure(ctx, c.Account())
}

// tagsOf returns the tags of the account's resources of one kind, by id.
func (s *Server) tagsOf(ctx context.Context, c *Call, k ids.Kind) (map[string]tags.Set, error) {
	v, err := s.tags.View(ctx)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	return tags.All(v, c.Account(), string(k)+"-")
}

// described does what every Describe action for a network resource needs first: it creates the default VPC if
// necessary, and returns the tags.
func (s *Server) described(ctx context.Context, c *Call, k ids.Kind) (map[string]tags.Set, error) {
	if err := s.ensure(ctx, c); err != nil {
		return nil, err
	}
	return s.tagsOf(ctx, c, k)
}

// done returns the result of actions that only report success.
func done(err error) (*model.Done, error) {
	if err != nil {
		return nil, err
	}
	return &model.Done{}, nil
}

// optional returns nil for an empty string, so that responses omit the element.
func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// ipv4s parses IPv4 addresses.
func ipv4s(param string, list []string) ([]netip.Addr, error) {
	out := make([]netip.Addr, 0, len(list))
	for _, v := range list {
		a, err := netip.ParseAddr(v)
		if err != nil || !a.Is4() {
			return nil, queryerr.Value(param, v)
		}
		out = append(out, a)
	}
	return out, nil
}

// ipv4 parses an IPv4 address. If p is nil, it returns the zero address.
func ipv4(param string, p *string) (netip.Addr, error) {
	if p == nil {
		return netip.Addr{}, nil
	}
	list, err := ipv4s(param, []string{*p})
	if err != nil {
		return netip.Addr{}, err
	}
	return list[0], nil
}

// noIPv6 returns an error if a request asks for IPv6 addresses. Networks do not have any.
func noIPv6(asked ...bool) error {
	for _, a := range asked {
		if a {
			return queryerr.Unsupported("IPv6 addresses of VPCs, subnets and interfaces are not supported.")
		}
	}
	return nil
}

// noIPAM returns an error if a request asks for a range from an IPAM pool.
func noIPAM(pools ...*string) error {
	for _, p := range pools {
		if p != nil {
			return queryerr.New("InvalidIpamPoolId.NotFound", "The ipam-pool ID '%s' does not exist", errs.Clip(*p))
		}
	}
	return nil
}
