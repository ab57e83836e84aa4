package ec2api

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// authorize returns an error if the principal is not allowed to make the call. The action must be allowed on every
// resource that it affects. If the request gives tags by TagSpecification, CreateTags must be allowed too (EC2 User
// Guide, "Grant permission to tag resources during creation").
func (s *Server) authorize(ctx context.Context, c *Call) error {
	return s.encodeDenial(c, s.decide(ctx, c, decodeTagSpecifications(c.common.TagSpecifications).ByType()))
}

// copiedTags returns nil unless the call copies tags to a new resource. Otherwise it returns a check that authorizes
// the call again, as if the request had named these tags. The caller must pass the error of the check to encodeDenial.
func (s *Server) copiedTags(ctx context.Context, c *Call, copies bool, resourceType string) records.TagCheck {
	if !copies {
		return nil
	}
	return func(all tags.Set) error {
		requested := decodeTagSpecifications(c.common.TagSpecifications).ByType()
		requested[resourceType] = all
		return s.decide(ctx, c, requested)
	}
}

// decide evaluates the IAM policies for a call. requested holds the tags for new resources, by resource type.
func (s *Server) decide(ctx context.Context, c *Call, requested map[string][]tags.Tag) error {
	caller := s.caller(c)
	// For the operator's account, see authorizePublishing.
	// An unrestricted caller needs no per-resource checks.
	if c.Who.Unrestricted() && !((c.Origin.Guest || c.Origin.Exposed) && s.inOperatorAccount(c)) {
		return s.cfg.Policy.Authorize(ctx, caller, c.Action)
	}
	var resources []ec2policy.Resource
	var attributes ec2policy.Keys
	if p := s.permissions[c.Action]; p != nil {
		var err error
		if resources, err = s.resourcesOf(ctx, c, p); err != nil {
			return err
		}
		attributes = attributeKeys(c, p)
	} else { // the action has no resources; it may modify an account-level setting
		maps.Copy(caller.Keys, attributeKeys(c, &permission{}))
	}
	if len(resources) == 0 {
		if err := s.cfg.Policy.Authorize(ctx, caller, c.Action); err != nil {
			return err
		}
	}
	changed := changedTags(c)
	for i := range resources { // one by one, so that a caller without permission cannot make the server load them all
		if err := s.cfg.Policy.Describe(ctx, c.Account(), resources[i:i+1]); err != nil {
			return err
		}
		r := resources[i]
		if err := s.addRequestKeys(ctx, c, r); err != nil {
			return err
		}
		maps.Copy(r.Keys, attributes)
		r.RequestTags = slices.Concat(requested[r.Type], changed)
		if c.Action == "DeleteTags" && len(changed) == 0 { // the call removes all tags
			r.RequestTags = r.Tags
		}
		if err := s.cfg.Policy.Authorize(ctx, caller, c.Action, r); err != nil {
			return err
		}
		if err := s.authorizePublishing(ctx, c, r); err != nil {
			return err
		}
	}
	return s.cfg.Policy.AuthorizeTagging(ctx, caller, c.Action, requested)
}

// caller returns the principal of a call with the condition keys that every call has.
func (s *Server) caller(c *Call) ec2policy.Caller {
	return ec2policy.Caller{Principal: c.Who, Keys: c.ConditionKeys(s.cfg.Region), Action: c.Action}
}

// authorizeAlso returns an error unless the caller is allowed an additional action that the call performs on a
// resource.
func (s *Server) authorizeAlso(ctx context.Context, c *Call, action, resourceType, id string) error {
	resources := []ec2policy.Resource{{Type: resourceType, ID: id}}
	if err := s.cfg.Policy.Describe(ctx, c.Account(), resources); err != nil {
		return err
	}
	return s.encodeDenial(c, s.cfg.Policy.Authorize(ctx, s.caller(c), action, resources...))
}

// found reports whether err is nil. It records a metadata store failure in c.readErr, which fails the call: otherwise a
// Deny might not match, and the action might then read the resource after all.
func (c *Call) found(err error) bool {
	if _, refusal := errors.AsType[*queryerr.Error](err); !refusal {
		c.readErr = cmp.Or(c.readErr, ec2policy.StoreFailure(err))
	}
	return err == nil
}

// encodeDenial converts a refusal by policies to EC2's error. It returns other errors, and nil, unchanged.
func (s *Server) encodeDenial(c *Call, err error) error {
	d, ok := errors.AsType[*ec2policy.Denial](err)
	if !ok {
		return err
	}
	response := queryerr.From(d.Err)
	if response.Code == queryerr.UnauthorizedOperation && c.Who.ARN != "" {
		on := ""
		if d.ARN != "*" {
			on = " on resource: " + errs.Clip(d.ARN)
		}
		response.Message = "You are not authorized to perform this operation. User: " + c.Who.ARN +
			" is not authorized to perform: " + d.Action + on + " " + queryauth.Why(d.Err, d.Action)
		if d.ARN != "*" { // if an action has no resources, AWS sends no encoded message
			response.Message += ". Encoded authorization failure message: " +
				s.encodedVerdict(c, d.Action, d.ARN, d.Keys, d.Err)
		}
	}
	return response
}

// changedTags returns the tags of CreateTags and DeleteTags.
func changedTags(c *Call) (all []tags.Tag) {
	if c.Action == "CreateTags" || c.Action == "DeleteTags" {
		c.Input().Tags("Tag", func(key, value string) { all = append(all, tags.Tag{Key: key, Value: value}) })
	}
	return all
}

// resourcesOf returns the resources that a call affects, without their condition keys. For a resource that does not
// exist, it returns the name in the request, so a principal without permission does not learn whether the resource
// exists.
func (s *Server) resourcesOf(ctx context.Context, c *Call, p *permission) ([]ec2policy.Resource, error) {
	var out []ec2policy.Resource
	seen := map[[2]string]bool{}
	add := func(kind, id string) {
		// This action takes two kinds of task. anyType derives the type from the ID.
		if c.Action == "CancelImportTask" && ids.Check(ids.ImportSnapshotTask, id) == nil {
			kind = anyType
		}
		if c.Action == "CreateNetworkInsightsPath" { // takes ARNs as well
			id = s.insights(c).id(id)
		}
		if kind, id = s.resolve(ctx, c, kind, id); !seen[[2]string{kind, id}] {
			seen[[2]string{kind, id}] = true
			out = append(out, ec2policy.Resource{Type: kind, ID: id})
		}
	}
	for _, kind := range p.made { // AWS checks the resources that the action creates first
		out = append(out, ec2policy.Resource{Type: kind, ID: ec2policy.Any})
	}
	// the paired region authorizes access to the source
	if remote, err := s.copiesFromPeer(ctx, c); remote || err != nil {
		return out, err
	}
	for _, n := range p.named {
		for _, id := range c.Input().Values(n.param) {
			if strings.HasSuffix(n.param, "LaunchTemplateName") { // a name may look like the ID of another resource
				id = s.cfg.Launch.TemplateID(ctx, c.Account(), id)
			}
			if n.param == "KeyName" || n.kind == "placement-group" && n.param == "GroupName" {
				out = append(out, ec2policy.Resource{Type: n.kind, ID: id}) // the ARN contains the name
				continue
			}
			add(n.kind, id)
		}
	}
	if err := s.impliedResources(ctx, c, add); err != nil {
		return nil, err
	}
	// The related resources that follow need no Allow, but an explicit Deny applies to them.
	required := len(out)
	s.relatedResources(ctx, c, add)
	for i := required; i < len(out); i++ {
		out[i].DenyOnly = required > 0 // some Allow is always needed
	}
	return out, c.readErr
}
