package ec2api

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/compute/image"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// describeImageAttribute returns one attribute of an image.
func (s *Server) describeImageAttribute(
	ctx context.Context, c *Call, in *model.DescribeImageAttributeRequest,
) (*model.ImageAttribute, error) {
	id := model.Val(in.ImageId)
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
	text := func(v string) *model.AttributeValue { return &model.AttributeValue{Value: orNil(v)} }
	switch a := model.Val(in.Attribute); a {
	case "description":
		out.Description = text(img.Description)
	case "launchPermission":
		out.LaunchPermissions = []model.LaunchPermission{}
		if img.Public {
			out.LaunchPermissions = append(out.LaunchPermissions, model.LaunchPermission{Group: new("all")})
		}
		for _, account := range img.Shared {
			out.LaunchPermissions = append(out.LaunchPermissions, model.LaunchPermission{UserId: new(account)})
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
		out.SriovNetSupport = text(model.Val(encodeImage(img, nil).SriovNetSupport))
	case "deregistrationProtection":
		out.DeregistrationProtection = text("disabled")
	case "tpmSupport": // no image has it
		out.TpmSupport = text("")
	case "uefiData":
		out.UefiData = text("")
	case "lastLaunchedTime":
		return nil, queryerr.Unsupported("The attribute %s of images is not built.", a)
	default:
		return nil, queryerr.Value("attribute", a)
	}
	return out, nil
}

// modifyImageAttribute changes the description, the launch permissions or the metadata version of an image.
func (s *Server) modifyImageAttribute(
	ctx context.Context, c *Call, in *model.ModifyImageAttributeRequest,
) (*model.Done, error) {
	id := model.Val(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	var change image.Change
	if in.Description != nil {
		change.Description = new(model.Val(in.Description.Value))
	}
	if in.ImdsSupport != nil {
		change.IMDS = new(model.Val(in.ImdsSupport.Value))
	}
	switch a := model.Val(in.Attribute); {
	case a == "description" && in.Value != nil:
		change.Description = in.Value
	case a == "imdsSupport" && in.Value != nil:
		change.IMDS = in.Value
	case a == "productCodes" || len(in.ProductCodes) > 0:
		return nil, queryerr.Unsupported("Product codes are not built.")
	case a != "" && a != "description" && a != "imdsSupport" && a != "launchPermission":
		return nil, queryerr.Value("attribute", a)
	}
	if len(in.OrganizationArns)+len(in.OrganizationalUnitArns) > 0 {
		return nil, queryerr.Unsupported("Organizations are not built.")
	}
	if err := permissions(&change, in); err != nil {
		return nil, err
	}
	if change.Description == nil && change.IMDS == nil && change.Public == nil &&
		len(change.Share)+len(change.Unshare) == 0 {
		return nil, queryerr.New(queryerr.InvalidParameterCombination, "No attributes specified.")
	}
	return &model.Done{}, s.cfg.Images.ModifyImage(ctx, c.Account(), id, change)
}

// permissions reads changes to launch permissions, which requests can specify in two ways.
func permissions(change *image.Change, in *model.ModifyImageAttributeRequest) error {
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
	switch op := model.Val(in.OperationType); {
	case op == "add":
		add = append(add, flat...)
	case op == "remove":
		remove = append(remove, flat...)
	case op != "" || len(flat) > 0:
		return queryerr.Value("operationType", op)
	}
	for on, list := range map[bool][]model.LaunchPermission{true: add, false: remove} {
		for i := range list {
			p := &list[i]
			switch {
			case p.OrganizationArn != nil || p.OrganizationalUnitArn != nil:
				return queryerr.Unsupported("Organizations are not built.")
			case p.Group != nil && *p.Group != "all":
				return queryerr.New("InvalidAMIAttributeItemValue",
					"Invalid attribute item value \"%s\" for userGroup item type.", errs.Clip(*p.Group))
			case p.Group != nil:
				change.Public = new(on)
			case p.UserId != nil && on:
				change.Share = append(change.Share, *p.UserId)
			case p.UserId != nil:
				change.Unshare = append(change.Unshare, *p.UserId)
			}
		}
	}
	return nil
}

// resetImageAttribute removes all launch permissions of an image, so that only its owner can launch it.
func (s *Server) resetImageAttribute(
	ctx context.Context, c *Call, in *model.ResetImageAttributeRequest,
) (*model.Done, error) {
	id := model.Val(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	if a := model.Val(in.Attribute); a != "launchPermission" {
		return nil, queryerr.Value("attribute", a)
	}
	return &model.Done{}, s.cfg.Images.ResetLaunchPermission(ctx, c.Account(), id)
}

// enableImage makes a disabled image available.
func (s *Server) enableImage(
	ctx context.Context, c *Call, in *model.EnableImageRequest,
) (*model.EnableImageResult, error) {
	id := model.Val(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	return &model.EnableImageResult{Return: new(true)}, s.cfg.Images.EnableImage(ctx, c.Account(), id, true)
}

// disableImage keeps an image from being launched.
func (s *Server) disableImage(
	ctx context.Context, c *Call, in *model.DisableImageRequest,
) (*model.DisableImageResult, error) {
	id := model.Val(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	return &model.DisableImageResult{Return: new(true)}, s.cfg.Images.EnableImage(ctx, c.Account(), id, false)
}

// enableImageDeprecation hides an image from the lists of other accounts, starting at a given time.
func (s *Server) enableImageDeprecation(
	ctx context.Context, c *Call, in *model.EnableImageDeprecationRequest,
) (*model.EnableImageDeprecationResult, error) {
	id := model.Val(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	return &model.EnableImageDeprecationResult{Return: new(true)}, s.cfg.Images.DeprecateImage(ctx, c.Account(), id,
		model.Val(in.DeprecateAt))
}

// disableImageDeprecation cancels the deprecation of an image.
func (s *Server) disableImageDeprecation(
	ctx context.Context, c *Call, in *model.DisableImageDeprecationRequest,
) (*model.DisableImageDeprecationResult, error) {
	id := model.Val(in.ImageId)
	if err := ids.Require(ids.Image, id); err != nil {
		return nil, err
	}
	return &model.DisableImageDeprecationResult{Return: new(true)}, s.cfg.Images.DeprecateImage(ctx, c.Account(), id,
		time.Time{})
}
