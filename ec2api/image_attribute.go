package ec2api

import (
	"context"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// describeImageAttribute returns one attribute of an image.
func (s *Server) describeImageAttribute(
	ctx context.Context, c *Call, in *model.DescribeImageAttributeRequest,
) (*model.ImageAttribute, error) {
	id := opt.Value(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	img, err := s.cfg.Images.Image(ctx, c.Account(), id)
	if err != nil {
		return nil, err
	}
	if img.Account != c.Account() {
		return nil, queryerr.New("AuthFailure", "Not authorized for image:%s", id)
	}
	out := &model.ImageAttribute{ImageId: new(id)}
	text := func(v string) *model.AttributeValue { return &model.AttributeValue{Value: opt.NonZero(v)} }
	switch a := opt.Value(in.Attribute); a {
	case "description":
		out.Description = text(img.Description)
	case "launchPermission":
		out.LaunchPermissions = []model.LaunchPermission{}
		if img.Public {
			out.LaunchPermissions = append(out.LaunchPermissions, model.LaunchPermission{Group: new("all")})
		}
		organization, arn := s.cfg.Images.Organization()
		for _, grantee := range img.Shared {
			p := model.LaunchPermission{UserId: &grantee}
			if grantee == organization {
				p = model.LaunchPermission{OrganizationArn: &arn}
			}
			out.LaunchPermissions = append(out.LaunchPermissions, p)
		}
	case "blockDeviceMapping":
		out.BlockDeviceMappings = encodeImageDisks(img)
	case "productCodes":
		out.ProductCodes = []model.ProductCode{}
	case "kernel":
		out.KernelId = text(img.Source.KernelID())
	case "ramdisk":
		out.RamdiskId = text(img.Source.RAMDiskID())
	case "bootMode":
		out.BootMode = text(img.BootMode)
	case "imdsSupport":
		out.ImdsSupport = text(img.IMDS)
	case "sriovNetSupport":
		out.SriovNetSupport = text(opt.Value(encodeImage(img, nil).SriovNetSupport))
	case "deregistrationProtection":
		out.DeregistrationProtection = text(img.ProtectionState(c.Time))
	case "tpmSupport": // no image has it
		out.TpmSupport = text("")
	case "uefiData":
		out.UefiData = text("")
	case "lastLaunchedTime":
		return nil, queryerr.Unsupported("The attribute %s of images is not supported.", a)
	default:
		return nil, queryerr.Value("attribute", a)
	}
	return out, nil
}

// modifyImageAttribute changes the description, the launch permissions or the metadata version of an image.
func (s *Server) modifyImageAttribute(
	ctx context.Context, c *Call, in *model.ModifyImageAttributeRequest,
) (*model.Done, error) {
	id := opt.Value(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	var change image.Change
	if in.Description != nil {
		change.Description = new(opt.Value(in.Description.Value))
	}
	if in.ImdsSupport != nil {
		change.IMDS = new(opt.Value(in.ImdsSupport.Value))
	}
	switch a := opt.Value(in.Attribute); {
	case a == "description" && in.Value != nil:
		change.Description = in.Value
	case a == "imdsSupport" && in.Value != nil:
		change.IMDS = in.Value
	case a == "productCodes" || len(in.ProductCodes) > 0:
		return nil, queryerr.Unsupported("Product codes are not supported.")
	case a != "" && a != "description" && a != "imdsSupport" && a != "launchPermission":
		return nil, queryerr.Value("attribute", a)
	}
	if err := s.readSharing(&change, in); err != nil {
		return nil, err
	}
	if change.Description == nil && change.IMDS == nil && change.Public == nil && change.Organization == nil &&
		len(change.Share)+len(change.Unshare) == 0 {
		return nil, queryerr.New(queryerr.InvalidParameterCombination, "No attributes specified.")
	}
	return &model.Done{}, s.cfg.Images.ModifyImage(ctx, c.Account(), id, change)
}

// readSharing reads changes to launch permissions, which requests can specify in two ways. A permission that is both
// added and removed is removed.
func (s *Server) readSharing(change *image.Change, in *model.ModifyImageAttributeRequest) error {
	var add, remove []model.LaunchPermission
	if p := in.LaunchPermission; p != nil {
		add, remove = p.Add, p.Remove
	}
	var flat []model.LaunchPermission
	for _, u := range in.UserIds {
		flat = append(flat, model.LaunchPermission{UserId: new(u)})
	}
	for _, g := range in.UserGroups {
		flat = append(flat, model.LaunchPermission{Group: new(g)})
	}
	for _, arn := range in.OrganizationArns {
		flat = append(flat, model.LaunchPermission{OrganizationArn: new(arn)})
	}
	for _, arn := range in.OrganizationalUnitArns {
		flat = append(flat, model.LaunchPermission{OrganizationalUnitArn: new(arn)})
	}
	switch op := opt.Value(in.OperationType); {
	case op == "add":
		add = append(add, flat...)
	case op == "remove":
		remove = append(remove, flat...)
	case op != "" || len(flat) > 0:
		return queryerr.Value("operationType", op)
	}
	invalid := func(value, itemType string) error {
		return queryerr.New("InvalidAMIAttributeItemValue", "Invalid attribute item value \"%s\" for %s item type.",
			errs.Clip(value), itemType)
	}
	_, organization := s.cfg.Images.Organization()
	for n, p := range slices.Concat(add, remove) {
		switch on := n < len(add); {
		case p.OrganizationalUnitArn != nil: // the organization has no units
			return invalid(*p.OrganizationalUnitArn, "organizationalUnitArn")
		case p.OrganizationArn != nil && *p.OrganizationArn != organization:
			return invalid(*p.OrganizationArn, "organizationArn")
		case p.Group != nil && *p.Group != "all":
			return invalid(*p.Group, "userGroup")
		case p.Group != nil:
			change.Public = new(on)
		case p.UserId != nil && on:
			change.Share = append(change.Share, *p.UserId)
		case p.UserId != nil:
			change.Unshare = append(change.Unshare, *p.UserId)
		case p.OrganizationArn != nil:
			change.Organization = new(on)
		}
	}
	return nil
}

// resetImageAttribute removes all launch permissions of an image, so that only its owner can launch it.
func (s *Server) resetImageAttribute(
	ctx context.Context, c *Call, in *model.ResetImageAttributeRequest,
) (*model.Done, error) {
	id := opt.Value(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	if a := opt.Value(in.Attribute); a != "launchPermission" {
		return nil, queryerr.Value("attribute", a)
	}
	return &model.Done{}, s.cfg.Images.ResetLaunchPermission(ctx, c.Account(), id)
}

// enableImage makes a disabled image available.
func (s *Server) enableImage(
	ctx context.Context, c *Call, in *model.EnableImageRequest,
) (*model.EnableImageResult, error) {
	id := opt.Value(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	return &model.EnableImageResult{Return: new(true)}, s.cfg.Images.EnableImage(ctx, c.Account(), id, true)
}

// disableImage keeps an image from being launched.
func (s *Server) disableImage(
	ctx context.Context, c *Call, in *model.DisableImageRequest,
) (*model.DisableImageResult, error) {
	id := opt.Value(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	return &model.DisableImageResult{Return: new(true)}, s.cfg.Images.EnableImage(ctx, c.Account(), id, false)
}

// enableImageDeprecation hides an image from the lists of other accounts, starting at a given time.
func (s *Server) enableImageDeprecation(
	ctx context.Context, c *Call, in *model.EnableImageDeprecationRequest,
) (*model.EnableImageDeprecationResult, error) {
	id := opt.Value(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	return &model.EnableImageDeprecationResult{Return: new(true)}, s.cfg.Images.DeprecateImage(ctx, c.Account(), id,
		opt.Value(in.DeprecateAt))
}

// disableImageDeprecation cancels the deprecation of an image.
func (s *Server) disableImageDeprecation(
	ctx context.Context, c *Call, in *model.DisableImageDeprecationRequest,
) (*model.DisableImageDeprecationResult, error) {
	id := opt.Value(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	return &model.DisableImageDeprecationResult{Return: new(true)}, s.cfg.Images.DeprecateImage(ctx, c.Account(), id,
		time.Time{})
}

// enableImageDeregistrationProtection keeps an image from being deregistered.
func (s *Server) enableImageDeregistrationProtection(
	ctx context.Context, c *Call, in *model.EnableImageDeregistrationProtectionRequest,
) (*model.EnableImageDeregistrationProtectionResult, error) {
	id, protection := opt.Value(in.ImageId), records.ProtectedWithoutCooldown
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	if opt.Value(in.WithCooldown) {
		protection = records.ProtectedWithCooldown
	}
	state, err := s.cfg.Images.SetProtection(ctx, c.Account(), id, protection)
	return &model.EnableImageDeregistrationProtectionResult{Return: &state}, err
}

// disableImageDeregistrationProtection disables the protection of an image, at once or after its cooldown.
func (s *Server) disableImageDeregistrationProtection(
	ctx context.Context, c *Call, in *model.DisableImageDeregistrationProtectionRequest,
) (*model.DisableImageDeregistrationProtectionResult, error) {
	id := opt.Value(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	state, err := s.cfg.Images.SetProtection(ctx, c.Account(), id, "")
	return &model.DisableImageDeregistrationProtectionResult{Return: &state}, err
}
