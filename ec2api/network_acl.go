package ec2api

import (
	"cmp"
	"context"
	"strconv"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// impliedEntry is the number of the last entry of every ACL, which denies all packets.
const impliedEntry = 32767

func (c *Call) encodeACL(a *network.ACL, t tags.Set) *model.NetworkAcl {
	out := &model.NetworkAcl{
		Associations: []model.NetworkAclAssociation{}, Entries: []model.NetworkAclEntry{}, IsDefault: new(a.Default),
		NetworkAclId: new(a.ID), Tags: encodeTagsNonNil(t), VpcId: new(a.VPC), OwnerId: new(a.Account),
	}
	for _, n := range c.nets.ACLAssociations(a.ID) {
		out.Associations = append(out.Associations, model.NetworkAclAssociation{
			NetworkAclAssociationId: new(n.ACLAssociation), NetworkAclId: new(a.ID), SubnetId: new(n.ID),
		})
	}
	for _, egress := range []bool{true, false} {
		for i := range a.Entries {
			if a.Entries[i].Egress == egress {
				out.Entries = append(out.Entries, encodeEntry(&a.Entries[i]))
			}
		}
		// The final deny-all entries are not stored. The IPv6 one appears only if the VPC has IPv6.
		out.Entries = append(out.Entries, model.NetworkAclEntry{
			CidrBlock: new("0.0.0.0/0"), Egress: new(egress), Protocol: new("-1"), RuleAction: new("deny"),
			RuleNumber: new(impliedEntry),
		})
		if v := c.nets.VPC(a.VPC); v != nil && len(v.IPv6) > 0 {
			out.Entries = append(out.Entries, model.NetworkAclEntry{
				Ipv6CidrBlock: new("::/0"), Egress: new(egress), Protocol: new("-1"), RuleAction: new("deny"),
				RuleNumber: new(impliedEntry + 1),
			})
		}
	}
	return out
}

func encodeEntry(e *network.ACLEntry) model.NetworkAclEntry {
	out := model.NetworkAclEntry{
		Egress: new(e.Egress), Protocol: new(strconv.Itoa(e.Protocol)), RuleAction: new("deny"),
		RuleNumber: new(e.Number),
	}
	if e.CIDR.Addr().Is4() {
		out.CidrBlock = new(e.CIDR.String())
	} else {
		out.Ipv6CidrBlock = new(e.CIDR.String())
	}
	if e.Allow {
		out.RuleAction = new("allow")
	}
	switch e.Protocol {
	case network.TCP, network.UDP:
		out.PortRange = &model.PortRange{From: new(e.From), To: new(e.To)}
	case network.ICMP, network.ICMPv6:
		out.IcmpTypeCode = &model.IcmpTypeCode{Type: new(e.ICMPType), Code: new(e.ICMPCode)}
	}
	return out
}

var aclFilters = filter.Set[model.NetworkAcl]{
	Fields: filter.Fields[model.NetworkAcl](filterNames("DescribeNetworkAcls"), map[string]string{
		"default":                    "IsDefault",
		"association.association-id": "Associations.NetworkAclAssociationId",
		"entry":                      "Entries",
		"cidr":                       "CidrBlock",
		"ipv6-cidr":                  "Ipv6CidrBlock",
		"icmp":                       "IcmpTypeCode",
	}),
	Tags: func(x *model.NetworkAcl) map[string]string { return tagMap(x.Tags) },
}

// decodeACLEntry returns the entry of an ACL that a request describes.
func decodeACLEntry(
	cidr, v6, protocol, act *string, num *int, egress *bool, span *model.PortRange, icmp *model.IcmpTypeCode,
) (network.ACLEntry, error) {
	switch {
	case cidr != nil && v6 != nil:
		return network.ACLEntry{}, queryerr.Combination("Only one of 'cidrBlock' and 'ipv6CidrBlock' can be provided.")
	case cidr == nil && v6 == nil:
		return network.ACLEntry{}, queryerr.New(queryerr.MissingParameter,
			"Either 'cidrBlock' or 'ipv6CidrBlock' should be provided.")
	}
	spec := network.ACLEntrySpec{
		Number: opt.Value(num), Egress: opt.Value(egress), Allow: opt.Value(act) == "allow",
		Protocol: opt.Value(protocol), CIDR: cmp.Or(opt.Value(cidr), opt.Value(v6)), IPv6: v6 != nil,
	}
	if span != nil {
		spec.From, spec.To = span.From, span.To
	}
	if icmp != nil {
		spec.Type, spec.Code = icmp.Type, icmp.Code
	}
	return spec.Entry()
}

// createNetworkACL creates a network ACL.
func (s *Server) createNetworkACL(
	ctx context.Context, c *Call, in *model.CreateNetworkAclRequest,
) (*model.CreateNetworkAclResult, error) {
	tagged, err := newTags(ctx, in.TagSpecifications, "network-acl")
	if err != nil {
		return nil, err
	}
	a, err := s.network.CreateACL(ctx, c.Account(), opt.Value(in.VpcId), tagged, c.Token())
	if err != nil {
		return nil, err
	}
	return &model.CreateNetworkAclResult{NetworkAcl: c.encodeACL(a, tagged), ClientToken: in.ClientToken}, nil
}

// deleteNetworkACL deletes a network ACL that no subnet uses.
func (s *Server) deleteNetworkACL(
	ctx context.Context, c *Call, in *model.DeleteNetworkAclRequest,
) (*model.Done, error) {
	return done(s.network.DeleteACL(ctx, c.Account(), opt.Value(in.NetworkAclId)))
}

// describeNetworkAcls lists network ACLs.
func (s *Server) describeNetworkAcls(
	ctx context.Context, c *Call, in *model.DescribeNetworkAclsRequest,
) (*model.DescribeNetworkAclsResult, error) {
	page, next, err := networkListing[network.ACL, model.NetworkAcl]{
		kind: ids.NetworkACL, asked: in.NetworkAclIds, filters: aclFilters,
		records: c.nets.ACLs, encode: c.encodeACL,
		recordID: func(r *network.ACL) string { return r.ID },
		itemID:   func(x *model.NetworkAcl) string { return *x.NetworkAclId },
	}.page(ctx, s, c)
	return &model.DescribeNetworkAclsResult{NetworkAcls: neverNil(page), NextToken: next}, err
}

// createNetworkACLEntry adds an entry to a network ACL.
func (s *Server) createNetworkACLEntry(
	ctx context.Context, c *Call, in *model.CreateNetworkAclEntryRequest,
) (*model.Done, error) {
	e, err := decodeACLEntry(in.CidrBlock, in.Ipv6CidrBlock, in.Protocol, in.RuleAction, in.RuleNumber, in.Egress,
		in.PortRange,
		in.IcmpTypeCode)
	if err != nil {
		return nil, err
	}
	return done(s.network.CreateACLEntry(ctx, c.Account(), opt.Value(in.NetworkAclId), e))
}

// replaceNetworkACLEntry replaces an entry of a network ACL.
func (s *Server) replaceNetworkACLEntry(
	ctx context.Context, c *Call, in *model.ReplaceNetworkAclEntryRequest,
) (*model.Done, error) {
	e, err := decodeACLEntry(in.CidrBlock, in.Ipv6CidrBlock, in.Protocol, in.RuleAction, in.RuleNumber, in.Egress,
		in.PortRange,
		in.IcmpTypeCode)
	if err != nil {
		return nil, err
	}
	return done(s.network.ReplaceACLEntry(ctx, c.Account(), opt.Value(in.NetworkAclId), e))
}

// deleteNetworkACLEntry deletes an entry of a network ACL.
func (s *Server) deleteNetworkACLEntry(
	ctx context.Context, c *Call, in *model.DeleteNetworkAclEntryRequest,
) (*model.Done, error) {
	return done(s.network.DeleteACLEntry(ctx, c.Account(), opt.Value(in.NetworkAclId), opt.Value(in.Egress),
		opt.Value(in.RuleNumber)))
}

// replaceNetworkACLAssociation associates a subnet with another network ACL.
func (s *Server) replaceNetworkACLAssociation(
	ctx context.Context, c *Call, in *model.ReplaceNetworkAclAssociationRequest,
) (*model.ReplaceNetworkAclAssociationResult, error) {
	id, err := s.network.ReplaceACLAssociation(ctx, c.Account(), opt.Value(in.AssociationId),
		opt.Value(in.NetworkAclId))
	if err != nil {
		return nil, err
	}
	return &model.ReplaceNetworkAclAssociationResult{NewAssociationId: new(id)}, nil
}
