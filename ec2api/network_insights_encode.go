package ec2api

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/ec2/reachability"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// textIfValid returns the text of an address or a CIDR block, or nil for the zero value.
func textIfValid(v interface {
	IsValid() bool
	String() string
}) *string {
	if !v.IsValid() {
		return nil
	}
	return new(v.String())
}

func analysisProtocol(number int) *string {
	names := map[int]string{network.Any: "all", network.TCP: "tcp", network.UDP: "udp"}
	return new(cmp.Or(names[number], strconv.Itoa(number)))
}

func encodePathFilter(f reachability.Filter) *model.PathFilter {
	if f == (reachability.Filter{}) {
		return nil
	}
	ports := func(r *reachability.PortRange) *model.FilterPortRange {
		if r == nil {
			return nil
		}
		return &model.FilterPortRange{FromPort: &r.From, ToPort: &r.To}
	}
	return &model.PathFilter{SourceAddress: textIfValid(f.Src), DestinationAddress: textIfValid(f.Dst),
		SourcePortRange: ports(f.SrcPorts), DestinationPortRange: ports(f.DstPorts)}
}

func (x *insightsCodec) encodeQuery(q *reachability.Query) model.NetworkInsightsPath {
	return model.NetworkInsightsPath{
		NetworkInsightsPathId: &q.ID, NetworkInsightsPathArn: new(x.arn(q.ID)), CreatedDate: &q.Created,
		Source: &q.Source, SourceArn: new(x.arn(q.Source)), SourceIp: textIfValid(q.SourceIP),
		Destination: optional(q.Destination), DestinationArn: optional(x.arn(q.Destination)),
		DestinationIp: textIfValid(q.DestinationIP), DestinationPort: q.Port, Protocol: analysisProtocol(q.Protocol),
		FilterAtSource: encodePathFilter(q.AtSource), FilterAtDestination: encodePathFilter(q.AtDestination),
		Tags: encodeTagsNonNil(q.Tags),
	}
}

func (x *insightsCodec) encodeAnalysis(a *reachability.Analysis) model.NetworkInsightsAnalysis {
	out := model.NetworkInsightsAnalysis{
		NetworkInsightsAnalysisId: &a.ID, NetworkInsightsAnalysisArn: new(x.arn(a.ID)), NetworkInsightsPathId: &a.Query,
		FilterInArns: encodeEach(a.Through, x.arn), FilterOutArns: encodeEach(a.Avoiding, x.arn), StartDate: &a.Created,
		Status: new("succeeded"), NetworkPathFound: &a.Found, WarningMessage: optional(a.Warning),
		Tags:                  encodeTagsNonNil(a.Tags),
		ForwardPathComponents: x.encodePath(&a.Forward), ReturnPathComponents: x.encodePath(&a.Return),
	}
	if a.Failure != "" {
		out.Status, out.StatusMessage, out.NetworkPathFound = new("failed"), &a.Failure, nil
	}
	for _, p := range []*reachability.Path{&a.Forward, &a.Return} {
		// Code explains why traffic in this direction was blocked.
		if p.Code != "" {
			out.Explanations = append(out.Explanations, x.encodeExplanation(p.Code, &p.Last))
		}
	}
	return out
}

// component returns the AnalysisComponent for a resource ID, or nil for an empty ID.
func (x *insightsCodec) component(id string) *model.AnalysisComponent {
	if id == "" {
		return nil
	}
	return &model.AnalysisComponent{Id: &id, Arn: new(x.arn(id))}
}

// idOfKind returns an ID if it is of one of the given kinds, and otherwise an empty string.
func idOfKind(id string, kinds ...ids.Kind) string {
	if kind, _ := ids.KindOf(id); slices.Contains(kinds, kind) {
		return id
	}
	return ""
}

// encodePath converts a path's hops to PathComponents, and adds the instances that own its interfaces. As in AWS, the
// two ends and the gateways include packet headers.
func (x *insightsCodec) encodePath(p *reachability.Path) (all []model.PathComponent) {
	for k, hop := range p.Hops {
		c := model.PathComponent{Component: x.component(hop.ID), Vpc: x.component(hop.VPC),
			Subnet: x.component(hop.Subnet), AclRule: encodeAnalysisEntry(hop.Entry),
			SecurityGroupRule: encodeAnalysisRule(hop.Rule), RouteTableRoute: encodeAnalysisRoute(hop.Route)}
		instance := model.PathComponent{Vpc: c.Vpc, Subnet: c.Subnet}
		// A hop is an interface itself, a gateway (the second branch), or a check applied to an interface's traffic.
		if hop.ID == hop.Interface {
			c.AttachedTo, instance.Component = x.component(hop.Owner), x.component(idOfKind(hop.Owner, ids.Instance))
		} else if hop.Interface == "" || hop.ID == hop.Owner {
			c.OutboundHeader = encodeAnalysisHeader(&hop.Header)
		}
		// An instance comes before its interface at the source, and after it where the packet arrives.
		switch {
		case c.Component == nil:
		case instance.Component != nil && k == 0:
			all = append(all, instance, c)
		case instance.Component != nil && !hop.Egress:
			all = append(all, c, instance)
		default:
			all = append(all, c)
		}
	}
	for k := range all {
		all[k].SequenceNumber = new(k + 1)
		if k == 0 {
			all[k].OutboundHeader = encodeAnalysisHeader(&p.Hops[0].Header)
		} else if k == len(all)-1 && p.End == reachability.AtInterface {
			all[k].InboundHeader = encodeAnalysisHeader(&p.Last.Header)
		}
	}
	return all
}

func (x *insightsCodec) encodeExplanation(code string, at *reachability.Hop) model.Explanation {
	as := func(kinds ...ids.Kind) *model.AnalysisComponent { return x.component(idOfKind(at.ID, kinds...)) }
	e := model.Explanation{
		ExplanationCode: &code, Component: x.component(at.ID), Vpc: x.component(at.VPC), Subnet: x.component(at.Subnet),
		NetworkInterface: x.component(at.Interface), AttachedTo: x.component(at.Owner),
		Acl: as(ids.NetworkACL), AclRule: encodeAnalysisEntry(at.Entry),
		RouteTable: as(ids.RouteTable), RouteTableRoute: encodeAnalysisRoute(at.Route),
		InternetGateway: as(ids.InternetGateway), NatGateway: as(ids.NATGateway), VpcPeeringConnection: as(ids.Peering),
		VpcEndpoint: as(ids.VPCEndpoint), ComponentAccount: &x.account, ComponentRegion: &x.server.cfg.Region,
		SecurityGroups: encodeEach(at.Groups, func(id string) model.AnalysisComponent { return *x.component(id) }),
	}
	if h := &at.Header; h.Dst.IsValid() {
		// Address is the remote end: the source on ingress, the destination on egress.
		e.Direction, e.Address = analysisDirection(at.Egress), textIfValid(h.Src)
		e.Protocols, e.PortRanges = []string{*analysisProtocol(h.Protocol)}, encodePorts(h.DstPorts)
		if at.Egress {
			e.Address = textIfValid(h.Dst)
		}
	}
	return e
}

func analysisDirection(egress bool) *string {
	if egress {
		return new("egress")
	}
	return new("ingress")
}

func encodePorts(ports reachability.Ports) []model.PortRange {
	return encodeEach(ports, func(r reachability.PortRange) model.PortRange {
		return model.PortRange{From: &r.From, To: &r.To}
	})
}

func encodeAnalysisHeader(h *reachability.Header) *model.AnalysisPacketHeader {
	block := func(a netip.Addr) []string { return []string{netip.PrefixFrom(a, a.BitLen()).String()} }
	return &model.AnalysisPacketHeader{
		Protocol: new(strconv.Itoa(h.Protocol)), SourceAddresses: block(h.Src), DestinationAddresses: block(h.Dst),
		SourcePortRanges: encodePorts(h.SrcPorts), DestinationPortRanges: encodePorts(h.DstPorts),
	}
}

func encodeAnalysisEntry(e *network.ACLEntry) *model.AnalysisAclRule {
	if e == nil {
		return nil
	}
	out := &model.AnalysisAclRule{Cidr: textIfValid(e.CIDR), Egress: &e.Egress, Protocol: analysisProtocol(e.Protocol),
		RuleNumber: &e.Number, RuleAction: new("deny")}
	if e.Allow {
		out.RuleAction = new("allow")
	}
	if e.Protocol != network.Any {
		out.PortRange = &model.PortRange{From: &e.From, To: &e.To}
	}
	return out
}

func encodeAnalysisRule(r *network.Rule) *model.AnalysisSecurityGroupRule {
	if r == nil {
		return nil
	}
	out := &model.AnalysisSecurityGroupRule{Cidr: textIfValid(r.CIDR), Direction: analysisDirection(r.Egress),
		SecurityGroupId: optional(r.Group), PrefixListId: optional(r.PrefixList),
		Protocol: analysisProtocol(r.Protocol)}
	if r.Protocol != network.Any {
		out.PortRange = &model.PortRange{From: &r.From, To: &r.To}
	}
	return out
}

func encodeAnalysisRoute(r *network.DesiredRoute) *model.AnalysisRouteTableRoute {
	if r == nil {
		return nil
	}
	as := func(kinds ...ids.Kind) *string { return optional(idOfKind(r.Target, kinds...)) }
	out := &model.AnalysisRouteTableRoute{
		DestinationCidr: textIfValid(r.Destination), DestinationPrefixListId: optional(r.PrefixList),
		GatewayId: as(ids.InternetGateway, ids.VPCEndpoint), EgressOnlyInternetGatewayId: as(ids.EgressOnlyGateway),
		NatGatewayId: as(ids.NATGateway), NetworkInterfaceId: as(ids.NetworkInterface),
		VpcPeeringConnectionId: as(ids.Peering), Origin: new("createroute"), State: new("active"),
	}
	if r.Target == reachability.LocalRoute {
		out.GatewayId, out.Origin = &r.Target, new("createroutetable")
	} else if r.Kind == network.TargetBlackhole {
		out.State = new("blackhole")
	}
	return out
}
