package iam

import (
	"context"
	"net/url"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

func (s *server) putUserPolicy(ctx context.Context, c *call, in *model.PutUserPolicyRequest) (*noResult, error) {
	return nil, s.iam.PutPolicyWithin(ctx, c.target, *in.PolicyName, []byte(*in.PolicyDocument),
		c.target.Kind.InlineQuota())
}

func (s *server) getUserPolicy(
	ctx context.Context, c *call, in *model.GetUserPolicyRequest,
) (*model.GetUserPolicyResponse, error) {
	p, err := s.iam.Policy(ctx, c.target, *in.PolicyName)
	return &model.GetUserPolicyResponse{
		UserName: &c.target.Name, PolicyName: &p.Name, PolicyDocument: encodeDocument(p.Document),
	}, err
}

func (s *server) deleteUserPolicy(ctx context.Context, c *call, in *model.DeleteUserPolicyRequest) (*noResult, error) {
	return nil, s.iam.DeletePolicy(ctx, c.target, *in.PolicyName)
}

func (s *server) attachUserPolicy(ctx context.Context, c *call, in *model.AttachUserPolicyRequest) (*noResult, error) {
	return nil, s.iam.AttachPolicy(ctx, c.target, *in.PolicyArn)
}

func (s *server) detachUserPolicy(ctx context.Context, c *call, in *model.DetachUserPolicyRequest) (*noResult, error) {
	return nil, s.iam.DetachPolicy(ctx, c.target, *in.PolicyArn)
}

func (s *server) putGroupPolicy(ctx context.Context, c *call, in *model.PutGroupPolicyRequest) (*noResult, error) {
	return nil, s.iam.PutPolicyWithin(ctx, c.target, *in.PolicyName, []byte(*in.PolicyDocument),
		c.target.Kind.InlineQuota())
}

func (s *server) getGroupPolicy(
	ctx context.Context, c *call, in *model.GetGroupPolicyRequest,
) (*model.GetGroupPolicyResponse, error) {
	p, err := s.iam.Policy(ctx, c.target, *in.PolicyName)
	return &model.GetGroupPolicyResponse{
		GroupName: &c.target.Name, PolicyName: &p.Name, PolicyDocument: encodeDocument(p.Document),
	}, err
}

func (s *server) deleteGroupPolicy(
	ctx context.Context, c *call, in *model.DeleteGroupPolicyRequest,
) (*noResult, error) {
	return nil, s.iam.DeletePolicy(ctx, c.target, *in.PolicyName)
}

func (s *server) attachGroupPolicy(
	ctx context.Context, c *call, in *model.AttachGroupPolicyRequest,
) (*noResult, error) {
	return nil, s.iam.AttachPolicy(ctx, c.target, *in.PolicyArn)
}

func (s *server) detachGroupPolicy(
	ctx context.Context, c *call, in *model.DetachGroupPolicyRequest,
) (*noResult, error) {
	return nil, s.iam.DetachPolicy(ctx, c.target, *in.PolicyArn)
}

func (s *server) putRolePolicy(ctx context.Context, c *call, in *model.PutRolePolicyRequest) (*noResult, error) {
	return nil, s.iam.PutPolicyWithin(ctx, c.target, *in.PolicyName, []byte(*in.PolicyDocument),
		c.target.Kind.InlineQuota())
}

func (s *server) getRolePolicy(
	ctx context.Context, c *call, in *model.GetRolePolicyRequest,
) (*model.GetRolePolicyResponse, error) {
	p, err := s.iam.Policy(ctx, c.target, *in.PolicyName)
	return &model.GetRolePolicyResponse{
		RoleName: &c.target.Name, PolicyName: &p.Name, PolicyDocument: encodeDocument(p.Document),
	}, err
}

func (s *server) deleteRolePolicy(ctx context.Context, c *call, in *model.DeleteRolePolicyRequest) (*noResult, error) {
	return nil, s.iam.DeletePolicy(ctx, c.target, *in.PolicyName)
}

func (s *server) attachRolePolicy(ctx context.Context, c *call, in *model.AttachRolePolicyRequest) (*noResult, error) {
	return nil, s.iam.AttachPolicy(ctx, c.target, *in.PolicyArn)
}

func (s *server) detachRolePolicy(ctx context.Context, c *call, in *model.DetachRolePolicyRequest) (*noResult, error) {
	return nil, s.iam.DetachPolicy(ctx, c.target, *in.PolicyArn)
}

// listInline lists the inline policies of a user, a group or a role. The three results have the same members.
func listInline[In any](ctx context.Context, c *call, _ *In) (*model.ListUserPoliciesResponse, error) {
	all, err := c.iam.ListPolicies(ctx, c.target)
	out := new(model.ListUserPoliciesResponse)
	out.PolicyNames, out.IsTruncated, out.Marker = page(c, opt.Map(all, func(p iam.Policy) string { return p.Name }),
		same, same)
	return out, err
}

// listAttached is like listInline, for managed policies.
func listAttached[In any](ctx context.Context, c *call, _ *In) (*model.ListAttachedUserPoliciesResponse, error) {
	arns, err := c.iam.AttachedPolicies(ctx, c.target)
	var all []iam.Entity
	for _, arn := range arns {
		if p, err := c.iam.Entity(ctx, iam.Holder{Kind: iam.KindPolicy, Account: c.Account(), Name: arn}); err == nil {
			all = append(all, p)
		} else {
			c.recordLookupError(err)
		}
	}
	out := new(model.ListAttachedUserPoliciesResponse)
	out.AttachedPolicies, out.IsTruncated, out.Marker = page(c, underPathPrefix(c, all), byName,
		func(p iam.Entity) model.AttachedPolicy { return encodeAttached(p.ARN) })
	return out, err
}

func encodeAttached(arn string) model.AttachedPolicy {
	return model.AttachedPolicy{PolicyName: new(arn[strings.LastIndexByte(arn, '/')+1:]), PolicyArn: &arn}
}

// encodeDocument URL-encodes a policy document per RFC 3986, as clients expect: a space becomes %20, not +.
func encodeDocument(document string) *string {
	return new(strings.ReplaceAll(url.QueryEscape(document), "+", "%20"))
}

func (s *server) putUserPermissionsBoundary(
	ctx context.Context, c *call, in *model.PutUserPermissionsBoundaryRequest,
) (*noResult, error) {
	return nil, s.iam.SetBoundary(ctx, c.target, *in.PermissionsBoundary)
}

func (s *server) deleteUserPermissionsBoundary(
	ctx context.Context, c *call, _ *model.DeleteUserPermissionsBoundaryRequest,
) (*noResult, error) {
	return nil, s.iam.SetBoundary(ctx, c.target, "")
}

func (s *server) putRolePermissionsBoundary(
	ctx context.Context, c *call, in *model.PutRolePermissionsBoundaryRequest,
) (*noResult, error) {
	return nil, s.iam.SetBoundary(ctx, c.target, *in.PermissionsBoundary)
}

func (s *server) deleteRolePermissionsBoundary(
	ctx context.Context, c *call, _ *model.DeleteRolePermissionsBoundaryRequest,
) (*noResult, error) {
	return nil, s.iam.SetBoundary(ctx, c.target, "")
}

func encodeBoundary(arn string) *model.AttachedPermissionsBoundary {
	if arn == "" {
		return nil
	}
	// AWS returns "Policy", although its API model specifies another value.
	return &model.AttachedPermissionsBoundary{PermissionsBoundaryType: new("Policy"), PermissionsBoundaryArn: &arn}
}
