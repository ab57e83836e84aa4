package ec2api

import (
	"context"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// describeNetworkInterfaceAttribute returns one attribute of a network interface.
func (s *Server) describeNetworkInterfaceAttribute(
	_ context.Context, c *Call, in *model.DescribeNetworkInterfaceAttributeRequest,
) (*model.DescribeNetworkInterfaceAttributeResult, error) {
	id := opt.Value(in.NetworkInterfaceId)
	if err := ids.Require(ids.NetworkInterface, id); err != nil {
		return nil, err
	}
	n := c.nets.Interface(id)
	if n == nil {
		return nil, ids.NotFound(ids.NetworkInterface, id)
	}
	out := &model.DescribeNetworkInterfaceAttributeResult{NetworkInterfaceId: new(id)}
	switch opt.Value(in.Attribute) {
	case "": // required by the API reference, but not by the model
		return nil, queryerr.Missing("attribute")
	case "description":
		out.Description = &model.AttributeValue{Value: new(n.Description)}
	case "groupSet":
		out.Groups = c.encodeGroups(n.Groups)
	case "sourceDestCheck":
		out.SourceDestCheck = &model.AttributeBooleanValue{Value: new(n.SourceDestCheck)}
	case "attachment":
		if n.Attachment != nil {
			out.Attachment = encodeAttachment(n.Attachment)
		}
	case "associatePublicIpAddress":
		out.AssociatePublicIpAddress = new(n.AutoPublic)
	default:
		return nil, queryerr.Value("attribute", opt.Value(in.Attribute))
	}
	return out, nil
}

// modifyNetworkInterfaceAttribute changes one attribute of a network interface.
func (s *Server) modifyNetworkInterfaceAttribute(
	ctx context.Context, c *Call, in *model.ModifyNetworkInterfaceAttributeRequest,
) (*model.Done, error) {
	tracking, err := decodeTracking(in.ConnectionTrackingSpecification)
	if err != nil {
		return nil, err
	}
	// n counts the attributes that the request sets.
	change, n := network.InterfaceChange{Tracking: tracking}, 0
	if !tracking.IsZero() {
		n++
	}
	if len(in.Groups) > 0 {
		change.Groups = in.Groups
		n++
	}
	if in.Description != nil {
		change.Description = new(opt.Value(in.Description.Value))
		n++
	}
	if in.SourceDestCheck != nil {
		change.SourceDestCheck = new(opt.Value(in.SourceDestCheck.Value))
		n++
	}
	if change.PrimaryIPv6 = in.EnablePrimaryIpv6; change.PrimaryIPv6 != nil {
		n++
	}
	if a := in.Attachment; a != nil {
		change.Attachment, change.DeleteOnTermination = opt.Value(a.AttachmentId), a.DeleteOnTermination
		n++
	}
	switch {
	case n == 0:
		return nil, queryerr.New(queryerr.MissingParameter, "The request must contain exactly one attribute to modify")
	case n > 1:
		return nil, queryerr.Combination(
			"Fields for multiple attribute types specified: modify one attribute at a time.")
	}
	return done(s.network.ModifyInterface(ctx, c.Account(), opt.Value(in.NetworkInterfaceId), change))
}

// resetNetworkInterfaceAttribute enables the source/destination check.
func (s *Server) resetNetworkInterfaceAttribute(
	ctx context.Context, c *Call, in *model.ResetNetworkInterfaceAttributeRequest,
) (*model.Done, error) {
	return done(s.network.ModifyInterface(ctx, c.Account(), opt.Value(in.NetworkInterfaceId),
		network.InterfaceChange{SourceDestCheck: new(true)}))
}

// modifyPrimaryInterface changes attributes of an instance that belong to its network interface. It returns an error if
// there are several interfaces.
func (s *Server) modifyPrimaryInterface(
	ctx context.Context, c *Call, id string, in *model.ModifyInstanceAttributeRequest,
) error {
	if err := ids.Require(ids.SecurityGroup, in.Groups...); err != nil {
		return err
	}
	if _, err := s.cfg.Compute.Instance(ctx, c.Account(), id); err != nil {
		return err
	}
	enis := c.nets.AttachedTo(id)
	switch {
	case len(enis) == 0:
		return queryerr.New("IncorrectInstanceState", "The instance '%s' has no network interface.", id)
	case len(enis) > 1:
		return queryerr.New("InvalidInstanceID", "There are multiple interfaces attached to instance '%s'. "+
			"Please specify an interface ID for the operation instead.", id)
	}
	change := network.InterfaceChange{}
	if len(in.Groups) > 0 {
		change.Groups = in.Groups
	}
	if in.SourceDestCheck != nil {
		change.SourceDestCheck = new(opt.Value(in.SourceDestCheck.Value))
	}
	return s.cfg.Network.ModifyInterface(ctx, c.Account(), enis[0].ID, change)
}
