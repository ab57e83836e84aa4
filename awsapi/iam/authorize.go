package iam

import (
	"cmp"
	"context"
	"regexp"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// resource selects the resource that an action is authorized against. It is "*", an ARN resource type such as "user",
// or a type with a trailing slash for list actions. There are four special values: "source" is the entity in the
// PolicySourceArn or Arn parameter, "key" is an access key's user, "linked" is a new service-linked role, and "task" is
// a deletion task's role.
type resource string

var entityARN = regexp.MustCompile(`^arn:aws:iam::(?:\d{12}|aws):([a-z-]+)/[\x21-\x7E]+$`)

// kind returns the entity kind for a resource type, or 0.
func (on resource) kind() iam.Kind {
	for k := iam.KindUser; k <= iam.KindMFADevice; k++ {
		if k.String() == string(on) {
			return k
		}
	}
	return 0
}

func kindOfARN(arn string) iam.Kind {
	if m := entityARN.FindStringSubmatch(arn); m != nil {
		return resource(m[1]).kind()
	}
	return 0
}

// admit returns an error if the caller may not perform the action. Only a caller who has the permission learns that the
// entity is missing.
func (on resource) admit(ctx context.Context, c *call) (err error) {
	// Validate the marker here, so that list actions need not.
	if _, err := awshttp.NewPager[any]("", c.Input().Get("Marker"), 1, invalid("Invalid Marker.")); err != nil {
		return err
	}
	if err := c.checkARNs(); err != nil {
		return err
	}
	if err := c.delegate(ctx); err != nil {
		return err
	}
	c.authorized = iam.Request{Principal: c.Who, Resource: "*"}
	missing := on.resolve(ctx, c)
	c.authorized.Context = c.conditionKeys()
	if c.Action == "ChangePassword" {
		a, absent := c.iam.Account(ctx, c.Account())
		c.recordLookupError(absent)
		// The account's password policy can allow this action without an IAM policy.
		c.authorized.Granted = val(a.Passwords).UsersMayChange
	}
	if c.readErr != nil {
		return c.readErr
	}
	// Creating an entity with tags also requires its Tag action.
	if err = c.authorize(ctx, c.Action, c.authorized.Resource); err == nil && c.creates() &&
		c.Input().Values("Tags.member.*.Key") != nil {
		err = c.authorize(ctx, "Tag"+strings.TrimPrefix(c.target.Kind.Title(), "Virtual"), c.authorized.Resource)
	}
	return cmp.Or(err, missing)
}

func (c *call) checkARNs() error {
	for _, p := range []struct {
		name        string
		first, last iam.Kind
	}{
		{"PolicyArn", iam.KindPolicy, iam.KindPolicy}, {"PermissionsBoundary", iam.KindPolicy, iam.KindPolicy},
		{"OpenIDConnectProviderArn", iam.KindProvider, iam.KindProvider},
		{"PolicySourceArn", iam.KindUser, iam.KindRole}, {"Arn", iam.KindUser, iam.KindPolicy},
	} {
		switch arn := c.Input().Get(p.name); {
		case arn == "":
		case !strings.HasPrefix(arn, "arn:"):
			return invalid("ARN %s is not valid.", errs.Clip(arn))
		case kindOfARN(arn) < p.first || kindOfARN(arn) > p.last:
			return invalidInput("ARN %s is not valid.", errs.Clip(arn))
		}
	}
	return nil
}

// creates reports whether the action creates its target entity.
func (c *call) creates() bool {
	return c.Action == "Create"+c.target.Kind.Title() || c.Action == "Upload"+c.target.Kind.Title()
}

// resolve looks up the call's target entity and sets the ARN to authorize against. The ARN uses the entity's stored
// path and case, not the request's. An error means that the entity does not exist.
func (on resource) resolve(ctx context.Context, c *call) (err error) {
	k := on.kind()
	name := c.Input().Get(k.Title() + "Name")
	arn := cmp.Or(c.Input().Get(k.Title()+"Arn"), c.Input().Get("PolicySourceArn"))
	mayBeRoot := false
	switch {
	case on == "*":
		return nil
	case on == "source":
		k = kindOfARN(arn)
	case on == "key":
		key, absent := c.iam.AccessKey(ctx, c.Input().Get("AccessKeyId"))
		c.recordLookupError(absent)
		if key.AccountID != c.Account() {
			return errs.New(errs.Denied, iam.AccessDenied,
				"User: %s is not authorized to perform iam:%s on resource: access key %s",
				c.Who.ARN, c.Action, c.Input().Get("AccessKeyId"))
		}
		k, name, mayBeRoot = iam.KindUser, key.UserName, true
	case on == "linked":
		path, name := iam.LinkedRoleName(c.Input().Get("AWSServiceName"), c.Input().Get("CustomSuffix"))
		c.authorized.Resource = iam.KindRole.ARN(c.Account(), path, name)
		return nil
	case on == "task":
		c.authorized.Resource, err = c.iam.LinkedRoles.RoleOfTask(c.Account(), c.Input().Get("DeletionTaskId"))
		return err
	// A list action, whose resource is a type with a trailing slash.
	case k == 0:
		c.authorized.Resource = "arn:aws:iam::" + c.Account() + ":" + string(on) +
			strings.TrimPrefix(c.Input().Get("PathPrefix"), "/")
		return nil
	case k == iam.KindProvider:
		name = iam.ProviderName(c.Input().Get("Url"))
	case k == iam.KindMFADevice && name == "":
		if arn = c.Input().Get("SerialNumber"); kindOfARN(arn) != k { // the serial number of a hardware device
			c.authorized.Resource = k.ARN(c.Account(), "/", arn)
			return k.NotFound(arn)
		}
	case k == iam.KindUser && c.namesRootForMFA(ctx, name):
		name, mayBeRoot = c.Who.ARN, true
	case k == iam.KindUser && name == "":
		if name, mayBeRoot = c.Who.UserName, true; name == "" {
			return invalid("Must specify userName when calling with non-User credentials")
		}
	}
	c.target = iam.Holder{Kind: k, Account: c.Account(), Name: cmp.Or(arn, name)}
	c.authorized.Resource = cmp.Or(arn, k.ARN(c.Account(), c.Input().Get("Path"), name))
	c.authorized.ResourceAccount, _ = iam.SplitARN(arn)
	if c.authorized.ResourceAccount == "aws" &&
		(on == "source" || strings.HasPrefix(c.Action, "Get") || strings.HasPrefix(c.Action, "List")) {
		c.authorized.ResourceAccount = "" // every account may read AWS managed policies
	}
	if c.creates() {
		return nil
	}
	e, err := c.iam.Entity(ctx, c.target)
	c.recordLookupError(err)
	if err != nil || kindOfARN(e.ARN) == 0 && k == iam.KindUser && !mayBeRoot { // the root user is not an IAM user
		return k.NotFound(c.target.Name)
	}
	c.entity, c.target, c.authorized.Resource = e, e.Holder(), e.ARN
	return nil
}

func (c *call) conditionKeys() map[string][]string {
	keys := c.ConditionKeys("us-east-1") // IAM is a global service
	keys["aws:tagkeys"] = c.Input().Values("TagKeys.member.*")
	have := c.entity.Tags
	c.Input().Tags("Tags.member", func(key, value string) {
		tags.AddRequest(keys, tags.Tag{Key: key, Value: value})
		if c.creates() { // a new entity has the tags that it is created with
			have = append(have, iam.Tag{Key: key, Value: value})
		}
	})
	iam.AddResourceTags(keys, have)
	keys["iam:awsservicename"] = c.Input().Values("AWSServiceName")
	if c.target.Kind != iam.KindPolicy {
		keys["iam:policyarn"] = c.Input().Values("PolicyArn")
	}
	if arn := cmp.Or(c.Input().Get("PermissionsBoundary"), c.entity.Boundary); arn != "" {
		keys["iam:permissionsboundary"] = []string{arn}
	}
	return keys
}

func (c *call) authorize(ctx context.Context, action, arn string) error {
	r := c.authorized
	r.Action, r.Resource = "iam:"+action, arn
	return c.iam.Authorize(ctx, r)
}

// rename changes the name or the path of the entity. The caller needs the permission for the new ARN too.
func (c *call) rename(ctx context.Context, name, path *string) error {
	if err := c.authorize(ctx, c.Action,
		c.target.Kind.ARN(c.Account(), *cmp.Or(path, &c.entity.Path), *cmp.Or(name, &c.target.Name))); err != nil {
		return err
	}
	return c.iam.Rename(ctx, c.target, val(name), val(path))
}
