package iam

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

func (s *server) createInstanceProfile(
	ctx context.Context, c *call, in *model.CreateInstanceProfileRequest,
) (*model.CreateInstanceProfileResponse, error) {
	p, err := s.iam.CreateInstanceProfile(ctx, c.Account(), *in.InstanceProfileName,
		decodeOptions(in.Path, in.Tags, nil))
	out := encodeProfile(p)
	out.Tags = encodeTags(p.Tags)
	return &model.CreateInstanceProfileResponse{InstanceProfile: &out}, err
}

func (s *server) getInstanceProfile(
	ctx context.Context, c *call, _ *model.GetInstanceProfileRequest,
) (*model.GetInstanceProfileResponse, error) {
	p, err := s.iam.InstanceProfile(ctx, c.Account(), c.target.Name)
	out := encodeProfile(p)
	out.Tags = opt.Map(p.Tags, encodeTag)
	return &model.GetInstanceProfileResponse{InstanceProfile: &out}, err
}

func (s *server) listInstanceProfiles(
	ctx context.Context, c *call, _ *model.ListInstanceProfilesRequest,
) (*model.ListInstanceProfilesResponse, error) {
	all, err := s.iam.ListInstanceProfiles(ctx, c.Account())
	out := new(model.ListInstanceProfilesResponse)
	out.InstanceProfiles, out.IsTruncated, out.Marker = page(c, underPathPrefix(c, all), byName, encodeProfile)
	return out, err
}

func (s *server) listInstanceProfilesForRole(
	ctx context.Context, c *call, _ *model.ListInstanceProfilesForRoleRequest,
) (*model.ListInstanceProfilesForRoleResponse, error) {
	out := new(model.ListInstanceProfilesForRoleResponse)
	out.InstanceProfiles, out.IsTruncated, out.Marker = page(c, s.profilesByRole(ctx, c)[c.target.Name], byName,
		encodeProfile)
	return out, nil
}

func (s *server) deleteInstanceProfile(
	ctx context.Context, c *call, _ *model.DeleteInstanceProfileRequest,
) (*noResult, error) {
	return nil, s.iam.Delete(ctx, c.target)
}

// addRoleToInstanceProfile needs PassRole, because instances that have the profile get the role.
func (s *server) addRoleToInstanceProfile(
	ctx context.Context, c *call, in *model.AddRoleToInstanceProfileRequest,
) (*noResult, error) {
	r, missing := s.iam.Role(ctx, c.Account(), *in.RoleName)
	c.recordLookupError(missing)
	arn := cmp.Or(r.ARN, iam.KindRole.ARN(c.Account(), "/", *in.RoleName))
	if err := cmp.Or(s.iam.PassRole(ctx, c.Who, arn, "ec2.amazonaws.com", c.ConditionKeys("us-east-1")),
		missing); err != nil {
		return nil, err
	}
	return nil, s.iam.AddRoleToProfile(ctx, c.target, arn)
}

func (s *server) removeRoleFromInstanceProfile(
	ctx context.Context, c *call, in *model.RemoveRoleFromInstanceProfileRequest,
) (*noResult, error) {
	return nil, s.iam.RemoveRoleFromProfile(ctx, c.target, *in.RoleName)
}

func (s *server) profilesByRole(ctx context.Context, c *call) map[string][]iam.InstanceProfile {
	byRole := map[string][]iam.InstanceProfile{}
	all, err := s.iam.ListInstanceProfiles(ctx, c.Account())
	c.recordLookupError(err)
	for _, p := range all {
		if p.Role != nil {
			byRole[p.Role.Name] = append(byRole[p.Role.Name], p)
		}
	}
	return byRole
}

func encodeProfile(p iam.InstanceProfile) model.InstanceProfile {
	out := model.InstanceProfile{
		Path: &p.Path, InstanceProfileName: &p.Name, InstanceProfileId: &p.ID, Arn: &p.ARN, CreateDate: &p.Created,
		Roles: []model.Role{},
	}
	if p.Role != nil {
		role := encodeRole(*p.Role)
		role.Description, role.MaxSessionDuration = nil, nil
		out.Roles = append(out.Roles, role)
	}
	return out
}
