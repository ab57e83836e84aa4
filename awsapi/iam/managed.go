package iam

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

func (s *server) createPolicy(
	ctx context.Context, c *call, in *model.CreatePolicyRequest,
) (*model.CreatePolicyResponse, error) {
	p, err := s.iam.CreateManagedPolicy(ctx, c.Account(), *in.PolicyName, val(in.Description),
		[]byte(*in.PolicyDocument), decodeOptions(in.Path, in.Tags, nil))
	out := encodePolicy(p)
	out.Tags = encodeTags(p.Tags)
	return &model.CreatePolicyResponse{Policy: &out}, err
}

func (s *server) getPolicy(ctx context.Context, c *call, in *model.GetPolicyRequest) (*model.GetPolicyResponse, error) {
	p, _, err := s.iam.ManagedPolicy(ctx, c.Account(), *in.PolicyArn)
	out := encodePolicy(p)
	out.Description, out.Tags = opt.NonZero(p.Description), opt.Map(p.Tags, encodeTag)
	return &model.GetPolicyResponse{Policy: &out}, err
}

func (s *server) listPolicies(
	ctx context.Context, c *call, in *model.ListPoliciesRequest,
) (*model.ListPoliciesResponse, error) {
	scope, usage := val(in.Scope), val(in.PolicyUsageFilter)
	all := slices.DeleteFunc(c.managedPolicies(ctx), func(p iam.ManagedPolicy) bool {
		// Bounded counts the uses as a permissions boundary.
		return scope == "AWS" && !p.AWS || scope == "Local" && p.AWS ||
			val(in.OnlyAttached) && p.Attached+p.Bounded == 0 ||
			usage == "PermissionsBoundary" && p.Bounded == 0 || usage == "PermissionsPolicy" && p.Attached == 0
	})
	out := new(model.ListPoliciesResponse)
	out.Policies, out.IsTruncated, out.Marker = page(c, underPathPrefix(c, all), byName, encodePolicy)
	return out, nil
}

func (s *server) deletePolicy(ctx context.Context, c *call, _ *model.DeletePolicyRequest) (*noResult, error) {
	return nil, s.iam.Delete(ctx, c.target)
}

func (s *server) createPolicyVersion(
	ctx context.Context, c *call, in *model.CreatePolicyVersionRequest,
) (*model.CreatePolicyVersionResponse, error) {
	v, err := s.iam.CreatePolicyVersion(ctx, c.Account(), *in.PolicyArn, []byte(*in.PolicyDocument),
		val(in.SetAsDefault))
	return &model.CreatePolicyVersionResponse{PolicyVersion: new(encodeVersion(v))}, err
}

func (s *server) getPolicyVersion(
	ctx context.Context, c *call, in *model.GetPolicyVersionRequest,
) (*model.GetPolicyVersionResponse, error) {
	_, versions, err := s.iam.ManagedPolicy(ctx, c.Account(), *in.PolicyArn)
	i := slices.IndexFunc(versions, func(v iam.PolicyVersion) bool { return v.ID == *in.VersionId })
	if i < 0 {
		return nil, cmp.Or(err, iam.NoPolicyVersion(*in.PolicyArn, *in.VersionId))
	}
	return &model.GetPolicyVersionResponse{PolicyVersion: new(encodeWholeVersion(versions[i]))}, nil
}

func (s *server) listPolicyVersions(
	ctx context.Context, c *call, in *model.ListPolicyVersionsRequest,
) (*model.ListPolicyVersionsResponse, error) {
	_, versions, err := s.iam.ManagedPolicy(ctx, c.Account(), *in.PolicyArn)
	out := new(model.ListPolicyVersionsResponse)
	out.Versions, out.IsTruncated, out.Marker = page(c, versions, func(v iam.PolicyVersion) string {
		number, _ := strconv.Atoi(v.ID[1:])
		return fmt.Sprintf("%10d", math.MaxInt32-number) // the newest first
	}, encodeVersion)
	return out, err
}

func (s *server) setDefaultPolicyVersion(
	ctx context.Context, c *call, in *model.SetDefaultPolicyVersionRequest,
) (*noResult, error) {
	return nil, s.iam.SetDefaultPolicyVersion(ctx, c.Account(), *in.PolicyArn, *in.VersionId)
}

func (s *server) deletePolicyVersion(
	ctx context.Context, c *call, in *model.DeletePolicyVersionRequest,
) (*noResult, error) {
	return nil, s.iam.DeletePolicyVersion(ctx, c.Account(), *in.PolicyArn, *in.VersionId)
}

func (s *server) listEntitiesForPolicy(
	ctx context.Context, c *call, in *model.ListEntitiesForPolicyRequest,
) (*model.ListEntitiesForPolicyResponse, error) {
	all, bounded, err := s.iam.PolicyHolders(ctx, c.Account(), *in.PolicyArn)
	if err != nil {
		return nil, err
	}
	switch val(in.PolicyUsageFilter) {
	case "PermissionsBoundary":
		all = bounded
	case "":
		all = append(all, bounded...)
	}
	seen := map[string]int{}
	all = slices.DeleteFunc(all, func(e iam.Entity) bool {
		seen[e.ID]++
		return seen[e.ID] > 1 || in.EntityFilter != nil && *in.EntityFilter != e.Kind.Title()
	})
	out := &model.ListEntitiesForPolicyResponse{
		PolicyGroups: []model.PolicyGroup{}, PolicyUsers: []model.PolicyUser{}, PolicyRoles: []model.PolicyRole{},
	}
	all, out.IsTruncated, out.Marker = page(c, underPathPrefix(c, all), byName, same)
	for _, e := range all {
		switch e.Kind {
		case iam.KindGroup:
			out.PolicyGroups = append(out.PolicyGroups, model.PolicyGroup{GroupName: &e.Name, GroupId: &e.ID})
		case iam.KindRole:
			out.PolicyRoles = append(out.PolicyRoles, model.PolicyRole{RoleName: &e.Name, RoleId: &e.ID})
		default:
			out.PolicyUsers = append(out.PolicyUsers, model.PolicyUser{UserName: &e.Name, UserId: &e.ID})
		}
	}
	return out, nil
}

func encodePolicy(p iam.ManagedPolicy) model.Policy {
	return model.Policy{
		PolicyName: &p.Name, PolicyId: &p.ID, Arn: &p.ARN, Path: &p.Path, DefaultVersionId: &p.Default,
		AttachmentCount: &p.Attached, PermissionsBoundaryUsageCount: &p.Bounded, IsAttachable: new(true),
		CreateDate: &p.Created, UpdateDate: &p.Updated,
	}
}

func encodeVersion(v iam.PolicyVersion) model.PolicyVersion {
	return model.PolicyVersion{VersionId: &v.ID, IsDefaultVersion: &v.Default, CreateDate: &v.Created}
}

func encodeWholeVersion(v iam.PolicyVersion) model.PolicyVersion {
	out := encodeVersion(v)
	out.Document = encodeDocument(v.Document)
	return out
}
