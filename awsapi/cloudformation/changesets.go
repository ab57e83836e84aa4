package cloudformation

import (
	"context"

	"github.com/aureole-cloud/aureole/awsapi/cloudformation/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

func findChangeSetTarget(ctx context.Context, c *call, in *model.CreateChangeSetInput) (*call, error) {
	if err := c.requireOn(ctx, *in.StackName); err != nil {
		return nil, err
	}
	isNew := !c.stored() || c.stack.Status == stack.ReviewInProgress
	switch kind := opt.Or(in.ChangeSetType, "UPDATE"); {
	case (kind == "IMPORT") != (len(in.ResourcesToImport) > 0):
		return nil, template.Invalid("ResourcesToImport and the ChangeSetType IMPORT must be specified together.")
	case kind != "CREATE" && opt.Value(in.OnStackFailure) == stack.OnFailureDelete:
		return nil, template.Invalid("OnStackFailure DELETE is only valid for the ChangeSetType CREATE.")
	case isNew && kind == "UPDATE":
		return nil, template.Invalid("Stack [%s] does not exist", c.stack.Name)
	case isNew:
		return c, checkName("stackName", c.stack.Name)
	case kind == "CREATE":
		return nil, template.Invalid("Stack [%s] already exists and cannot be created again with the changeSet [%s].",
			*in.StackName, *in.ChangeSetName)
	// Stable is the last successfully deployed version; it differs while an update is unfinished or has failed.
	case kind == "IMPORT" && c.stack.Stable != c.stack.Version:
		return nil, template.Invalid("Stack:%s is in %s state and can not import.", c.stack.ARN, c.stack.Status)
	}
	return c, c.stack.CheckUpdatable()
}

func createChangeSet(
	ctx context.Context, c *call, in *model.CreateChangeSetInput,
) (*model.CreateChangeSetOutput, error) {
	// A retry with the same client token returns the existing change set.
	if cs, err := c.stacks.ChangeSet(ctx, c.Account(), c.stack, *in.ChangeSetName); err != nil {
		return nil, err
	} else if cs != nil && in.ClientToken != nil && cs.Token == *in.ClientToken {
		return &model.CreateChangeSetOutput{Id: &cs.ARN, StackId: &cs.Stack}, nil
	}
	op, who, err := c.operation(ctx)
	if err != nil {
		return nil, err
	}
	v, err := c.compile(ctx, who, deployment{in.Parameters, in.Tags, in.NotificationARNs, in.RollbackConfiguration})
	if err != nil {
		return nil, err
	}
	cs := &stack.ChangeSet{
		Name: *in.ChangeSetName, Kind: opt.Or(in.ChangeSetType, "UPDATE"), Description: opt.Value(in.Description),
		Token: opt.Value(in.ClientToken), Role: op.Role, OnFailure: op.OnFailure,
		IncludeNested: opt.Value(in.IncludeNestedStacks), ImportExisting: opt.Value(in.ImportExistingResources),
	}
	imports := opt.Map(in.ResourcesToImport, func(r model.ResourceToImport) stack.Import {
		return stack.Import{LogicalID: *r.LogicalResourceId, Type: *r.ResourceType, Identifier: r.ResourceIdentifier}
	})
	err = c.stacks.CreateChangeSet(ctx, who, c.stack, v, cs, imports)
	return &model.CreateChangeSetOutput{Id: &cs.ARN, StackId: &cs.Stack}, err
}

func executeChangeSet(
	ctx context.Context, c *call, _ *model.ExecuteChangeSetInput,
) (*model.ExecuteChangeSetOutput, error) {
	op, _, err := c.operation(ctx)
	if err != nil {
		return nil, err
	}
	return &model.ExecuteChangeSetOutput{}, c.stacks.Execute(ctx, c.stack, c.changeSet, op)
}

func deleteChangeSet(
	ctx context.Context, c *call, _ *model.DeleteChangeSetInput,
) (*model.DeleteChangeSetOutput, error) {
	if c.changeSet == nil { // the CDK deletes change sets without checking that they exist
		return &model.DeleteChangeSetOutput{}, nil
	}
	return &model.DeleteChangeSetOutput{}, c.stacks.DeleteChangeSet(ctx, c.stack, c.changeSet)
}

func changeSetStatus(cs *stack.ChangeSet) *string {
	if cs.Failure != "" {
		return new("FAILED")
	}
	return new(stack.CreateComplete)
}

func listChangeSets(ctx context.Context, c *call, _ *model.ListChangeSetsInput) (*model.ListChangeSetsOutput, error) {
	st, out := c.stack, &model.ListChangeSetsOutput{Summaries: []model.ChangeSetSummary{}}
	for _, name := range template.Names(st.ChangeSets) {
		cs, err := c.stacks.ChangeSet(ctx, st.Account, st, name)
		if err != nil {
			return nil, err
		} else if cs != nil {
			out.Summaries = append(out.Summaries, model.ChangeSetSummary{
				StackId: &st.ARN, StackName: &st.Name, ChangeSetId: new(cs.ARN), ChangeSetName: &name,
				ExecutionStatus: new(cs.ExecutionStatus(st)), Status: changeSetStatus(cs),
				StatusReason: opt.NonZero(cs.Failure), CreationTime: new(cs.Created),
				Description:         opt.NonZero(cs.Description),
				IncludeNestedStacks: new(cs.IncludeNested), ImportExistingResources: opt.NonZero(cs.ImportExisting),
			})
		}
	}
	return out, nil
}

func describeChangeSet(
	ctx context.Context, c *call, in *model.DescribeChangeSetInput,
) (*model.DescribeChangeSetOutput, error) {
	st, cs := c.stack, c.changeSet
	v, err := c.stacks.Version(ctx, st, cs.ID)
	if err != nil {
		return nil, err
	}
	out := &model.DescribeChangeSetOutput{
		ChangeSetName: &cs.Name, ChangeSetId: &cs.ARN, StackId: &st.ARN, StackName: &st.Name,
		Description: opt.NonZero(cs.Description), Parameters: parametersOf(v), CreationTime: &cs.Created,
		ExecutionStatus: new(cs.ExecutionStatus(st)), Status: changeSetStatus(cs),
		StatusReason:     opt.NonZero(cs.Failure),
		NotificationARNs: append([]string{}, v.Topics...), RollbackConfiguration: rollbackOf(&v.Settings),
		Capabilities: append([]string{}, v.Capabilities...), Changes: opt.Map(cs.Changes, changeOf),
		IncludeNestedStacks: &cs.IncludeNested, OnStackFailure: opt.NonZero(cs.OnFailure),
		ImportExistingResources: opt.NonZero(cs.ImportExisting),
	}
	if opt.Value(in.IncludePropertyValues) {
		out.Changes = opt.Map(cs.Precise, changeOf)
	}
	if len(v.Tags) > 0 {
		out.Tags = tagsOf(v.Tags)
	}
	return out, nil
}

func changeOf(c *stack.Change) model.Change {
	scope := map[string]bool{}
	for _, d := range c.Details {
		scope[d.Attribute] = true
	}
	return model.Change{Type: new("Resource"), ResourceChange: &model.ResourceChange{
		Action: &c.Action, PolicyAction: opt.NonZero(c.PolicyAction), LogicalResourceId: &c.LogicalID,
		PhysicalResourceId: opt.NonZero(c.PhysicalID), ResourceType: &c.Type, Replacement: opt.NonZero(c.Replacement),
		Scope: append([]string{}, template.Names(scope)...), Details: opt.Map(c.Details, detailOf),
		BeforeContext: opt.NonZero(c.Before), AfterContext: opt.NonZero(c.After),
	}}
}

func detailOf(d stack.Detail) model.ResourceChangeDetail {
	target := &model.ResourceTargetDefinition{
		Attribute: &d.Attribute, Name: opt.NonZero(d.Name), RequiresRecreation: &d.Recreation, BeforeValue: d.Before,
		AfterValue: d.After,
	}
	if d.Before != nil || d.After != nil {
		target.Path, target.AttributeChangeType = new("/Properties/"+d.Name), new("Modify")
		if d.Before == nil {
			target.AttributeChangeType = new("Add")
		} else if d.After == nil {
			target.AttributeChangeType = new("Remove")
		}
	}
	evaluation := "Static"
	if d.Dynamic {
		evaluation = "Dynamic"
	}
	return model.ResourceChangeDetail{
		Target: target, Evaluation: &evaluation, ChangeSource: &d.Source, CausingEntity: opt.NonZero(d.Cause),
	}
}
