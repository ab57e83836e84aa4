package cloudformation

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/cloudformation/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// maxPageBytes ends a DescribeStacks page once its parameters and outputs exceed this size.
const maxPageBytes = 1 << 20

func tagsOf(all map[string]string) []model.Tag {
	return opt.Map(tags.FromMap(all), func(t tags.Tag) model.Tag { return model.Tag{Key: &t.Key, Value: &t.Value} })
}

func parametersOf(v *stack.Version) (list []model.Parameter) {
	for _, name := range template.Names(v.Parameters) {
		a := v.Parameters[name]
		if a.NoEcho {
			a = stack.Argument{Value: string(template.Hidden)}
		}
		list = append(list,
			model.Parameter{ParameterKey: &name, ParameterValue: &a.Value, ResolvedValue: opt.NonZero(a.Resolved)})
	}
	return list
}

func rollbackOf(s *stack.Settings) *model.RollbackConfiguration {
	out := &model.RollbackConfiguration{MonitoringTimeInMinutes: opt.NonZero(int(s.Monitoring.Minutes()))}
	for _, alarm := range template.Names(s.Triggers) {
		out.RollbackTriggers = append(out.RollbackTriggers,
			model.RollbackTrigger{Arn: &alarm, Type: new(s.Triggers[alarm])})
	}
	return out
}

func (c *call) describe(ctx context.Context, st *stack.Stack) (model.Stack, error) {
	// The empty ID selects the stack's current version.
	v, err := c.stacks.Version(ctx, st, "")
	if err != nil {
		return model.Stack{}, err
	}
	op, reason := &st.Operation, st.Reason
	if c.stacks.Suspended(st) {
		reason = "Suspended after a compromise of the account. Delete the stack, or have the root user run " +
			"aureole admin recovery release."
	}
	out := model.Stack{
		StackId: &st.ARN, StackName: &st.Name, ChangeSetId: opt.NonZero(op.ChangeSet), Parameters: parametersOf(v),
		Description: opt.NonZero(st.Description), CreationTime: &st.Created, DeletionTime: opt.NonZero(st.Deleted),
		LastUpdatedTime: opt.NonZero(st.Updated), RollbackConfiguration: rollbackOf(&st.Settings),
		StackStatus: &st.Status, StackStatusReason: opt.NonZero(reason), Capabilities: st.Capabilities,
		DisableRollback:  new(op.OnFailure == stack.OnFailureDoNothing),
		NotificationARNs: append([]string{}, st.Topics...),
		TimeoutInMinutes: opt.NonZero(int(op.Timeout.Minutes())), RoleARN: opt.NonZero(st.Role), Tags: tagsOf(st.Tags),
		ParentId: opt.NonZero(st.Parent), RootId: opt.NonZero(st.Root), DriftInformation: stackDrift(st),
		RetainExceptOnCreate: opt.NonZero(op.RetainExceptOnCreate),
	}
	if strings.Contains(st.Status, "ROLLBACK") {
		out.ChangeSetId = nil
	}
	if st.Status != stack.DeleteComplete {
		out.EnableTerminationProtection = &st.Protected
	}
	outputs, err := c.stacks.Outputs(ctx, st)
	for _, o := range outputs {
		out.Outputs = append(out.Outputs, model.Output{
			OutputKey: &o.Key, OutputValue: &o.Value, Description: opt.NonZero(o.Description),
			ExportName: opt.NonZero(o.Export),
		})
	}
	return out, err
}

func describeStacks(ctx context.Context, c *call, in *model.DescribeStacksInput) (*model.DescribeStacksOutput, error) {
	page, err := newPager[*stack.Stack](in.NextToken, pageSize)
	if err != nil {
		return nil, err
	}
	// Authorization has loaded c.stack if the request names a stack.
	if c.stack != nil {
		page.Items = append(page.Items, c.stack)
	} else {
		err = c.stacks.Stacks(ctx, c.Account(), page.After, func(st *stack.Stack, position string) bool {
			// Returning true skips a deleted stack and continues the listing.
			return st.Status == stack.DeleteComplete || page.Add(st, position)
		})
	}
	out, size := &model.DescribeStacksOutput{Stacks: []model.Stack{}, NextToken: page.Next}, 0
	for _, st := range page.Items {
		described, err := c.describe(ctx, st)
		if err != nil {
			return nil, err
		}
		out.Stacks = append(out.Stacks, described)
		if size += template.Size(described.Parameters) + template.Size(described.Outputs); size > maxPageBytes &&
			c.stack == nil {
			out.NextToken = page.Token(st.ID)
			break
		}
	}
	return out, err
}

func listStacks(ctx context.Context, c *call, in *model.ListStacksInput) (*model.ListStacksOutput, error) {
	page, err := newPager[model.StackSummary](in.NextToken, pageSize)
	if err != nil {
		return nil, err
	}
	err = c.stacks.Stacks(ctx, c.Account(), page.After, func(st *stack.Stack, position string) bool {
		return !selects(in.StackStatusFilter, st.Status) || page.Add(model.StackSummary{
			StackId: &st.ARN, StackName: &st.Name, TemplateDescription: opt.NonZero(st.Description),
			CreationTime: &st.Created, LastUpdatedTime: opt.NonZero(st.Updated), DeletionTime: opt.NonZero(st.Deleted),
			StackStatus: &st.Status, StackStatusReason: opt.NonZero(st.Reason), ParentId: opt.NonZero(st.Parent),
			RootId: opt.NonZero(st.Root), DriftInformation: (*model.StackDriftInformationSummary)(stackDrift(st)),
		}, position)
	})
	return &model.ListStacksOutput{StackSummaries: page.Items, NextToken: page.Next}, err
}

// selects reports whether a filter is empty or contains value.
func selects(filter []string, value string) bool {
	return len(filter) == 0 || slices.Contains(filter, value)
}

func describeStackEvents(
	ctx context.Context, c *call, in *model.DescribeStackEventsInput,
) (*model.DescribeStackEventsOutput, error) {
	page, err := newPager[model.StackEvent](in.NextToken, pageSize)
	if err != nil {
		return nil, err
	}
	err = c.stacks.Events(ctx, c.stack, page.After, func(e *stack.Event, position string) bool {
		return page.Add(model.StackEvent{
			StackId: &c.stack.ARN, StackName: &c.stack.Name, EventId: &e.ID, OperationId: opt.NonZero(e.Operation),
			LogicalResourceId: &e.LogicalID, PhysicalResourceId: &e.PhysicalID, ResourceType: &e.Type,
			Timestamp:      &e.Time,
			ResourceStatus: &e.Status, ResourceStatusReason: opt.NonZero(e.Reason),
			ResourceProperties: opt.NonZero(e.Properties), ClientRequestToken: opt.NonZero(e.Token),
		}, position)
	})
	return &model.DescribeStackEventsOutput{StackEvents: page.Items, NextToken: page.Next}, err
}

// describeEvents lists a stack's events. For a change set it returns none, because CreateChangeSet reports validation
// errors directly.
func describeEvents(ctx context.Context, c *call, in *model.DescribeEventsInput) (*model.DescribeEventsOutput, error) {
	page, err := newPager[model.OperationEvent](in.NextToken, pageSize)
	if err != nil || c.changeSet != nil {
		return &model.DescribeEventsOutput{OperationEvents: []model.OperationEvent{}}, err
	}
	err = c.stacks.Events(ctx, c.stack, page.After, func(e *stack.Event, position string) bool {
		kind, failed := "PROGRESS_EVENT", strings.HasSuffix(e.Status, "_FAILED")
		if e.PhysicalID == c.stack.ARN {
			kind = "STACK_EVENT"
		} else if failed {
			kind = "PROVISIONING_ERROR"
		}
		// Skip events that fail the OperationId or FailedEvents filter.
		if opt.Or(in.OperationId, e.Operation) != e.Operation || opt.Value(opt.Value(in.Filters).FailedEvents) &&
			!failed {
			return true
		}
		return page.Add(model.OperationEvent{
			StackId: &c.stack.ARN, EventId: &e.ID, EventType: &kind, OperationId: opt.NonZero(e.Operation),
			LogicalResourceId: &e.LogicalID, PhysicalResourceId: &e.PhysicalID, ResourceType: &e.Type,
			Timestamp:      &e.Time,
			ResourceStatus: &e.Status, ResourceStatusReason: opt.NonZero(e.Reason),
			ResourceProperties: opt.NonZero(e.Properties), ClientRequestToken: opt.NonZero(e.Token),
		}, position)
	})
	return &model.DescribeEventsOutput{OperationEvents: page.Items, NextToken: page.Next}, err
}

func listHookResults(_ context.Context, _ *call, in *model.ListHookResultsInput) (*model.ListHookResultsOutput, error) {
	return &model.ListHookResultsOutput{
		TargetType: in.TargetType, TargetId: in.TargetId, HookResults: []model.HookResultSummary{},
	}, nil
}

func listExports(ctx context.Context, c *call, in *model.ListExportsInput) (*model.ListExportsOutput, error) {
	page, err := newPager[model.Export](in.NextToken, pageSize)
	if err != nil {
		return nil, err
	}
	err = c.stacks.Exports(ctx, c.Account(), page.After, func(x *stack.Export, name string) bool {
		return page.Add(model.Export{ExportingStackId: &x.Stack, Name: &name, Value: &x.Value}, name)
	})
	return &model.ListExportsOutput{Exports: page.Items, NextToken: page.Next}, err
}

func listImports(ctx context.Context, c *call, in *model.ListImportsInput) (*model.ListImportsOutput, error) {
	importers, err := c.stacks.Importers(ctx, c.Account(), *in.ExportName)
	if len(importers) == 0 {
		return nil, cmp.Or(err, template.Invalid("Export '%.255s' is not imported by any stack.", *in.ExportName))
	}
	return &model.ListImportsOutput{Imports: importers}, nil
}

func describeAccountLimits(
	_ context.Context, c *call, _ *model.DescribeAccountLimitsInput,
) (*model.DescribeAccountLimitsOutput, error) {
	most := min(c.stacks.Tables.Quotas.Limit(c.Account(), stack.MaxStacks), math.MaxInt32)
	return &model.DescribeAccountLimitsOutput{AccountLimits: []model.AccountLimit{
		{Name: new("StackLimit"), Value: new(int(most))},
		{Name: new("StackOutputsLimit"), Value: new(template.MaxOutputs)},
	}}, nil
}
