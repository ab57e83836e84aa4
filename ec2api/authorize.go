package ec2api

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryauth"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// maxMade bounds the decisions about the volumes or interfaces of a request. No instance can have so many.
const maxMade = 128

// authorize returns an error if the principal is not allowed to make the call. The action must be allowed on every resource
// that it affects. If the request gives tags by TagSpecification, CreateTags must be allowed too (EC2 User Guide, "Grant
// permission to tag resources during creation").
func (s *Server) authorize(ctx context.Context, c *Call) error {
	p := s.permissions[c.Action]
	if p == nil || c.Who.Root {
		return s.may(ctx, c, c.Action, "*", s.facts(c))
	}
	for _, list := range []string{"BlockDeviceMapping.", "NetworkInterface."} {
		if n := len(memberPrefixes(c, list)); n > maxMade {
			return queryerr.New(queryerr.InvalidParameterValue, "%sN has %d members; at most %d are allowed.", list, n, maxMade)
		}
	}
	base := s.facts(c)
	asked := requestTags(c)
	about, err := s.resourcesOf(ctx, c, p)
	if err != nil {
		return err
	}
	if len(about) == 0 {
		return s.may(ctx, c, c.Action, "*", base)
	}
	for i := range about {
		r := &about[i]
		facts := maps.Clone(base)
		maps.Copy(facts, r.facts)
		given := asked[r.kind]
		if c.Action == "CreateTags" || c.Action == "DeleteTags" {
			given = asked[""]
		}
		addTags(facts, given)
		if err := s.mayEach(ctx, c, s.arn(c, r), facts); err != nil {
			return err
		}
	}
	for kind, given := range asked {
		if kind == "" {
			continue
		}
		facts := maps.Clone(base)
		facts["ec2:createaction"] = []string{c.Action}
		addTags(facts, given)
		if err := s.may(ctx, c, "CreateTags", s.arn(c, &resource{kind: kind, id: "*"}), facts); err != nil {
			return err
		}
	}
	return nil
}

// mayEach is like may for the action of a call, but decides each account that the request shares something with alone.
func (s *Server) mayEach(ctx context.Context, c *Call, arn string, facts map[string][]string) error {
	const key = "ec2:add/userid"
	for accounts := facts[key]; len(accounts) > 1; accounts = facts[key] {
		facts[key] = accounts[:1]
		if err := s.may(ctx, c, c.Action, arn, facts); err != nil {
			return err
		}
		facts[key] = accounts[1:]
	}
	return s.may(ctx, c, c.Action, arn, facts)
}

// mayAlso is like may, for a further action that a call performs on a resource.
func (s *Server) mayAlso(ctx context.Context, c *Call, action string, r *resource) error {
	v, err := s.tags.View(ctx)
	if err != nil {
		return err
	}
	defer v.Close()
	facts, err := s.resourceFacts(ctx, c, func(id string) (tags.Set, error) { return tags.Of(v, c.Account(), id) }, r)
	if err != nil {
		return err
	}
	maps.Copy(facts, s.facts(c))
	return s.may(ctx, c, action, s.arn(c, r), facts)
}

// found reports whether a resource was read for its condition keys. If the store has failed, the call is refused: without the
// keys a Deny might not match, and the action might then read the resource after all.
func (c *Call) found(err error) bool {
	if _, refusal := errors.AsType[*queryerr.Error](err); err != nil && !refusal {
		switch errs.KindOf(err) {
		case errs.Internal, errs.Unavailable, errs.Corrupt, errs.Canceled:
			c.unread = err
		}
	}
	return err == nil
}

// may returns an error if the principal is not allowed to perform an action on a resource.
func (s *Server) may(ctx context.Context, c *Call, action, arn string, facts map[string][]string) error {
	if c.unread != nil {
		return c.unread
	}
	action = "ec2:" + action
	return s.unauthorized(c, action, arn, facts, s.iam.Authorize(ctx, iam.Request{Principal: c.Who, Action: action, Resource: arn, Context: facts}))
}

// unauthorized converts a refusal by policies to EC2's error. It returns nil for nil.
func (s *Server) unauthorized(c *Call, action, arn string, facts map[string][]string, err error) error {
	if err == nil {
		return nil
	}
	answer := queryerr.From(err)
	if answer.Code == queryerr.UnauthorizedOperation && c.Who.ARN != "" {
		on := ""
		if arn != "*" {
			on = " on resource: " + queryerr.Clip(arn)
		}
		answer.Message = "You are not authorized to perform this operation. User: " + c.Who.ARN + " is not authorized to perform: " + action + on +
			" " + queryauth.Why(err, action)
		if arn != "*" { // if an action has no resources, AWS sends no encoded message
			answer.Message += ". Encoded authorization failure message: " + s.encodedVerdict(c, action, arn, facts, err)
		}
	}
	return answer
}

// resource is a resource that an action affects.
type resource struct {
	kind, id string
	facts    map[string][]string

	// Of a volume or a network interface that the request makes:
	prefix  string          // of its parameters
	mapping records.Mapping // what the image says of it
}

// arn returns the ARN of a resource. The ARNs of images and snapshots contain no account, because they can be shared.
func (s *Server) arn(c *Call, r *resource) string {
	account := c.Account()
	if r.kind == "image" || r.kind == "snapshot" {
		account = ""
	}
	return s.arnOf(account, r.kind, r.id)
}

func (s *Server) arnOf(account, kind, id string) string {
	return "arn:aws:ec2:" + s.cfg.Region + ":" + account + ":" + kind + "/" + id
}

// facts returns the values of the condition keys that every call has.
func (s *Server) facts(c *Call) map[string][]string {
	f := c.ConditionKeys(s.cfg.Region)
	f["ec2:region"] = []string{s.cfg.Region}
	return f
}

// requestTags returns the tags in a request by resource type. Those of CreateTags and DeleteTags have the key "".
func requestTags(c *Call) map[string][]tags.Tag {
	out := map[string][]tags.Tag{}
	for i := range c.common.TagSpecifications {
		spec := &c.common.TagSpecifications[i]
		for j := range spec.Tags {
			kind := model.Val(spec.ResourceType)
			out[kind] = append(out[kind], tags.Tag{Key: model.Val(spec.Tags[j].Key), Value: model.Val(spec.Tags[j].Value)})
		}
	}
	if c.Action == "CreateTags" || c.Action == "DeleteTags" {
		keys, values := c.form.Pairs("Tag.*.Key"), c.form.Pairs("Tag.*.Value")
		for n, key := range keys {
			out[""] = append(out[""], tags.Tag{Key: key, Value: values[n]})
		}
	}
	return out
}

func addTags(facts map[string][]string, given []tags.Tag) {
	for _, t := range given {
		iam.AddTagCondition(facts, "aws:requesttag/", t.Key, t.Value)
		facts["aws:tagkeys"] = append(facts["aws:tagkeys"], t.Key)
	}
}

// resourcesOf returns the resources that a call affects. For a resource that does not exist, it returns the name in the
// request, so a principal without permission does not learn whether the resource exists.
func (s *Server) resourcesOf(ctx context.Context, c *Call, p *permission) ([]resource, error) {
	var out []resource
	seen := map[resourceName]bool{}
	add := func(kind, id string) {
		if c.Action == "CancelImportTask" && ids.Check(ids.ImportSnapshotTask, id) == nil {
			kind = anyType
		}
		if kind, id = s.resolve(ctx, c, kind, id); !seen[resourceName{kind, id}] {
			seen[resourceName{kind, id}] = true
			out = append(out, resource{kind: kind, id: id})
		}
	}
	for _, kind := range p.made { // AWS checks the resources that the action creates first
		out = append(out, s.made(ctx, c, kind)...)
	}
	for _, n := range p.named {
		for _, id := range c.form.Values(n.param) {
			if strings.HasSuffix(n.param, "LaunchTemplateName") { // which may look like the ID of another
				id = s.templateNamed(ctx, c, id)
			}
			add(n.kind, id)
		}
	}
	if err := s.impliedResources(ctx, c, add); err != nil {
		return nil, err
	}
	v, err := s.tags.View(ctx)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	tagsOf := func(id string) (tags.Set, error) { return tags.Of(v, c.Account(), id) }
	for i := range out {
		r := &out[i]
		if r.facts, err = s.resourceFacts(ctx, c, tagsOf, r); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// made returns the resources of a type that a call makes. Each volume and interface of a launch is decided alone: else one that
// a condition allows would bring in the others.
func (s *Server) made(ctx context.Context, c *Call, kind string) (all []resource) {
	switch {
	case c.Action != "RunInstances":
	case kind == "volume":
		all = s.launchedVolumes(ctx, c)
	case kind == "network-interface":
		for _, prefix := range memberPrefixes(c, "NetworkInterface.") {
			if c.form.Values(prefix+"NetworkInterfaceId") == nil {
				all = append(all, resource{kind: kind, id: "*", prefix: prefix})
			}
		}
	}
	if len(all) == 0 {
		return []resource{{kind: kind, id: "*"}}
	}
	return all
}

// memberPrefixes returns how the parameters of each member of a list begin: "NetworkInterface.1.".
func memberPrefixes(c *Call, list string) []string {
	all := map[string]bool{}
	for _, name := range c.form.Names() {
		if rest, ok := strings.CutPrefix(name, list); ok {
			n, _, _ := strings.Cut(rest, ".")
			all[list+n+"."] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}

type resourceName struct{ kind, id string }
