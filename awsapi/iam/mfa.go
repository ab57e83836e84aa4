package iam

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// namesRootForMFA reports whether the root user is referring to itself in an MFA action. These actions require a user
// name, which the root user lacks, so the account id stands in for it unless an IAM user has that name.
func (c *call) namesRootForMFA(ctx context.Context, name string) bool {
	if !c.Who.Root || name != c.Account() || !strings.Contains(c.Action, "MFADevice") {
		return false
	}
	e, err := c.iam.Entity(ctx, iam.Holder{Kind: iam.KindUser, Account: c.Account(), Name: name})
	c.recordLookupError(err)
	return err != nil || e.ARN == c.Who.ARN
}

// guardOwnDevices returns an error if callers who have an MFA device change their own devices without MFA. Otherwise a
// stolen access key could enable a second device, or remove the first. Policies cannot prevent that: they must leave
// EnableMFADevice open for the first device, and they do not apply to the root user.
func (c *call) guardOwnDevices(ctx context.Context) error {
	u, err := c.iam.User(ctx, c.Account(), c.target.Name)
	switch {
	case err != nil || !u.HasMFA || c.Who.MFAPresent() || c.Operator:
		return err
	// Owner marks the account's root user.
	case u.Owner:
		return errs.New(errs.Denied, iam.AccessDenied,
			"The root user has an MFA device, so only a session with MFA can call %s for the root user.", c.Action)
	case u.ID == c.Who.UserID:
		return errs.New(errs.Denied, iam.AccessDenied, "To complete this action, please ensure that you are "+
			"authenticated with an MFA device that is enabled for this user.")
	}
	return nil
}

func (s *server) createVirtualMFADevice(
	ctx context.Context, c *call, in *model.CreateVirtualMFADeviceRequest,
) (*model.CreateVirtualMFADeviceResponse, error) {
	// Do not send the seed over plain HTTP to another machine.
	if err := c.Origin.RefuseIfExposed("The seed of an MFA device"); err != nil {
		return nil, err
	}
	d, err := s.iam.MFA.Create(ctx, c.Account(), *in.VirtualMFADeviceName,
		iam.Options{Path: val(in.Path), Tags: decodeTags(in.Tags)})
	return &model.CreateVirtualMFADeviceResponse{VirtualMFADevice: &model.VirtualMFADevice{
		SerialNumber: &d.ARN, Base32StringSeed: []byte(d.Seed.Reveal()), QRCodePNG: []byte(d.QRCode.Reveal()),
		Tags: encodeTags(d.Tags),
	}}, err
}

func (s *server) deleteVirtualMFADevice(
	ctx context.Context, c *call, _ *model.DeleteVirtualMFADeviceRequest,
) (*noResult, error) {
	return nil, s.iam.Delete(ctx, c.target)
}

func (s *server) tagMFADevice(ctx context.Context, c *call, in *model.TagMFADeviceRequest) (*noResult, error) {
	return nil, s.iam.Tag(ctx, c.target, decodeTags(in.Tags))
}

func (s *server) untagMFADevice(ctx context.Context, c *call, in *model.UntagMFADeviceRequest) (*noResult, error) {
	return nil, s.iam.Untag(ctx, c.target, in.TagKeys)
}

func (s *server) listVirtualMFADevices(
	ctx context.Context, c *call, in *model.ListVirtualMFADevicesRequest,
) (*model.ListVirtualMFADevicesResponse, error) {
	all, err := s.iam.MFA.List(ctx, c.Account())
	if status := opt.Or(in.AssignmentStatus, "Any"); status != "Any" {
		all = slices.DeleteFunc(all, func(d iam.MFADevice) bool { return (d.User != nil) != (status == "Assigned") })
	}
	out := new(model.ListVirtualMFADevicesResponse)
	out.VirtualMFADevices, out.IsTruncated, out.Marker = page(c, all, byDeviceName, encodeVirtualDevice)
	return out, err
}

// byDeviceName is the sort key for MFA device listings. It truncates the name to fit in a marker.
func byDeviceName(d iam.MFADevice) string {
	return fmt.Sprintf("%.128s %s", strings.ToLower(d.Name), d.ID)
}

func encodeVirtualDevice(d iam.MFADevice) model.VirtualMFADevice {
	if d.User == nil {
		return model.VirtualMFADevice{SerialNumber: &d.ARN}
	}
	return model.VirtualMFADevice{SerialNumber: &d.ARN, User: new(encodeUser(*d.User)), EnableDate: &d.Enabled}
}

func (s *server) enableMFADevice(ctx context.Context, c *call, in *model.EnableMFADeviceRequest) (*noResult, error) {
	if err := c.guardOwnDevices(ctx); err != nil {
		return nil, err
	}
	return nil, s.iam.MFA.Enable(ctx, c.target, *in.SerialNumber, iam.NewSecret(*in.AuthenticationCode1),
		iam.NewSecret(*in.AuthenticationCode2))
}

func (s *server) resyncMFADevice(ctx context.Context, c *call, in *model.ResyncMFADeviceRequest) (*noResult, error) {
	return nil, s.iam.MFA.Resync(ctx, c.target, *in.SerialNumber, iam.NewSecret(*in.AuthenticationCode1),
		iam.NewSecret(*in.AuthenticationCode2))
}

func (s *server) deactivateMFADevice(ctx context.Context, c *call,
	in *model.DeactivateMFADeviceRequest) (*noResult, error) {
	if err := c.guardOwnDevices(ctx); err != nil {
		return nil, err
	}
	return nil, s.iam.MFA.Deactivate(ctx, c.target, *in.SerialNumber)
}

func (s *server) listMFADevices(
	ctx context.Context, c *call, _ *model.ListMFADevicesRequest,
) (*model.ListMFADevicesResponse, error) {
	all, err := s.iam.MFA.OfUser(ctx, c.target)
	out := new(model.ListMFADevicesResponse)
	out.MFADevices, out.IsTruncated, out.Marker = page(c, all, byDeviceName, encodeDevice)
	return out, err
}

func encodeDevice(d iam.MFADevice) model.MFADevice {
	name := d.User.Name
	if d.User.Owner {
		name = d.AccountID
	}
	return model.MFADevice{UserName: &name, SerialNumber: &d.ARN, EnableDate: &d.Enabled}
}

func (s *server) getMFADevice(
	ctx context.Context, c *call, in *model.GetMFADeviceRequest,
) (*model.GetMFADeviceResponse, error) {
	all, err := s.iam.MFA.OfUser(ctx, c.target)
	i := slices.IndexFunc(all, func(d iam.MFADevice) bool { return d.ARN == *in.SerialNumber })
	if i < 0 {
		return nil, cmp.Or(err, iam.NotDeviceOf(c.target.Name, *in.SerialNumber))
	}
	d := encodeDevice(all[i])
	return &model.GetMFADeviceResponse{UserName: d.UserName, SerialNumber: d.SerialNumber,
		EnableDate: d.EnableDate}, nil
}
