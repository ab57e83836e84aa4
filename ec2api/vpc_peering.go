package ec2api

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// encodePeering converts a peering connection to its API representation. The accepter's CIDR blocks are shown only
// while the peering is active, and the requester's only until the peering ends.
func (c *Call) encodePeering(p *network.Peering, t tags.Set) *model.VpcPeeringConnection {
	side := func(account, vpc string, shown, dns bool) *model.VpcPeeringConnectionVpcInfo {
		info := &model.VpcPeeringConnectionVpcInfo{OwnerId: &account, VpcId: &vpc, Region: &c.srv.cfg.Region}
		v, err := c.srv.network.AnyVPC(vpc)
		// An error recorded in peerErr fails the request after the handler returns.
		c.peerErr = cmp.Or(c.peerErr, err)
		if v == nil || !shown {
			return info
		}
		for _, a := range v.CIDRs {
			info.CidrBlockSet = append(info.CidrBlockSet, model.CidrBlock{CidrBlock: new(a.CIDR.String())})
		}
		info.Ipv6CidrBlockSet = encodeEach(v.IPv6, func(a network.CIDRAssociation) model.Ipv6CidrBlock {
			return model.Ipv6CidrBlock{Ipv6CidrBlock: new(a.CIDR.String())}
		})
		info.CidrBlock = info.CidrBlockSet[0].CidrBlock
		info.PeeringOptions = &model.VpcPeeringConnectionOptionsDescription{
			AllowDnsResolutionFromRemoteVpc: &dns, AllowEgressFromLocalClassicLinkToRemoteVpc: new(false),
			AllowEgressFromLocalVpcToRemoteClassicLink: new(false),
		}
		return info
	}
	message := map[string]string{
		network.PeeringPending:  "Pending Acceptance by " + p.PeerAccount,
		network.PeeringActive:   "Active",
		network.PeeringRejected: "Rejected by " + p.EndedBy,
		network.PeeringDeleted:  "Deleted by " + p.EndedBy,
		network.PeeringExpired:  "Expired",
		network.PeeringFailed:   "Failed due to incorrect VPC-ID, Account ID, or overlapping CIDR range",
	}[p.State]
	out := &model.VpcPeeringConnection{
		VpcPeeringConnectionId: &p.ID, Tags: encodeTagsNonNil(t),
		Status:           &model.VpcPeeringConnectionStateReason{Code: &p.State, Message: &message},
		RequesterVpcInfo: side(p.Account, p.VPC, p.Ended.IsZero(), p.ResolveDNS),
		AccepterVpcInfo:  side(p.PeerAccount, p.PeerVPC, p.State == network.PeeringActive, p.PeerResolveDNS),
	}
	if p.State == network.PeeringPending {
		out.ExpirationTime = new(p.Expires())
	}
	return out
}

var peeringFilters = filter.Set[model.VpcPeeringConnection]{
	Fields: filter.Fields[model.VpcPeeringConnection](filterNames("DescribeVpcPeeringConnections"),
		map[string]string{"status-code": "Status.Code", "status-message": "Status.Message"}),
	Tags: func(x *model.VpcPeeringConnection) map[string]string { return tagMap(x.Tags) },
}

// createVpcPeeringConnection requests a peering with a VPC of any account in this region.
func (s *Server) createVpcPeeringConnection(
	ctx context.Context, c *Call, in *model.CreateVpcPeeringConnectionRequest,
) (*model.CreateVpcPeeringConnectionResult, error) {
	if in.PeerVpcId == nil {
		return nil, queryerr.Missing("peerVpcId")
	}
	if err := s.onlyThisRegion("PeerRegion", in.PeerRegion); err != nil {
		return nil, err
	}
	tagged, err := newTags(ctx, in.TagSpecifications, "vpc-peering-connection")
	if err != nil {
		return nil, err
	}
	p, err := s.network.CreatePeering(ctx, c.Account(), network.PeeringSpec{
		VPC: *in.VpcId, PeerVPC: *in.PeerVpcId, PeerAccount: opt.Value(in.PeerOwnerId), Tags: tagged,
	})
	if err != nil {
		return nil, err
	}
	stored, err := s.tagsOf(ctx, c, ids.Peering) // the peering may have existed before
	return &model.CreateVpcPeeringConnectionResult{VpcPeeringConnection: c.encodePeering(p, stored[p.ID])}, err
}

// acceptVpcPeeringConnection activates a peering.
func (s *Server) acceptVpcPeeringConnection(
	ctx context.Context, c *Call, in *model.AcceptVpcPeeringConnectionRequest,
) (*model.AcceptVpcPeeringConnectionResult, error) {
	p, err := s.network.AcceptPeering(ctx, c.Account(), *in.VpcPeeringConnectionId)
	if err != nil {
		return nil, err
	}
	tagged, err := s.tagsOf(ctx, c, ids.Peering)
	return &model.AcceptVpcPeeringConnectionResult{VpcPeeringConnection: c.encodePeering(p, tagged[p.ID])}, err
}

// rejectVpcPeeringConnection rejects a request for a peering.
func (s *Server) rejectVpcPeeringConnection(
	ctx context.Context, c *Call, in *model.RejectVpcPeeringConnectionRequest,
) (*model.RejectVpcPeeringConnectionResult, error) {
	err := s.network.RejectPeering(ctx, c.Account(), *in.VpcPeeringConnectionId)
	return &model.RejectVpcPeeringConnectionResult{Return: new(true)}, err
}

// deleteVpcPeeringConnection ends a peering or withdraws a request.
func (s *Server) deleteVpcPeeringConnection(
	ctx context.Context, c *Call, in *model.DeleteVpcPeeringConnectionRequest,
) (*model.DeleteVpcPeeringConnectionResult, error) {
	err := s.network.DeletePeering(ctx, c.Account(), *in.VpcPeeringConnectionId)
	return &model.DeleteVpcPeeringConnectionResult{Return: new(true)}, err
}

// describeVpcPeeringConnections lists the peerings that have the account on either side.
func (s *Server) describeVpcPeeringConnections(
	ctx context.Context, c *Call, in *model.DescribeVpcPeeringConnectionsRequest,
) (*model.DescribeVpcPeeringConnectionsResult, error) {
	page, next, err := networkListing[network.Peering, model.VpcPeeringConnection]{
		kind: ids.Peering, asked: in.VpcPeeringConnectionIds, filters: peeringFilters,
		records: c.nets.Peerings, encode: c.encodePeering,
		recordID: func(r *network.Peering) string { return r.ID },
		itemID:   func(x *model.VpcPeeringConnection) string { return *x.VpcPeeringConnectionId },
	}.page(ctx, s, c)
	return &model.DescribeVpcPeeringConnectionsResult{VpcPeeringConnections: page, NextToken: next}, err
}

// modifyVpcPeeringConnectionOptions sets whether public names resolve to private addresses across a peering.
func (s *Server) modifyVpcPeeringConnectionOptions(
	ctx context.Context, c *Call, in *model.ModifyVpcPeeringConnectionOptionsRequest,
) (*model.ModifyVpcPeeringConnectionOptionsResult, error) {
	if in.RequesterPeeringConnectionOptions == nil && in.AccepterPeeringConnectionOptions == nil {
		return nil, queryerr.Missing("RequesterPeeringConnectionOptions or AccepterPeeringConnectionOptions")
	}
	requester := opt.Value(in.RequesterPeeringConnectionOptions).AllowDnsResolutionFromRemoteVpc
	accepter := opt.Value(in.AccepterPeeringConnectionOptions).AllowDnsResolutionFromRemoteVpc
	shown := func(dns *bool) *model.PeeringConnectionOptions {
		if dns == nil {
			return nil
		}
		return &model.PeeringConnectionOptions{AllowDnsResolutionFromRemoteVpc: dns}
	}
	return &model.ModifyVpcPeeringConnectionOptionsResult{
		RequesterPeeringConnectionOptions: shown(requester), AccepterPeeringConnectionOptions: shown(accepter),
	}, s.network.SetPeeringDNS(ctx, c.Account(), *in.VpcPeeringConnectionId, requester, accepter)
}

// encodePeerGroup returns the group that a rule of g refers to.
func (c *Call) encodePeerGroup(g *network.Group, r *network.Rule) model.UserIdGroupPair {
	out := model.UserIdGroupPair{
		GroupId: &r.Group, UserId: new(cmp.Or(r.GroupAccount, g.Account)), Description: optional(r.Description),
	}
	// GroupVPC is set only if the referenced group is in another VPC.
	if r.GroupVPC != "" {
		out.VpcId, out.PeeringStatus = &r.GroupVPC, new(network.PeeringDeleted)
		if p := c.nets.PeeringBetween(g.VPC, r.GroupVPC); p != nil {
			out.VpcPeeringConnectionId, out.PeeringStatus = &p.ID, &p.State
		}
	}
	return out
}

// describeSecurityGroupReferences lists the peered VPCs whose rules refer to groups of the account.
func (s *Server) describeSecurityGroupReferences(
	_ context.Context, c *Call, in *model.DescribeSecurityGroupReferencesRequest,
) (*model.DescribeSecurityGroupReferencesResult, error) {
	out := &model.DescribeSecurityGroupReferencesResult{}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(in.GroupId))) {
		g := c.nets.Group(id)
		if g == nil {
			return nil, cmp.Or(ids.Require(ids.SecurityGroup, id), ids.NotFound(ids.SecurityGroup, id))
		}
		peerings, err := s.network.PeeringsReferringTo(g)
		if err != nil {
			return nil, err
		}
		for _, p := range peerings {
			out.SecurityGroupReferenceSet = append(out.SecurityGroupReferenceSet, model.SecurityGroupReference{
				GroupId: &g.ID, ReferencingVpcId: new(p.OtherVPC(g.VPC)), VpcPeeringConnectionId: &p.ID,
			})
		}
	}
	return out, nil
}

// describeStaleSecurityGroups lists the rules of a VPC that refer to groups which are deleted or no longer peered.
func (s *Server) describeStaleSecurityGroups(
	_ context.Context, c *Call, in *model.DescribeStaleSecurityGroupsRequest,
) (*model.DescribeStaleSecurityGroupsResult, error) {
	if v := c.nets.VPC(*in.VpcId); v == nil {
		return nil, ids.NotFound(ids.VPC, errs.Clip(*in.VpcId))
	}
	l := listing[model.StaleSecurityGroup]{id: func(g *model.StaleSecurityGroup) string { return *g.GroupId }}
	for _, g := range c.nets.Groups() {
		if g.VPC != *in.VpcId {
			continue
		}
		byEgress := map[bool][]model.StaleIpPermission{}
		for i := range g.Rules {
			r := &g.Rules[i]
			stale, err := s.network.IsStale(g, r)
			if err != nil {
				return nil, err
			}
			if stale {
				p := emptyPermission(r)
				byEgress[r.Egress] = append(byEgress[r.Egress], model.StaleIpPermission{
					IpProtocol: p.IpProtocol, FromPort: p.FromPort, ToPort: p.ToPort,
					UserIdGroupPairs: []model.UserIdGroupPair{c.encodePeerGroup(g, r)},
				})
			}
		}
		if len(byEgress) > 0 {
			l.items = append(l.items, model.StaleSecurityGroup{
				GroupId: &g.ID, GroupName: &g.Name, Description: &g.Description, VpcId: &g.VPC,
				StaleIpPermissions: neverNil(byEgress[false]), StaleIpPermissionsEgress: neverNil(byEgress[true]),
			})
		}
	}
	page, next, err := l.page(c)
	return &model.DescribeStaleSecurityGroupsResult{StaleSecurityGroupSet: page, NextToken: next}, err
}

// peerGroup returns a security group of any account that a rule names, or nil.
func (c *Call) peerGroup(id string) *network.Group {
	g, err := c.srv.network.AnyGroup(id)
	c.peerErr = cmp.Or(c.peerErr, err)
	return g
}
