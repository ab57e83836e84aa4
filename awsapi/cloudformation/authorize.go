package cloudformation

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/awsapi/cloudformation/model"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

var stackName = regexp.MustCompile(`^[a-zA-Z][-a-zA-Z0-9]{0,127}$`)

func checkName(member, name string) error {
	if stackName.MatchString(name) {
		return nil
	}
	return template.Invalid("1 validation error detected: Value '%s' at '%s' failed to satisfy constraint: Member must "+
		"satisfy regular expression pattern: [a-zA-Z][-a-zA-Z0-9]*|arn:[-a-zA-Z0-9:/._+]*", errs.Clip(name), member)
}

// stored reports whether c.stack exists, rather than being the placeholder that requireOn creates for an unknown name.
func (c *call) stored() bool { return c.stack.Phase != 0 }

// requireOn loads the named stack into c.stack and requires permission for the action on it. If the stack does not
// exist, c.stack is a new, unsaved stack.
func (c *call) requireOn(ctx context.Context, name string) error {
	found, err := c.stacks.Find(ctx, c.Account(), name)
	if err != nil {
		return err
	}
	c.stack = cmp.Or(found, c.stacks.NewStack(c.Account(), strings.ToValidUTF8(name[:min(len(name), 256)], "")))
	maps.Copy(c.keys, c.stack.ConditionKeys())
	for _, member := range []string{"TemplateURL", "StackPolicyURL", "RoleARN", "ChangeSetName"} {
		if value := c.Input().Get(member); value != "" {
			c.keys["cloudformation:"+strings.ToLower(member)] = []string{value}
		}
	}
	for key, pattern := range map[string]string{
		"cloudformation:resourcetypes":       "ResourceTypes.member.*",
		"cloudformation:importresourcetypes": "ResourcesToImport.member.*.ResourceType",
	} {
		if values := c.Input().Values(pattern); len(values) > 0 {
			c.keys[key] = values
		}
	}
	c.Input().Tags("Tags.member", func(key, value string) { tags.AddRequest(c.keys, tags.Tag{Key: key, Value: value}) })
	if c.changeSet != nil {
		c.keys["cloudformation:changesetname"] = []string{c.changeSet.Name}
	}
	c.requireAlso("")
	return nil
}

// requireAlso requires permission for an action on the stack; "" means the request's own action. Requirements are only
// recorded here: awshttp.NewAction enforces them before it runs the action or reports a lookup error.
func (c *call) requireAlso(action string) {
	resource := c.stack.ARN
	if !c.stored() { // as in AWS
		resource = strings.TrimSuffix(resource, c.stack.ID) + "*"
	}
	c.Require(iam.Request{Action: action, Resource: resource, Context: c.keys})
}

// requireOnStored is like requireOn for a stack that must exist. The error messages vary by action, and client tools
// match on their text.
func (c *call) requireOnStored(ctx context.Context, name string) error {
	switch err := c.requireOn(ctx, name); {
	case err != nil || c.stored():
		return err
	case name == "":
		return template.Invalid("StackName is a required parameter.")
	case c.Action == "DescribeStackResource":
		return template.Invalid("Stack '%s' does not exist", c.stack.Name)
	case slices.Contains([]string{
		"DescribeStacks", "DescribeStackResources", "ListStackResources", "GetTemplate", "GetTemplateSummary",
	}, c.Action):
		return template.Invalid("Stack with id %s does not exist", c.stack.Name)
	}
	return template.Invalid("Stack [%s] does not exist", c.stack.Name)
}

func onAccount[In any](_ context.Context, c *call, _ In) (*call, error) {
	urls := c.Input().Values("TemplateURL")
	c.Require(iam.Request{Context: map[string][]string{"cloudformation:templateurl": urls}})
	return c, nil
}

func onStack[In any](ctx context.Context, c *call, _ In) (*call, error) {
	return c, c.requireOnStored(ctx, c.Input().Get("StackName"))
}

// onAnyStack is like onStack, but the stack need not exist.
func onAnyStack[In any](ctx context.Context, c *call, _ In) (*call, error) {
	return c, c.requireOn(ctx, c.Input().Get("StackName"))
}

func onStackIfNamed[In any](ctx context.Context, c *call, in In) (*call, error) {
	if c.Input().Get("StackName") == "" {
		return onAccount(ctx, c, in)
	}
	return onStack(ctx, c, in)
}

// onAnyChangeSet loads a change set, which need not exist, and requires permission on its stack. A change set ARN takes
// precedence over StackName in identifying the stack.
func onAnyChangeSet[In any](ctx context.Context, c *call, _ In) (_ *call, err error) {
	name, owner := c.Input().Get("ChangeSetName"), c.Input().Get("StackName")
	if strings.HasPrefix(name, "arn:") {
		if c.changeSet, err = c.stacks.ChangeSet(ctx, c.Account(), nil, name); err != nil {
			return nil, err
		}
		return c, c.requireOn(ctx, cmp.Or(opt.Value(c.changeSet).Stack, owner, "*"))
	}
	// GetTemplate reports a missing StackName with the message from requireOnStored.
	if err := c.requireOnStored(ctx, owner); owner == "" && c.Action != "GetTemplate" {
		return nil, template.Invalid("StackName must be specified if ChangeSetName is not specified as an ARN.")
	} else if err != nil {
		return nil, err
	}
	c.changeSet, err = c.stacks.ChangeSet(ctx, c.Account(), c.stack, name)
	return c, err
}

func onChangeSet[In any](ctx context.Context, c *call, in In) (*call, error) {
	if _, err := onAnyChangeSet(ctx, c, in); err != nil || c.changeSet != nil {
		return c, err
	}
	return nil, errs.New(errs.NotFound, "ChangeSetNotFound", "ChangeSet [%s] does not exist",
		c.Input().Get("ChangeSetName"))
}

func onStackOrChangeSet[In any](ctx context.Context, c *call, in In) (*call, error) {
	if c.Input().Get("ChangeSetName") != "" {
		return onChangeSet(ctx, c, in)
	}
	_, err := onStack(ctx, c, in)
	// c.stack is nil if the lookup failed, and has no name if the request omitted StackName.
	if c.stack == nil || c.stack.Name != "" {
		return c, err
	}
	return nil, template.Invalid("StackName is required if ChangeSetName is not specified.")
}

func findStackOfResource(ctx context.Context, c *call, in *model.DescribeStackResourcesInput) (*call, error) {
	if in.StackName != nil || in.PhysicalResourceId == nil {
		return onStack(ctx, c, in)
	}
	owner, err := c.stacks.FindByResource(ctx, c.Account(), *in.PhysicalResourceId)
	if owner == nil {
		c.Require(iam.Request{})
		return nil, cmp.Or(err, template.Invalid("Stack for %s does not exist", errs.Clip(*in.PhysicalResourceId)))
	}
	return c, c.requireOn(ctx, owner.ARN)
}

// operation decodes the options common to all stack operations. It also returns the principal that will call other
// services for the operation.
func (c *call) operation(ctx context.Context) (op stack.Operation, who iam.Principal, err error) {
	in := c.Input()
	op = stack.Operation{
		ID: uuid.NewString(), Action: c.Action, Token: in.Get("ClientRequestToken"), Author: c.Who.Author(),
		Role: in.Get("RoleARN"), RetainExceptOnCreate: in.Get("RetainExceptOnCreate") == "true",
		OnFailure: cmp.Or(in.Get("OnFailure"), in.Get("OnStackFailure")),
	}
	if in.Get("DisableRollback") == "true" || in.Get("DeploymentConfig.DisableRollback") == "true" {
		if op.OnFailure != "" {
			return op, who, template.Invalid("Either DisableRollback or OnFailure can be specified, not both.")
		}
		op.OnFailure = stack.OnFailureDoNothing
	}
	if op.Role != "" {
		if err := c.stacks.IAM.PassRole(ctx, c.Who, op.Role, stack.Principal, nil); err != nil {
			return op, who, err
		}
	}
	// A nested stack acts as its parent does. Held makes it wait for the parent before cleaning up.
	if parent := parentOf(ctx); parent != nil {
		op.Role, op.Author, op.Held = parent.Role, parent.Operation.Author, true
	}
	who, err = c.stacks.Actor(ctx, c.stack, cmp.Or(op.Role, opt.Value(c.changeSet).Role, c.stack.Role), op.Author)
	return op, who, err
}
