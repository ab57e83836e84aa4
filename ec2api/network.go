package ec2api

import (
	"context"
	"net/netip"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// ensureDefaultVPC creates the default VPC of the account if this is its first call.
func (s *Server) ensureDefaultVPC(ctx context.Context, c *Call) error {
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

// prepareDescribe prepares a Describe action for network resources: it creates the default VPC if necessary, and
// returns the tags.
func (s *Server) prepareDescribe(ctx context.Context, c *Call, k ids.Kind) (map[string]tags.Set, error) {
	if err := s.ensureDefaultVPC(ctx, c); err != nil {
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

// anyCIDR parses a range of either address family.
func anyCIDR(param, text string) (netip.Prefix, error) {
	if strings.Contains(text, ":") {
		return network.ParseIPv6CIDR(param, text)
	}
	return network.ParseCIDR(param, errs.Clip(text))
}

// onlyThisRegion refuses a parameter that names another region.
func (s *Server) onlyThisRegion(param string, region *string) error {
	if region != nil && *region != s.cfg.Region {
		return queryerr.Unsupported("The value %s of the parameter %s is not supported: there is only the region %s.",
			errs.Clip(*region), param, s.cfg.Region)
	}
	return nil
}

// encodeEach converts the items of a list. It returns nil for an empty list, which responses omit.
func encodeEach[From, To any](items []From, encode func(From) To) (out []To) {
	for _, item := range items {
		out = append(out, encode(item))
	}
	return out
}

// decodeEach converts the items of a list, and stops at the first error.
func decodeEach[From, To any](items []From, decode func(From) (To, error)) (out []To, err error) {
	out = make([]To, len(items))
	for i := 0; i < len(items) && err == nil; i++ {
		out[i], err = decode(items[i])
	}
	return out, err
}

// neverNil returns a non-nil copy of items, so that responses include the list even when it is empty.
func neverNil[T any](items []T) []T { return append([]T{}, items...) }
