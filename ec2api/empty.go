package ec2api

import (
	"cmp"
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// emptySets is a result with empty lists. It contains the names of their elements.
type emptySets []string

// EncodeXML writes the empty elements.
func (e emptySets) EncodeXML(w *queryxml.Writer) {
	for _, name := range e {
		w.Empty(name)
	}
}

// fixed is a result that is the same for every account of a region.
type fixed string

// EncodeXML writes the result.
func (c fixed) EncodeXML(w *queryxml.Writer) { w.Raw([]byte(c)) }

// Documentation notes for stub actions, which return a result although the feature is not implemented.
const (
	noteEmpty    = "the set is always empty: there are no such resources here"
	noteConstant = "always returns the default value of AWS"
)

// empty returns the action table entry for an action that describes resources which this server never has. Its lists
// are empty. If a request asks for one resource by its ID, the action returns an error that it does not exist.
func empty(name string) action {
	return untypedAction(name, noteEmpty, func(q *model.UntypedAction, _ *Server, _ *Call) (result, error) {
		return emptySets(q.Lists), nil
	})
}

// always returns the action table entry for an action that reads a setting which cannot be changed on this server.
// {account} and {region} are replaced by the caller's values.
func always(name, xml string) action {
	return untypedAction(name, noteConstant, func(_ *model.UntypedAction, s *Server, c *Call) (result, error) {
		return fixed(strings.NewReplacer("{account}", c.Account(), "{region}", s.cfg.Region).Replace(xml)), nil
	})
}

// never returns the action table entry for an action that reads a single resource which this server never has. The
// action returns an error.
func never(name, code, message string) action {
	return untypedAction(name, noteEmpty, func(*model.UntypedAction, *Server, *Call) (result, error) {
		return nil, queryerr.New(code, "%s", message)
	})
}

// untypedAction returns the table entry for a stub action that has no generated request type. It decodes and authorizes
// the request, checks the IDs in it, and then calls respond.
func untypedAction(name, note string, respond func(*model.UntypedAction, *Server, *Call) (result, error)) action {
	return action{name: name, note: note, run: func(ctx context.Context, s *Server, c *Call) (result, error) {
		q, ok := model.LookupUntyped(name)
		if !ok {
			return nil, errs.New(errs.Internal, "", "the model does not describe the action %s", name)
		}
		if err := c.Decode(func(d *query.Decoder, n *query.Node) { c.common = q.DecodeQuery(d, n) }); err != nil {
			return nil, err
		}
		if err := s.admit(ctx, c); err != nil {
			return nil, err
		}
		for _, param := range q.Names() {
			for _, id := range append(c.Input().Values(param), c.Input().Values(param+".*")...) {
				if err := s.checkNamed(ctx, c, param, id); err != nil {
					return nil, err
				}
			}
		}
		if t := opt.Value(c.common.NextToken); t != "" {
			return nil, queryerr.New(queryerr.InvalidNextToken, "The token '%s' is invalid", errs.Clip(t))
		}
		if err := c.dryRun(nil); err != nil {
			return nil, err
		}
		return respond(q, s, c)
	}}
}

// namedKinds maps the names of parameters to the kinds of IDs that they contain, for the kinds that package ids
// defines.
var namedKinds = map[string]ids.Kind{
	"InstanceId": ids.Instance, "ImageId": ids.Image, "VpcId": ids.VPC, "SubnetId": ids.Subnet,
	"GroupId": ids.SecurityGroup, "SnapshotId": ids.Snapshot, "NatGatewayId": ids.NATGateway,
	"ImportTaskId": ids.ImportSnapshotTask,
}

// absentCodes maps the parameter names to the error codes for resources that do not exist. It contains only those that
// differ from the usual form, InvalidFleetId.NotFound for FleetId. Terraform's provider waits for these codes:
// internal/service/ec2/errors.go and find.go.
var absentCodes = map[string]string{
	"AllocationId":                           "InvalidAllocationID.NotFound",
	"CarrierGatewayId":                       "InvalidCarrierGatewayID.NotFound",
	"ConnectionNotificationId":               "InvalidConnectionNotification",
	"CustomerGatewayId":                      "InvalidCustomerGatewayID.NotFound",
	"ExportTaskId":                           "InvalidExportTaskID.NotFound",
	"FpgaImageId":                            "InvalidFpgaImageID.NotFound",
	"HostId":                                 "InvalidHostID.NotFound",
	"HostIdSet":                              "InvalidHostID.NotFound",
	"LocalGatewayRouteTableId":               "InvalidLocalGatewayRouteTableID.NotFound",
	"LocalGatewayRouteTableVpcAssociationId": "InvalidLocalGatewayRouteTableVpcAssociationID.NotFound",
	"PoolId":                                 "InvalidPoolID.NotFound",
	"DescribePublicIpv4Pools PoolId":         "InvalidPublicIpv4PoolID.NotFound",
	"PrefixListId":                           "InvalidPrefixListID.NotFound",
	"ServiceId":                              "InvalidVpcEndpointServiceId.NotFound",
	"ServiceName":                            "InvalidServiceName",
	"TransitGatewayAttachmentId":             "InvalidTransitGatewayAttachmentID.NotFound",
	"TransitGatewayConnectPeerId":            "InvalidTransitGatewayConnectPeerID.NotFound",
	"TransitGatewayId":                       "InvalidTransitGatewayID.NotFound",
	"TransitGatewayRouteTableId":             "InvalidRouteTableID.NotFound",
	"VolumeId":                               "InvalidVolume.NotFound",
	"VpcPeeringConnectionId":                 "InvalidVpcPeeringConnectionID.NotFound",
	"VpnConnectionId":                        "InvalidVpnConnectionID.NotFound",
	"VpnGatewayId":                           "InvalidVpnGatewayID.NotFound",
}

// checkNamed returns an error if a request specifies a resource that does not exist. Instances, images and networks may
// exist; the action then has nothing to list for them. No other resources exist.
func (s *Server) checkNamed(ctx context.Context, c *Call, param, id string) error {
	param = strings.TrimSuffix(param, "s")
	// An entry of the form "Action Parameter" overrides the one for the parameter alone.
	code := cmp.Or(absentCodes[c.Action+" "+param], absentCodes[param])
	kind := cmp.Or(namedKinds[c.Action+" "+param], namedKinds[param])
	switch {
	case code == "" && kind != "":
		if err := ids.Require(kind, id); err != nil {
			return err
		}
		// The tag service can test the existence of any taggable resource.
		err := s.cfg.Tags.Check(ctx, c.Account(), id)
		if errs.ReasonOf(err) == tags.InvalidID { // the server has no resources of this kind
			return ids.NotFound(kind, id)
		}
		return err
	// Parameters that name no specific kind of resource need no check.
	case code == "" && (!strings.HasSuffix(param, "Id") || param == "AvailabilityZoneId" || param == "ResourceId"):
		return nil
	}
	return queryerr.New(cmp.Or(code, "Invalid"+param+".NotFound"), "The ID '%s' does not exist", errs.Clip(id))
}
