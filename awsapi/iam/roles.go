package iam

import (
	"context"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

func (s *server) createRole(
	ctx context.Context, c *call, in *model.CreateRoleRequest,
) (*model.CreateRoleResponse, error) {
	o := iam.RoleOptions{
		Options: decodeOptions(in.Path, in.Tags, in.PermissionsBoundary), Description: val(in.Description),
		MaxSession: val(in.MaxSessionDuration),
	}
	r, err := s.iam.CreateRole(ctx, c.Account(), *in.RoleName, []byte(*in.AssumeRolePolicyDocument), o)
	return &model.CreateRoleResponse{Role: encodeNewRole(r)}, err
}

func (s *server) getRole(ctx context.Context, c *call, _ *model.GetRoleRequest) (*model.GetRoleResponse, error) {
	r, err := s.iam.Role(ctx, c.Account(), c.target.Name)
	out := encodeWholeRole(r)
	out.RoleLastUsed = s.roleLastUsed(ctx, c, r.ID)
	return &model.GetRoleResponse{Role: out}, err
}

func (s *server) listRoles(ctx context.Context, c *call, _ *model.ListRolesRequest) (*model.ListRolesResponse, error) {
	all, err := s.iam.ListRoles(ctx, c.Account())
	out := new(model.ListRolesResponse)
	out.Roles, out.IsTruncated, out.Marker = page(c, underPathPrefix(c, all), byName, encodeRole)
	return out, err
}

func (s *server) deleteRole(ctx context.Context, c *call, _ *model.DeleteRoleRequest) (*noResult, error) {
	return nil, s.iam.Delete(ctx, c.target)
}

func (s *server) updateAssumeRolePolicy(
	ctx context.Context, c *call, in *model.UpdateAssumeRolePolicyRequest,
) (*noResult, error) {
	return nil, s.iam.SetTrust(ctx, c.Account(), c.target.Name, []byte(*in.PolicyDocument))
}

func (s *server) updateRole(
	ctx context.Context, c *call, in *model.UpdateRoleRequest,
) (*model.UpdateRoleResponse, error) {
	return new(model.UpdateRoleResponse), s.iam.UpdateRole(ctx, c.target, in.Description, in.MaxSessionDuration)
}

func (s *server) updateRoleDescription(
	ctx context.Context, c *call, in *model.UpdateRoleDescriptionRequest,
) (*model.UpdateRoleDescriptionResponse, error) {
	if err := s.iam.UpdateRole(ctx, c.target, in.Description, nil); err != nil {
		return nil, err
	}
	r, err := s.iam.Role(ctx, c.Account(), c.target.Name)
	out := encodeWholeRole(r)
	out.MaxSessionDuration = nil
	return &model.UpdateRoleDescriptionResponse{Role: out}, err
}

func (s *server) roleLastUsed(ctx context.Context, c *call, id string) *model.RoleLastUsed {
	// uses always has an entry for each service, most recent first.
	if u := c.uses(ctx, id)[0]; !u.Time.IsZero() {
		return &model.RoleLastUsed{LastUsedDate: &u.Time, Region: &s.region}
	}
	return new(model.RoleLastUsed)
}

// encodeNewRole encodes a role without the fields that AWS omits from CreateRole responses.
func encodeNewRole(r iam.Role) *model.Role {
	out := encodeWholeRole(r)
	out.Description, out.MaxSessionDuration = nil, nil
	return out
}

// encodeWholeRole encodes a role, including the fields that role listings omit.
func encodeWholeRole(r iam.Role) *model.Role {
	out := encodeRole(r)
	out.Tags, out.PermissionsBoundary = encodeTags(r.Tags), encodeBoundary(r.Boundary)
	return &out
}

func encodeRole(r iam.Role) model.Role {
	return model.Role{
		Path: &r.Path, RoleName: &r.Name, RoleId: &r.ID, Arn: &r.ARN, CreateDate: &r.Created,
		AssumeRolePolicyDocument: encodeDocument(r.Trust), Description: opt.NonZero(r.Description),
		MaxSessionDuration: &r.MaxSession,
	}
}
