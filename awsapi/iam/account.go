package iam

import (
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

func (s *server) createAccountAlias(
	ctx context.Context, c *call, in *model.CreateAccountAliasRequest,
) (*noResult, error) {
	return nil, s.iam.SetAlias(ctx, c.Account(), *in.AccountAlias)
}

func (s *server) deleteAccountAlias(
	ctx context.Context, c *call, in *model.DeleteAccountAliasRequest,
) (*noResult, error) {
	return nil, s.iam.DeleteAlias(ctx, c.Account(), *in.AccountAlias)
}

func (s *server) listAccountAliases(
	ctx context.Context, c *call, _ *model.ListAccountAliasesRequest,
) (*model.ListAccountAliasesResponse, error) {
	a, err := s.iam.Account(ctx, c.Account())
	out := new(model.ListAccountAliasesResponse)
	// An account has at most one alias; Fields turns "" into an empty list.
	out.AccountAliases, out.IsTruncated, out.Marker = page(c, strings.Fields(a.Alias), same, same)
	return out, err
}

func (s *server) setSecurityTokenServicePreferences(
	ctx context.Context, c *call, in *model.SetSecurityTokenServicePreferencesRequest,
) (*noResult, error) {
	return nil, s.iam.SetTokenVersion(ctx, c.Account(),
		map[string]int{"v1Token": 1, "v2Token": 2}[*in.GlobalEndpointTokenVersion])
}

func (c *call) entities(ctx context.Context, k iam.Kind) []iam.Entity {
	all, err := c.iam.Entities(ctx, k, c.Account())
	c.recordLookupError(err)
	return all
}

func (c *call) managedPolicies(ctx context.Context) []iam.ManagedPolicy {
	all, err := c.iam.ListManagedPolicies(ctx, c.Account())
	c.recordLookupError(err)
	return all
}

func (c *call) uses(ctx context.Context, id string) []iam.Use {
	all, err := c.iam.LastUsed(ctx, c.Account(), id)
	c.recordLookupError(err)
	return all
}

// getAccountSummary counts the account's IAM entities, and returns its quotas.
func (s *server) getAccountSummary(
	ctx context.Context, c *call, _ *model.GetAccountSummaryRequest,
) (*model.GetAccountSummaryResponse, error) {
	a, err := s.iam.Account(ctx, c.Account())
	root, absent := s.iam.User(ctx, a.ID, "arn:aws:iam::"+a.ID+":root") // the operator may have deleted it
	// recordLookupError ignores a missing entity, but fails the call if the metadata store was unreadable.
	c.recordLookupError(absent)
	m := map[string]int{
		"GroupsPerUserQuota": iam.MaxGroupsOfUser, "AccessKeysPerUserQuota": iam.MaxAccessKeys,
		"SigningCertificatesPerUserQuota": iam.MaxSigningCertificates, "PolicySizeQuota": iam.MaxManagedBytes,
		"VersionsPerPolicyQuota": iam.MaxPolicyVersions, "AssumeRolePolicySizeQuota": iam.MaxTrustBytes,
		"PolicyVersionsInUse": 0, "PolicyVersionsInUseQuota": iam.KindPolicy.Quota() * iam.MaxPolicyVersions,
		"GlobalEndpointTokenVersion": a.TokenVersion, "AccountAccessKeysPresent": min(len(root.AccessKeys), 1),
		"AccountSigningCertificatesPresent": min(len(root.PublicKeys), 1), "AccountPasswordPresent": 0,
		"AccountMFAEnabled": 0, "MFADevices": 0, "MFADevicesInUse": 0,
		"Providers": len(c.entities(ctx, iam.KindProvider)),
	}
	devices, unread := s.iam.MFA.List(ctx, a.ID)
	c.recordLookupError(unread)
	for _, d := range devices {
		m["MFADevices"]++
		if d.User != nil {
			m["MFADevicesInUse"]++
		}
	}
	if root.HasMFA {
		m["AccountMFAEnabled"] = 1
	}
	if root.Login != nil {
		m["AccountPasswordPresent"] = 1
	}
	for name, k := range map[string]iam.Kind{
		"Users": iam.KindUser, "Groups": iam.KindGroup, "Roles": iam.KindRole, "Policies": iam.KindPolicy,
		"InstanceProfiles": iam.KindInstanceProfile, "ServerCertificates": iam.KindCertificate,
	} {
		m[name], m[name+"Quota"] = len(c.entities(ctx, k)), k.Quota()
		// Users, groups and roles are the kinds that hold policies.
		if k <= iam.KindRole {
			m[k.Title()+"PolicySizeQuota"], m["AttachedPoliciesPer"+k.Title()+"Quota"] =
				k.InlineQuota(), iam.MaxAttachedPolicies
		}
	}
	for _, p := range c.managedPolicies(ctx) {
		if !p.AWS {
			m["PolicyVersionsInUse"] += p.Versions
		}
	}
	return &model.GetAccountSummaryResponse{SummaryMap: m}, err
}

// getAccountAuthorizationDetails lists users, groups, roles and policies. AWS managed policies are included only if
// they are in use.
func (s *server) getAccountAuthorizationDetails(
	ctx context.Context, c *call, in *model.GetAccountAuthorizationDetailsRequest,
) (*model.GetAccountAuthorizationDetailsResponse, error) {
	wanted := func(name string) bool { return in.Filter == nil || slices.Contains(in.Filter, name) }
	var all []iam.Entity
	for k := iam.KindUser; k <= iam.KindRole; k++ {
		if wanted(k.Title()) {
			all = append(all, c.entities(ctx, k)...)
		}
	}
	for _, p := range c.managedPolicies(ctx) {
		if !p.AWS && wanted("LocalManagedPolicy") || p.AWS && p.Attached+p.Bounded > 0 && wanted("AWSManagedPolicy") {
			all = append(all, p.Entity)
		}
	}
	out := &model.GetAccountAuthorizationDetailsResponse{
		UserDetailList: []model.UserDetail{}, GroupDetailList: []model.GroupDetail{},
		RoleDetailList: []model.RoleDetail{}, Policies: []model.ManagedPolicyDetail{},
	}
	all, out.IsTruncated, out.Marker = page(c, all, byName, same)
	profiles := s.profilesByRole(ctx, c)
	for _, e := range all {
		s.addDetail(ctx, c, out, e, profiles[e.Name])
	}
	return out, nil
}

// addDetail adds an entity to out. If the entity was deleted just now, its details are empty.
func (s *server) addDetail(
	ctx context.Context, c *call, out *model.GetAccountAuthorizationDetailsResponse, e iam.Entity,
	profiles []iam.InstanceProfile,
) {
	policies, absent := s.iam.ListPolicies(ctx, e.Holder())
	c.recordLookupError(absent)
	arns, absent := s.iam.AttachedPolicies(ctx, e.Holder())
	c.recordLookupError(absent)
	attached, tags := opt.Map(arns, encodeAttached), opt.Map(e.Tags, encodeTag)
	inline := opt.Map(policies, func(p iam.Policy) model.PolicyDetail {
		return model.PolicyDetail{PolicyName: &p.Name, PolicyDocument: encodeDocument(p.Document)}
	})
	switch e.Kind {
	case iam.KindUser:
		u, absent := s.iam.User(ctx, e.AccountID, e.Name)
		c.recordLookupError(absent)
		out.UserDetailList = append(out.UserDetailList, model.UserDetail{
			Path: &e.Path, UserName: &e.Name, UserId: &e.ID, Arn: &e.ARN, CreateDate: &e.Created,
			UserPolicyList: inline, GroupList: opt.Map(u.Groups, same), AttachedManagedPolicies: attached,
			PermissionsBoundary: encodeBoundary(e.Boundary), Tags: tags,
		})
	case iam.KindGroup:
		out.GroupDetailList = append(out.GroupDetailList, model.GroupDetail{
			Path: &e.Path, GroupName: &e.Name, GroupId: &e.ID, Arn: &e.ARN, CreateDate: &e.Created,
			GroupPolicyList: inline, AttachedManagedPolicies: attached,
		})
	case iam.KindRole:
		r, absent := s.iam.Role(ctx, e.AccountID, e.Name)
		c.recordLookupError(absent)
		out.RoleDetailList = append(out.RoleDetailList, model.RoleDetail{
			Path: &e.Path, RoleName: &e.Name, RoleId: &e.ID, Arn: &e.ARN, CreateDate: &e.Created,
			AssumeRolePolicyDocument: encodeDocument(r.Trust), InstanceProfileList: opt.Map(profiles, encodeProfile),
			RolePolicyList: inline, AttachedManagedPolicies: attached, PermissionsBoundary: encodeBoundary(e.Boundary),
			Tags: tags, RoleLastUsed: s.roleLastUsed(ctx, c, e.ID),
		})
	default:
		p, versions, absent := s.iam.ManagedPolicy(ctx, c.Account(), e.ARN)
		c.recordLookupError(absent)
		slices.Reverse(versions)
		out.Policies = append(out.Policies, model.ManagedPolicyDetail{
			PolicyName: &e.Name, PolicyId: &e.ID, Arn: &e.ARN, Path: &e.Path, DefaultVersionId: &p.Default,
			AttachmentCount: &p.Attached, PermissionsBoundaryUsageCount: &p.Bounded, IsAttachable: new(true),
			Description: opt.NonZero(p.Description), CreateDate: &e.Created, UpdateDate: &p.Updated,
			PolicyVersionList: opt.Map(versions, encodeWholeVersion),
		})
	}
}
