package dlm

import (
	"cmp"
	"context"
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/dlm/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/lifecycle"
)

const enabled = "ENABLED"

var (
	roleARN     = regexp.MustCompile(`^arn:aws:iam::\d{12}:role/[!-~]+$`)
	description = regexp.MustCompile(`^[0-9A-Za-z _-]+$`)
)

func (s *service) findNew(
	_ context.Context, r *awsjson.Request, in *model.CreateLifecyclePolicyRequest,
) (*awsjson.Request, error) {
	keys := tags.OfRequest(tags.FromMap(in.Tags))
	r.Require(iam.Request{Resource: s.arn(r, "*"), Context: keys})
	if len(in.Tags) > 0 {
		r.Require(iam.Request{Action: "dlm:TagResource", Resource: s.arn(r, "*"), Context: keys})
	}
	return r, nil
}

// checkPolicy validates the execution role and the description. It requires iam:PassRole for every change, because any
// change affects what the role is used for.
func (s *service) checkPolicy(ctx context.Context, r *awsjson.Request, p *lifecycle.Policy) error {
	if !roleARN.MatchString(p.Role) {
		return lifecycle.Invalidf("ExecutionRoleArn must be the ARN of a role.")
	}
	keys := r.Conditions()
	keys["iam:associatedresourcearn"] = []string{s.arn(r, cmp.Or(p.ID, "*"))}
	switch err := s.env.IAM.PassRole(ctx, r.Who, p.Role, lifecycle.Principal, keys); {
	case errs.KindOf(err) == errs.Denied:
		return &errs.E{Kind: errs.Denied, Reason: awsjson.AccessDenied, Err: err,
			Msg: "User: " + r.Who.ARN + " is not authorized to perform: iam:PassRole on resource: " + p.Role}
	case err != nil:
		return err
	case !description.MatchString(p.Description):
		return lifecycle.Invalidf("A description must consist of letters, digits, spaces, hyphens and underscores.")
	}
	return nil
}

// setDetails sets a policy's details document and its parsed plan.
func (s *service) setDetails(ctx context.Context, c call, d *model.PolicyDetails) error {
	peer, err := s.env.Regions.PeerOf(ctx, c.Who.AccountID)
	if err != nil {
		return err
	}
	if c.policy.Plan, err = (planner{peer, c.Start}).plan(d); err != nil {
		return err
	}
	c.policy.Details, err = json.Marshal(d)
	return err
}

// overlay merges policy details into a new value. Nonzero fields of later documents take precedence. Any document may
// be nil.
func overlay(documents ...*model.PolicyDetails) *model.PolicyDetails {
	out := new(model.PolicyDetails)
	for _, d := range documents {
		from := reflect.ValueOf(opt.Value(d))
		for n := range from.NumField() {
			if !from.Field(n).IsZero() {
				reflect.ValueOf(out).Elem().Field(n).Set(from.Field(n))
			}
		}
	}
	return out
}

func (s *service) createLifecyclePolicy(
	ctx context.Context, r *awsjson.Request, in *model.CreateLifecyclePolicyRequest,
) (*model.CreateLifecyclePolicyResponse, error) {
	// The ID is empty unless CloudFormation chose it in advance.
	p := &lifecycle.Policy{Description: *in.Description, Role: *in.ExecutionRoleArn, Enabled: in.State == enabled,
		Created: r.Start, Modified: r.Start, Tags: map[string]string{}, ID: preset.Of(ctx).ID}
	if err := s.checkPolicy(ctx, r, p); err != nil {
		return nil, err
	}
	if given := opt.Value(in.PolicyDetails).ResourceType; given != "" && given != cmp.Or(in.DefaultPolicy, given) {
		return nil, lifecycle.Invalidf("DefaultPolicy and ResourceType differ.")
	}
	d := overlay(in.PolicyDetails, &model.PolicyDetails{
		ResourceType: in.DefaultPolicy, CreateInterval: in.CreateInterval, RetainInterval: in.RetainInterval,
		CopyTags: in.CopyTags, ExtendDeletion: in.ExtendDeletion, CrossRegionCopyTargets: in.CrossRegionCopyTargets,
		Exclusions: in.Exclusions,
	})
	if err := s.setDetails(ctx, call{r, p}, d); err != nil {
		return nil, err
	}
	if err := addTags(p, in.Tags); err != nil {
		return nil, err
	}
	return &model.CreateLifecyclePolicyResponse{PolicyId: &p.ID}, lifecycle.Create(r.Tx, p)
}

func (s *service) updateLifecyclePolicy(
	ctx context.Context, c call, in *model.UpdateLifecyclePolicyRequest,
) (*model.UpdateLifecyclePolicyResponse, error) {
	p, before := c.policy, c.policy.Plan
	p.Role, p.Description = *cmp.Or(in.ExecutionRoleArn, &p.Role), *cmp.Or(in.Description, &p.Description)
	p.Enabled, p.Modified = in.State == enabled || in.State == "" && p.Enabled, c.Start
	if err := s.checkPolicy(ctx, c.Request, p); err != nil {
		return nil, err
	}
	changes := overlay(in.PolicyDetails, &model.PolicyDetails{
		CreateInterval: in.CreateInterval, RetainInterval: in.RetainInterval, CopyTags: in.CopyTags,
		ExtendDeletion: in.ExtendDeletion, CrossRegionCopyTargets: in.CrossRegionCopyTargets, Exclusions: in.Exclusions,
	})
	// Validate the details only if they change, so that a policy whose copy region is gone can still be disabled.
	if !reflect.ValueOf(*changes).IsZero() {
		kept := new(model.PolicyDetails)
		if err := json.Unmarshal(p.Details, kept); err != nil {
			return nil, err
		}
		// A new PolicyDetails replaces everything but the types.
		if in.PolicyDetails != nil {
			kept = &model.PolicyDetails{PolicyType: kept.PolicyType, ResourceType: kept.ResourceType}
		}
		if err := s.setDetails(ctx, c, overlay(kept, changes)); err != nil {
			return nil, err
		}
	}
	if p.Images != before.Images || p.Instances != before.Instances || p.Default != before.Default {
		return nil, lifecycle.Invalidf("The type of a policy and the type of its resources cannot be changed.")
	}
	return &model.UpdateLifecyclePolicyResponse{}, lifecycle.Put(c.Tx, p)
}

func (s *service) deleteLifecyclePolicy(
	_ context.Context, c call, _ *model.DeleteLifecyclePolicyRequest,
) (*model.DeleteLifecyclePolicyResponse, error) {
	return &model.DeleteLifecyclePolicyResponse{}, lifecycle.Delete(c.Tx, s.env.Region, c.policy)
}

func (s *service) encodePolicy(r *awsjson.Request, p *lifecycle.Policy) (*model.LifecyclePolicy, error) {
	status, err := lifecycle.StatusOf(r.Tx.View, r.Who.AccountID, p.ID)
	if err != nil {
		return nil, err
	}
	state := enabled
	if !p.Enabled {
		state = "DISABLED"
	} else if status.NoRole {
		state = "ERROR"
	}
	date := func(t time.Time) *string { return new(t.UTC().Format(time.RFC3339)) }
	out := &model.LifecyclePolicy{
		PolicyId: &p.ID, PolicyArn: new(s.arn(r, p.ID)), Description: &p.Description, ExecutionRoleArn: &p.Role,
		State: &state, StatusMessage: new(cmp.Or(status.Problem, state)), Tags: p.Tags, DefaultPolicy: &p.Default,
		DateCreated: date(p.Created), DateModified: date(p.Modified),
	}
	return out, json.Unmarshal(p.Details, &out.PolicyDetails)
}

func (s *service) getLifecyclePolicy(
	_ context.Context, c call, _ *model.GetLifecyclePolicyRequest,
) (*model.GetLifecyclePolicyResponse, error) {
	p, err := s.encodePolicy(c.Request, c.policy)
	return &model.GetLifecyclePolicyResponse{Policy: p}, err
}

func (s *service) getLifecyclePolicies(
	_ context.Context, r *awsjson.Request, in *model.GetLifecyclePoliciesRequest,
) (*model.GetLifecyclePoliciesResponse, error) {
	all, err := lifecycle.List(r.Tx)
	out := &model.GetLifecyclePoliciesResponse{Policies: []model.LifecyclePolicySummary{}}
	for _, stored := range all {
		p, err := s.encodePolicy(r, stored)
		if err != nil {
			return nil, err
		}
		if matches(in, stored) && cmp.Or(in.State, *p.State) == *p.State {
			out.Policies = append(out.Policies, model.LifecyclePolicySummary{
				PolicyId: p.PolicyId, Description: p.Description, State: p.State, Tags: p.Tags,
				PolicyType: &p.PolicyDetails.PolicyType, DefaultPolicy: p.DefaultPolicy,
			})
		}
	}
	return out, err
}

func matches(in *model.GetLifecyclePoliciesRequest, p *lifecycle.Policy) bool {
	among := func(wanted []string, have ...string) bool {
		return len(wanted) == 0 || slices.ContainsFunc(have, func(s string) bool { return slices.Contains(wanted, s) })
	}
	pair := func(t tags.Tag) string { return t.Key + "=" + t.Value }
	var added []string
	for _, s := range p.Schedules {
		added = append(added, opt.Map(s.Tags, pair)...)
	}
	resources := "VOLUME"
	if p.Instances {
		resources = instance
	}
	return among(in.PolicyIds, p.ID) && among(in.ResourceTypes, resources) && among(in.TagsToAdd, added...) &&
		among(in.TargetTags, opt.Map(p.TargetTags, pair)...) && in.PolicyClass == "" &&
		(in.DefaultPolicyType == "" || p.Default && among([]string{in.DefaultPolicyType}, resources, "ALL"))
}
