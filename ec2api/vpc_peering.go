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

// encodePeering returns the form of a peering in responses. The accepter's blocks are shown only while the peering is
// active, and the requester's only until the peering ends.
func (s *Server) encodePeering(p *network.Peering, t tags.Set) *model.VpcPeeringConnection {
	side := func(account, vpc string, shown, dns bool) *model.VpcPeeringConnectionVpcInfo {
		info := &model.VpcPeeringConnectionVpcInfo{OwnerId: &account, VpcId: &vpc, Region: &s.cfg.Region}
		v := s.network.VPC(vpc)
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
		VpcPeeringConnectionId: &p.ID, Tags: allTags(t),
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
	tagged, err := tagsFor(in.TagSpecifications, "vpc-peering-connection")
	if err != nil {
		return nil, err
	}
	p, err := s.network.Peerings.Create(ctx, c.Account(), network.PeeringSpec{
		VPC: *in.VpcId, PeerVPC: *in.PeerVpcId, PeerAccount: opt.Value(in.PeerOwnerId), Tags: tagged,
	})
	if err != nil {
		return nil, err
	}
	stored, err := s.tagsOf(ctx, c, ids.Peering) // the peering may have existed before
	return &model.CreateVpcPeeringConnectionResult{VpcPeeringConnection: s.encodePeering(p, stored[p.ID])}, err
}

// acceptVpcPeeringConnection activates a peering.
func (s *Server) acceptVpcPeeringConnection(
	ctx context.Context, c *Call, in *model.AcceptVpcPeeringConnectionRequest,
) (*model.AcceptVpcPeeringConnectionResult, error) {
	p, err := s.network.Peerings.Accept(ctx, c.Account(), *in.VpcPeeringConnectionId)
	if err != nil {
		return nil, err
	}
	tagged, err := s.tagsOf(ctx, c, ids.Peering)
	return &model.AcceptVpcPeeringConnectionResult{VpcPeeringConnection: s.encodePeering(p, tagged[p.ID])}, err
}

// rejectVpcPeeringConnection rejects a request for a peering.
func (s *Server) rejectVpcPeeringConnection(
	ctx context.Context, c *Call, in *model.RejectVpcPeeringConnectionRequest,
) (*model.RejectVpcPeeringConnectionResult, error) {
	err := s.network.Peerings.Reject(ctx, c.Account(), *in.VpcPeeringConnectionId)
	return &model.RejectVpcPeeringConnectionResult{Return: new(true)}, err
}

// deleteVpcPeeringConnection ends a peering or withdraws a request.
func (s *Server) deleteVpcPeeringConnection(
	ctx context.Context, c *Call, in *model.DeleteVpcPeeringConnectionRequest,
) (*model.DeleteVpcPeeringConnectionResult, error) {
	err := s.network.Peerings.Delete(ctx, c.Account(), *in.VpcPeeringConnectionId)
	return &model.DeleteVpcPeeringConnectionResult{Return: new(true)}, err
}

// describeVpcPeeringConnections lists the peerings that have the account on either side.
func (s *Server) describeVpcPeeringConnections(
	ctx context.Context, c *Call, in *model.DescribeVpcPeeringConnectionsRequest,
) (*model.DescribeVpcPeeringConnectionsResult, error) {
	tagged, err := s.described(ctx, c, ids.Peering)
	if err != nil {
		return nil, err
	}
	l := listing[model.VpcPeeringConnection]{
		kind: ids.Peering, asked: in.VpcPeeringConnectionIds, filters: peeringFilters,
		id: func(x *model.VpcPeeringConnection) string { return *x.VpcPeeringConnectionId },
	}
	for _, x := range s.network.Peerings.List(c.Account()) {
		l.items = append(l.items, *s.encodePeering(x, tagged[x.ID]))
	}
	page, next, err := l.page(c)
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
	}, s.network.Peerings.SetDNS(ctx, c.Account(), *in.VpcPeeringConnectionId, requester, accepter)
}

// encodePeerGroup returns the group that a rule of g refers to.
func (s *Server) encodePeerGroup(g *network.Group, r *network.Rule) model.UserIdGroupPair {
	out := model.UserIdGroupPair{
		GroupId: &r.Group, UserId: new(cmp.Or(r.GroupAccount, g.Account)), Description: optional(r.Description),
	}
	if r.GroupVPC != "" {
		out.VpcId, out.PeeringStatus = &r.GroupVPC, new(network.PeeringDeleted)
		if p := s.network.Peerings.Between(g.VPC, r.GroupVPC); p != nil {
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
		g := s.network.Group(id)
		if g == nil || g.Account != c.Account() {
			return nil, cmp.Or(ids.Require(ids.SecurityGroup, id), ids.NotFound(ids.SecurityGroup, id))
		}
		for _, p := range s.network.Peerings.ReferringTo(g) {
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
	if v := s.network.VPC(*in.VpcId); v == nil || v.Account != c.Account() {
		return nil, ids.NotFound(ids.VPC, errs.Clip(*in.VpcId))
	}
	l := listing[model.StaleSecurityGroup]{id: func(g *model.StaleSecurityGroup) string { return *g.GroupId }}
	for _, g := range s.network.Groups(c.Account()) {
		byEgress := map[bool][]model.StaleIpPermission{}
		for i := range g.Rules {
			if r := &g.Rules[i]; g.VPC == *in.VpcId && s.network.Peerings.IsStale(g, r) {
				p := emptyPermission(r)
				byEgress[r.Egress] = append(byEgress[r.Egress], model.StaleIpPermission{
					IpProtocol: p.IpProtocol, FromPort: p.FromPort, ToPort: p.ToPort,
					UserIdGroupPairs: []model.UserIdGroupPair{s.encodePeerGroup(g, r)},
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
