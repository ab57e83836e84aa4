package cloudformation

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/cloudformation/model"
	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// maxDepth is how many ancestors a nested stack may have.
const maxDepth = 10

var tagRules = tags.Rules{
	Duplicate: tags.Refusal{Reason: "ValidationError", Message: "Duplicate tag key {key}"},
	Reserved: tags.Refusal{Reason: "ValidationError",
		Message: "aws: prefixed tag key names are not allowed for external use."},
	TooMany: tags.Refusal{Reason: "ValidationError", Message: "A stack may have at most 50 tags."},
}

// document returns a document given either inline or in S3: for the name "Template", in TemplateBody or at TemplateURL.
// The object is read with the caller's permissions.
func (c *call) document(ctx context.Context, name string) (string, error) {
	body, location := c.Input().Get(name+"Body"), c.Input().Get(name+"URL")
	if location == "" {
		return body, nil
	} else if body != "" {
		return "", template.Invalid("You cannot specify both %sURL and %[1]sBody", name)
	}
	text, err := c.Lookup(ctx, c.Who, "object", location)
	return template.Text(text), err
}

func (c *call) templateBody(ctx context.Context) (string, error) {
	body, err := c.document(ctx, "Template")
	if err == nil && body == "" {
		err = template.Invalid("Either Template URL or Template Body must be specified.")
	}
	return body, err
}

func (c *call) stackPolicy(ctx context.Context, name string) (string, error) {
	text, err := c.document(ctx, name)
	if text == "" || err != nil {
		return "", err
	}
	return text, stack.CheckPolicy(text)
}

// deployment holds the structured parameters that CreateStack, UpdateStack and CreateChangeSet share. A list that is
// omitted keeps the stack's current value.
type deployment struct {
	parameters []model.Parameter
	tags       []model.Tag
	topics     []string
	rollback   *model.RollbackConfiguration
}

// compile builds a new stack version from the request's template, parameters and settings.
func (c *call) compile(ctx context.Context, who iam.Principal, d deployment) (*stack.Version, error) {
	// The empty ID selects the stack's current version.
	old, err := c.stacks.VersionWithBody(ctx, new(*c.stack), "")
	if err != nil {
		return nil, err
	}
	given := c.Input()
	in := stack.Input{
		Parameters: map[string]string{}, Types: given.Values("ResourceTypes.member.*"),
		Reviewed: c.Action == "CreateChangeSet",
	}
	switch {
	case given.Get("UsePreviousTemplate") != "true":
		in.Body.Original, err = c.templateBody(ctx)
	case given.Get("TemplateBody")+given.Get("TemplateURL") != "" || old.Body.Original == "":
		err = template.Invalid(
			"UsePreviousTemplate needs a stack with a template, and cannot be combined with another template.")
	default:
		in.Body = old.Body
	}
	if err != nil {
		return nil, err
	}
	if in.Settings, err = d.settings(old.Settings, c.emptied); err != nil {
		return nil, err
	}
	in.Capabilities = given.Values("Capabilities.member.*")
	for _, p := range d.parameters {
		key, value := opt.Value(p.ParameterKey), opt.Value(p.ParameterValue)
		if opt.Value(p.UsePreviousValue) {
			previous, ok := old.Parameters[key]
			if !ok || value != "" {
				return nil, template.Invalid("Invalid input for parameter key %s. Cannot specify usePreviousValue as "+
					"true with a value, or for a parameter key not in the previous template", errs.Clip(key))
			}
			value = previous.Value
			if previous.NoEcho {
				in.Secret = append(in.Secret, key)
			}
		}
		in.Parameters[key] = value
	}
	in.Secret = append(in.Secret, secretParameters(ctx)...)
	return c.stacks.Compile(ctx, who, c.stack, in)
}

// settings applies the request's tags, notification topics and rollback configuration to s. emptied marks the lists
// that the request explicitly clears.
func (d *deployment) settings(s stack.Settings, emptied map[string]bool) (_ stack.Settings, err error) {
	if d.tags != nil || emptied["Tags"] {
		given := opt.Map(d.tags, func(t model.Tag) tags.Tag { return tags.Tag{Key: *t.Key, Value: opt.Value(t.Value)} })
		if s.Tags, err = tagRules.Add(nil, given); err != nil {
			return s, err
		}
	}
	if d.topics != nil || emptied["NotificationARNs"] {
		s.Topics = d.topics
	}
	for _, topic := range d.topics {
		if a, _ := arn.Parse(topic); a.Service != "sns" {
			return s, template.Invalid("Notification ARN %s is not a topic ARN.", errs.Clip(topic))
		}
	}
	if d.rollback == nil {
		return s, nil
	}
	if minutes := d.rollback.MonitoringTimeInMinutes; minutes != nil {
		s.Monitoring = time.Duration(*minutes) * time.Minute
	}
	if d.rollback.RollbackTriggers != nil || emptied["RollbackConfiguration.RollbackTriggers"] {
		s.Triggers = map[string]string{}
	}
	for _, t := range d.rollback.RollbackTriggers {
		if *t.Type != "AWS::CloudWatch::Alarm" && *t.Type != "AWS::CloudWatch::CompositeAlarm" {
			return s, template.Invalid("Rollback Trigger Type not supported")
		}
		if a, _ := arn.Parse(*t.Arn); !strings.HasPrefix(a.Resource, "alarm:") {
			return s, template.Invalid("RelativeId of a Rollback Trigger's ARN is incorrect")
		}
		s.Triggers[*t.Arn] = *t.Type
	}
	return s, nil
}

func findNewStack(ctx context.Context, c *call, in *model.CreateStackInput) (*call, error) {
	if err := c.requireOn(ctx, *in.StackName); err != nil {
		return nil, err
	}
	return c, checkName("stackName", *in.StackName)
}

func createStack(ctx context.Context, c *call, in *model.CreateStackInput) (*model.CreateStackOutput, error) {
	st := c.stack
	op, who, err := c.operation(ctx)
	switch {
	case err != nil:
		return nil, err
	case st.IsRetry(&op):
		return &model.CreateStackOutput{StackId: &st.ARN, OperationId: &st.Operation.ID}, nil
	case c.stored():
		return nil, errs.New(errs.Exists, "AlreadyExistsException", "Stack [%s] already exists", st.Name)
	}
	if parent := parentOf(ctx); parent != nil {
		if st.Parent, st.Root, st.Depth = parent.ARN, cmp.Or(parent.Root, parent.ARN),
			parent.Depth+1; st.Depth > maxDepth {
			return nil, template.Invalid("Stacks may be nested at most %d levels deep.", maxDepth)
		}
	}
	if st.Policy, err = c.stackPolicy(ctx, "StackPolicy"); err != nil {
		return nil, err
	}
	v, err := c.compile(ctx, who, deployment{in.Parameters, in.Tags, in.NotificationARNs, in.RollbackConfiguration})
	if err != nil {
		return nil, err
	}
	const year = 365 * 24 * 60
	op.Timeout = time.Duration(min(opt.Value(in.TimeoutInMinutes), year)) * time.Minute
	st.Protected = opt.Value(in.EnableTerminationProtection)
	return &model.CreateStackOutput{StackId: &st.ARN, OperationId: &op.ID}, c.stacks.Create(ctx, st, v, op)
}

func findUpdatedStack(ctx context.Context, c *call, in *model.UpdateStackInput) (*call, error) {
	_, err := onStack(ctx, c, in)
	if c.stack != nil && cmp.Or(in.StackPolicyBody, in.StackPolicyURL, in.StackPolicyDuringUpdateBody,
		in.StackPolicyDuringUpdateURL) != nil {
		c.requireAlso("cloudformation:SetStackPolicy")
	}
	return c, err
}

func updateStack(ctx context.Context, c *call, in *model.UpdateStackInput) (*model.UpdateStackOutput, error) {
	st := c.stack
	op, who, err := c.operation(ctx)
	if err != nil || st.IsRetry(&op) {
		return &model.UpdateStackOutput{StackId: &st.ARN, OperationId: &st.Operation.ID}, err
	}
	if err := st.CheckUpdatable(); err != nil {
		return nil, err
	}
	if op.Policy, err = c.stackPolicy(ctx, "StackPolicyDuringUpdate"); err != nil {
		return nil, err
	}
	lasting, err := c.stackPolicy(ctx, "StackPolicy")
	if err != nil {
		return nil, err
	}
	v, err := c.compile(ctx, who, deployment{in.Parameters, in.Tags, in.NotificationARNs, in.RollbackConfiguration})
	if err != nil {
		return nil, err
	}
	return &model.UpdateStackOutput{StackId: &st.ARN, OperationId: &op.ID},
		c.stacks.Update(ctx, who, st, v, op, lasting)
}

func deleteStack(ctx context.Context, c *call, in *model.DeleteStackInput) (*none, error) {
	if !c.stored() || c.stack.Status == stack.DeleteComplete {
		return nil, nil
	}
	op, _, err := c.operation(ctx)
	if err != nil {
		return nil, err
	}
	op.OnFailure = ""
	if parent := parentOf(ctx); parent != nil && parent.Undoing() { // this deletion rolls the creation back
		op.OnFailure, op.RetainExceptOnCreate = stack.OnFailureDelete, parent.Operation.RetainExceptOnCreate
	}
	op.Skip, op.Force = in.RetainResources, opt.Value(in.DeletionMode) == model.DeletionModeFORCEDELETESTACK
	return nil, c.stacks.Delete(ctx, c.stack, op)
}

// rollBack starts a rollback from one of the given statuses, and returns the id of the operation.
func (c *call) rollBack(ctx context.Context, from ...string) (string, error) {
	if c.stack.Parent != "" && c.stack.Operation.Held {
		return "", template.Invalid("%s cannot be invoked on child stacks. Use the root stack.", c.Action)
	}
	op, _, err := c.operation(ctx)
	if err != nil {
		return "", err
	}
	op.Skip = c.Input().Values("ResourcesToSkip.member.*")
	return op.ID, c.stacks.RollBack(ctx, c.stack, op, from...)
}

func cancelUpdateStack(ctx context.Context, c *call, _ *model.CancelUpdateStackInput) (*none, error) {
	if c.stacks.Suspended(c.stack) && !c.Who.Root { // an intruder may have written the previous template too
		return nil, template.Invalid("Stack [%s] is suspended. Only the root user can cancel its update.", c.stack.Name)
	}
	if c.stack.Stable == "" { // no version was ever deployed, so the rollback would delete everything
		return nil, template.Invalid("CancelUpdateStack cannot be called from current stack status")
	}
	_, err := c.rollBack(ctx, stack.UpdateInProgress)
	return nil, err
}

func continueUpdateRollback(
	ctx context.Context, c *call, _ *model.ContinueUpdateRollbackInput,
) (*model.ContinueUpdateRollbackOutput, error) {
	_, err := c.rollBack(ctx, stack.UpdateRollbackFailed)
	return &model.ContinueUpdateRollbackOutput{}, err
}

func rollbackStack(ctx context.Context, c *call, _ *model.RollbackStackInput) (*model.RollbackStackOutput, error) {
	id, err := c.rollBack(ctx, stack.CreateFailed, stack.UpdateFailed)
	return &model.RollbackStackOutput{StackId: &c.stack.ARN, OperationId: &id}, err
}

func updateTerminationProtection(
	ctx context.Context, c *call, in *model.UpdateTerminationProtectionInput,
) (*model.UpdateTerminationProtectionOutput, error) {
	err := c.stacks.SetProtection(ctx, c.stack, *in.EnableTerminationProtection)
	return &model.UpdateTerminationProtectionOutput{StackId: &c.stack.ARN}, err
}

func setStackPolicy(ctx context.Context, c *call, _ *model.SetStackPolicyInput) (*none, error) {
	text, err := c.stackPolicy(ctx, "StackPolicy")
	if text == "" || err != nil {
		return nil, cmp.Or(err, template.Invalid("You must specify StackPolicyBody or StackPolicyURL."))
	}
	return nil, c.stacks.SetPolicy(ctx, c.stack, text)
}

func getStackPolicy(_ context.Context, c *call, _ *model.GetStackPolicyInput) (*model.GetStackPolicyOutput, error) {
	return &model.GetStackPolicyOutput{StackPolicyBody: opt.NonZero(c.stack.Policy)}, nil
}

func signalResource(ctx context.Context, c *call, in *model.SignalResourceInput) (*none, error) {
	if !c.stack.Busy() {
		return nil, template.Invalid("Stack %s is in %s state and cannot be signaled", c.stack.ARN, c.stack.Status)
	}
	signal := stack.Signal{UniqueID: *in.UniqueId, Success: *in.Status == "SUCCESS"}
	return nil, c.stacks.Signal(ctx, c.stack, *in.LogicalResourceId, signal,
		func(r *stack.Resource) (*stack.Physical, error) {
			switch {
			case r == nil:
				return nil, c.noResource(*in.LogicalResourceId)
			case r.Current == nil || r.Status != stack.CreateInProgress && r.Status != stack.UpdateInProgress:
				return nil, template.Invalid("Resource %s is in %s state and cannot be signaled", r.LogicalID, r.Status)
			}
			return r.Current, nil
		})
}
