package ec2api

import (
	"context"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func (c *Call) encodeAddress(e *network.ElasticIP, t tags.Set) model.Address {
	out := model.Address{
		PublicIp: new(e.Public.String()), AllocationId: new(e.Allocation), Domain: new("vpc"),
		PublicIpv4Pool: new("amazon"), NetworkBorderGroup: new(c.srv.cfg.Region), Tags: encodeTags(t),
	}
	if e.Association == "" {
		return out
	}
	out.AssociationId, out.NetworkInterfaceId, out.NetworkInterfaceOwnerId =
		new(e.Association), new(e.Interface), new(e.Account)
	out.PrivateIpAddress = new(e.Private.String())
	if n := c.nets.Interface(e.Interface); n != nil && n.Attachment != nil {
		out.InstanceId = new(n.Attachment.Instance)
	}
	return out
}

var addressFilters = filter.Set[model.Address]{
	Fields: filter.Fields[model.Address](filterNames("DescribeAddresses"), nil),
	Tags:   func(x *model.Address) map[string]string { return tagMap(x.Tags) },
}

// allocation returns the ID of the Elastic IP address that a request specifies by allocation ID or by address.
func (s *Server) allocation(ctx context.Context, c *Call, allocation, public *string) (string, error) {
	if err := s.ensureDefaultVPC(ctx, c); err != nil {
		return "", err
	}
	switch {
	case allocation != nil && public != nil:
		return "", queryerr.Combination("You may specify public IP or allocation id, but not both in the same call")
	case allocation != nil:
		return *allocation, nil
	case public != nil:
		return s.network.FindAllocation(c.Account(), *public)
	}
	return "", queryerr.New(queryerr.MissingParameter, "Either public IP or allocation id must be specified")
}

// allocateAddress allocates an Elastic IP address to the account.
func (s *Server) allocateAddress(
	ctx context.Context, c *Call, in *model.AllocateAddressRequest,
) (*model.AllocateAddressResult, error) {
	switch {
	case in.Domain != nil && *in.Domain != "vpc":
		return nil, queryerr.Unsupported("EC2-Classic is not supported: the domain is vpc.")
	case in.PublicIpv4Pool != nil && *in.PublicIpv4Pool != "amazon", in.CustomerOwnedIpv4Pool != nil:
		return nil, queryerr.New("InvalidPublicIpv4PoolID.NotFound", "The pool ID does not exist")
	case in.Address != nil:
		return nil, queryerr.New("InvalidAddress.NotFound", "Address '%s' not found.", errs.Clip(*in.Address))
	case in.NetworkBorderGroup != nil && *in.NetworkBorderGroup != s.cfg.Region:
		return nil, queryerr.Value("networkBorderGroup", *in.NetworkBorderGroup)
	}
	tagged, err := newTags(ctx, in.TagSpecifications, "elastic-ip")
	if err != nil {
		return nil, err
	}
	e, err := s.network.AllocateAddress(ctx, c.Account(), tagged)
	if err != nil {
		return nil, err
	}
	return &model.AllocateAddressResult{
		PublicIp: new(e.Public.String()), AllocationId: new(e.Allocation), PublicIpv4Pool: new("amazon"),
		NetworkBorderGroup: new(s.cfg.Region), Domain: new("vpc"),
	}, nil
}

// associateAddress associates an Elastic IP address with a private address.
func (s *Server) associateAddress(
	ctx context.Context, c *Call, in *model.AssociateAddressRequest,
) (*model.AssociateAddressResult, error) {
	id, err := s.allocation(ctx, c, in.AllocationId, in.PublicIp)
	if err != nil {
		return nil, err
	}
	switch {
	case in.InstanceId != nil && in.NetworkInterfaceId != nil:
		return nil, queryerr.Combination(
			"You may specify instance id or network interface id, but not both in the same call")
	case in.InstanceId == nil && in.NetworkInterfaceId == nil:
		return nil, queryerr.New(queryerr.MissingParameter,
			"Either instance id or network interface id must be specified")
	case in.InstanceId != nil:
		if err := ids.Require(ids.Instance, *in.InstanceId); err != nil {
			return nil, err
		}
	}
	private, err := ipv4("privateIpAddress", in.PrivateIpAddress)
	if err != nil {
		return nil, err
	}
	assoc, err := s.network.AssociateAddress(ctx, c.Account(), network.AssociateSpec{
		Allocation: id, Interface: opt.Value(in.NetworkInterfaceId), Instance: opt.Value(in.InstanceId),
		Private:     private,
		Reassociate: in.AllowReassociation == nil || *in.AllowReassociation,
	})
	if err != nil {
		return nil, err
	}
	return &model.AssociateAddressResult{AssociationId: new(assoc)}, nil
}

// describeAddresses lists Elastic IP addresses.
func (s *Server) describeAddresses(
	ctx context.Context, c *Call, in *model.DescribeAddressesRequest,
) (*model.DescribeAddressesResult, error) {
	tagged, err := s.prepareDescribe(ctx, c, ids.Allocation)
	if err != nil {
		return nil, err
	}
	all := []model.Address{}
	for _, e := range c.nets.ElasticIPs() {
		all = append(all, c.encodeAddress(e, tagged[e.Allocation]))
	}
	l := listing[model.Address]{
		items: all, id: func(a *model.Address) string { return opt.Value(a.AllocationId) }, kind: ids.Allocation,
		asked: in.AllocationIds, filters: addressFilters,
	}
	for _, public := range in.PublicIps {
		id, err := s.network.FindAllocation(c.Account(), public)
		if err != nil {
			return nil, err
		}
		l.asked = append(l.asked, id)
	}
	page, _, err := l.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeAddressesResult{Addresses: page}, nil
}

// describeAddressesAttribute returns the reverse DNS names of Elastic IP addresses. They never have any.
func (s *Server) describeAddressesAttribute(
	ctx context.Context, c *Call, in *model.DescribeAddressesAttributeRequest,
) (*model.DescribeAddressesAttributeResult, error) {
	if err := s.ensureDefaultVPC(ctx, c); err != nil {
		return nil, err
	}
	all := []model.AddressAttribute{}
	for _, e := range c.nets.ElasticIPs() {
		all = append(all, model.AddressAttribute{PublicIp: new(e.Public.String()), AllocationId: new(e.Allocation)})
	}
	page, next, err := listing[model.AddressAttribute]{
		items: all, id: func(a *model.AddressAttribute) string { return opt.Value(a.AllocationId) },
		kind: ids.Allocation, asked: in.AllocationIds,
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeAddressesAttributeResult{Addresses: page, NextToken: next}, nil
}

// disassociateAddress removes the association of an Elastic IP address.
func (s *Server) disassociateAddress(
	ctx context.Context, c *Call, in *model.DisassociateAddressRequest,
) (*model.Done, error) {
	if in.AssociationId == nil {
		id, err := s.allocation(ctx, c, nil, in.PublicIp)
		if err != nil {
			return nil, err
		}
		for _, e := range c.nets.ElasticIPs() {
			// Only Eucalyptus clients may disassociate by public address, as in EC2-Classic.
			if e.Allocation == id && e.Association != "" && c.expectsClassic() {
				return done(s.network.DisassociateAddress(ctx, c.Account(), e.Association))
			}
		}
		return nil, queryerr.New(queryerr.InvalidParameterValue,
			"You must specify an association id when unmapping an address from a VPC instance")
	}
	if in.PublicIp != nil {
		return nil, queryerr.Combination("You may specify public IP or association id, but not both in the same call")
	}
	return done(s.network.DisassociateAddress(ctx, c.Account(), *in.AssociationId))
}

// releaseAddress releases an Elastic IP address.
func (s *Server) releaseAddress(ctx context.Context, c *Call, in *model.ReleaseAddressRequest) (*model.Done, error) {
	id, err := s.allocation(ctx, c, in.AllocationId, in.PublicIp)
	switch {
	case err != nil:
		return nil, err
	case in.AllocationId == nil && !c.expectsClassic(): // like AWS for an account without EC2-Classic
		return nil, queryerr.New(queryerr.InvalidParameterValue,
			"You must specify an allocation id when releasing a VPC elastic IP address")
	}
	return done(s.network.ReleaseAddress(ctx, c.Account(), id))
}
