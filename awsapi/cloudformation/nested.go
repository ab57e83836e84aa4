package cloudformation

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

type parentKey struct{}

// parentOf returns the parent stack if ctx belongs to an internal call on a nested stack, and nil otherwise. Clients
// cannot set it.
func parentOf(ctx context.Context) *stack.Stack {
	r, _ := ctx.Value(parentKey{}).(*stack.Request)
	return opt.Value(r).Stack
}

// secretParameters names the parameters of a nested stack whose values are secrets of its parent.
func secretParameters(ctx context.Context) (names []string) {
	r, nested := ctx.Value(parentKey{}).(*stack.Request)
	if !nested {
		return nil
	}
	parameters, _ := r.Properties["Parameters"].(template.Object)
	for name, value := range parameters {
		// Shown masks secrets, so a value that differs there is secret.
		if !template.Equal(value, template.Member(r.Shown(), "Parameters", name)) {
			names = append(names, name)
		}
	}
	return names
}

// Type implements stack.Cloud.
//
// A nested stack never rolls back or cleans up by itself. It waits for its parent, because a sibling may still fail, or
// may still use a resource that the nested stack has replaced.
func (s *service) Type(name string) *stack.Type {
	if name != stack.StackType {
		return s.Provider.Type(name)
	}
	return &stack.Type{
		Check: checkNested, HasAttribute: func(name string) bool { return strings.HasPrefix(name, "Outputs.") },
		Create: s.createNested, Find: s.findNested, Apply: s.applyNested, Cleanup: s.cleanNested,
		Delete: s.deleteNested, Resumable: s.nestedResumable,
		Volatile: []string{"*"}, Tagged: true, AlwaysUpdate: true,
	}
}

func checkNested(_ *template.Template, _ string, spec *stack.Spec) (problems []template.Problem) {
	for _, name := range template.Names(spec.Properties) {
		if !slices.Contains([]string{"TemplateURL", "Parameters", "Tags", "NotificationARNs", "TimeoutInMinutes"},
			name) {
			problems = append(problems,
				template.Problem{Path: []string{"Properties", name}, Message: "the property is not supported"})
		}
	}
	return problems
}

func nestedName(r *stack.Request) string {
	return fmt.Sprintf("%.114s-%.13s", r.Stack.Name+"-"+r.LogicalID, r.Token)
}

// nestedInput returns the parameters that CreateStack and UpdateStack share.
func nestedInput(r *stack.Request) map[string]string {
	in := map[string]string{
		"TemplateURL": template.Text(r.Properties["TemplateURL"]), "DisableRollback": "true",
		"RetainExceptOnCreate": strconv.FormatBool(r.Stack.Operation.RetainExceptOnCreate),
	}
	set := func(list string, n int, member string, value any) {
		in[fmt.Sprintf("%s.member.%d%s", list, n+1, member)] = template.Text(value)
	}
	for n, capability := range r.Stack.Capabilities {
		set("Capabilities", n, "", capability)
	}
	parameters, _ := r.Properties["Parameters"].(template.Object)
	for n, name := range template.Names(parameters) {
		set("Parameters", n, ".ParameterKey", name)
		set("Parameters", n, ".ParameterValue",
			strings.Join(opt.Map(template.List(parameters[name]), template.Text), ","))
	}
	topics := r.Stack.Topics
	if given := r.Properties["NotificationARNs"]; given != nil {
		topics = opt.Map(template.List(given), template.Text)
	}
	for n, topic := range topics {
		set("NotificationARNs", n, "", topic)
	}
	all := map[string]string{}
	maps.Copy(all, r.Tags)
	for _, tag := range template.List(r.Properties["Tags"]) {
		all[template.Text(template.Member(tag, "Key"))] = template.Text(template.Member(tag, "Value"))
	}
	for n, key := range template.Names(all) {
		set("Tags", n, ".Key", key)
		set("Tags", n, ".Value", all[key])
	}
	// An empty value clears the list, whereas omitting it would keep the old one.
	if len(all) == 0 {
		in["Tags"] = ""
	}
	if len(topics) == 0 {
		in["NotificationARNs"] = ""
	}
	return in
}

// invokeNested begins an operation on a nested stack. The parent's step id serves as the client request token, so a
// repeated step recognizes the operation that it started.
func (s *service) invokeNested(ctx context.Context, r *stack.Request, action string, in map[string]string) error {
	in["StackName"], in["ClientRequestToken"] = cmp.Or(r.ID, nestedName(r)), r.StepID
	_, err := s.Invoke(context.WithValue(ctx, parentKey{}, r), r, "cloudformation", action, in)
	return err
}

func (s *service) createNested(ctx context.Context, r *stack.Request) error {
	in := nestedInput(r)
	if minutes := r.Properties["TimeoutInMinutes"]; minutes != nil {
		in["TimeoutInMinutes"] = template.Text(minutes)
	}
	if err := s.invokeNested(ctx, r, "CreateStack", in); err != nil {
		return err
	}
	return s.findNested(ctx, r)
}

func (s *service) findNested(ctx context.Context, r *stack.Request) error {
	child, err := s.stacks.Find(ctx, r.Stack.Account, nestedName(r))
	if child != nil && child.Parent == r.Stack.ARN {
		r.ID = child.ARN
	}
	return err
}

// child returns the nested stack. If its record no longer exists, it is reported as DELETE_COMPLETE.
func (s *service) child(ctx context.Context, r *stack.Request) (*stack.Stack, error) {
	child, err := s.stacks.Find(ctx, r.Stack.Account, r.ID)
	return cmp.Or(child, &stack.Stack{ARN: r.ID, Status: stack.DeleteComplete}), err
}

// nestedResumable reports whether a failed nested stack can be resumed instead of recreated. Resuming keeps the
// resources created before the failure, which may hold data by now.
func (s *service) nestedResumable(ctx context.Context, r *stack.Request) (bool, error) {
	child, err := s.child(ctx, r)
	running := child.Status == stack.CreateInProgress || child.Status == stack.UpdateInProgress
	return running || child.CheckUpdatable() == nil, err
}

func nestedFailure(child *stack.Stack, verb string) error {
	return template.Invalid("Embedded stack %s was not successfully %s: %s", child.ARN, verb,
		cmp.Or(child.Reason, child.Status))
}

// applyNested starts the nested stack's update or rollback if necessary, and returns stack.ErrPending while it is busy.
// On success, the stack's outputs become the resource's attributes.
func (s *service) applyNested(ctx context.Context, r *stack.Request) error {
	child, err := s.child(ctx, r)
	if err != nil {
		return err
	}
	// begun means that this step's operation has started. Previous is nil for a creation, which createNested started.
	begun := r.Previous == nil || child.Operation.Token == r.StepID
	reversible := []string{stack.UpdateInProgress, stack.UpdateCleanup, stack.UpdateFailed, stack.UpdateRollbackFailed}
	// A held child is waiting for its parent, so its update can still be rolled back.
	switch unsettled := child.Operation.Held && slices.Contains(reversible, child.Status); {
	case !begun && r.RollingBack && unsettled:
		return cmp.Or(s.stacks.RollBack(ctx, child, nestedRollback(r, child), reversible...), stack.ErrPending)
	case child.Busy():
		return stack.ErrPending
	case !begun && !r.RollingBack:
		return cmp.Or(s.invokeNested(ctx, r, "UpdateStack", nestedInput(r)), stack.ErrPending)
	case r.Previous == nil && child.Status != stack.CreateComplete:
		return nestedFailure(child, "created")
	case begun && !strings.Contains(child.Status, "COMPLETE"):
		return nestedFailure(child, "updated")
	case child.Status == stack.DeleteComplete: // a rollback has nothing to undo
		return nil
	}
	outputs, err := s.stacks.Outputs(ctx, child)
	r.Attributes, r.Confidential = template.Object{}, nil
	for _, o := range outputs {
		r.Attributes["Outputs."+o.Key] = o.Value
		if o.Secret {
			r.Confidential = append(r.Confidential, "Outputs."+o.Key)
		}
	}
	return err
}

func nestedRollback(r *stack.Request, child *stack.Stack) stack.Operation {
	op := stack.Operation{
		ID: uuid.NewString(), Action: "RollbackStack", Token: r.StepID, Author: r.Stack.Operation.Author,
		Role: r.Stack.Role,
	}
	for _, name := range r.Stack.Operation.Skip {
		// ResourcesToSkip names a nested stack's resources as StackName.LogicalID.
		if strings.Contains(name, ".") {
			op.Skip = append(op.Skip, strings.TrimPrefix(name, child.Name+"."))
		}
	}
	return op
}

// cleanNested lets a nested stack that is waiting for its parent begin its cleanup, and waits for it to finish.
func (s *service) cleanNested(ctx context.Context, r *stack.Request) error {
	child, err := s.child(ctx, r)
	switch {
	case err != nil:
		return err
	case child.Operation.Held && child.Status != stack.DeleteComplete:
		return cmp.Or(s.stacks.Release(ctx, child), stack.ErrPending)
	case child.Busy():
		return stack.ErrPending
	}
	return nil
}

func (s *service) deleteNested(ctx context.Context, r *stack.Request) error {
	child, err := s.child(ctx, r)
	switch {
	case err != nil || child.Status == stack.DeleteComplete:
		return err
	case child.Busy() && child.Status != stack.CreateInProgress && !s.stacks.Suspended(child):
		return stack.ErrPending
	// This step already requested the deletion, and the child has stopped without completing it.
	case r.Memo["deleting"] == r.StepID:
		return nestedFailure(child, "deleted")
	}
	if err := s.invokeNested(ctx, r, "DeleteStack", map[string]string{}); err != nil {
		return err
	}
	r.Memo["deleting"] = r.StepID
	return stack.ErrPending
}
