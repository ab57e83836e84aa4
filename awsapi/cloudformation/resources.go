package cloudformation

import (
	"cmp"
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/cloudformation/model"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

const notChecked = "NOT_CHECKED"

func (c *call) noResource(logicalID string) error {
	return template.Invalid("Resource %s does not exist for stack %s", errs.Clip(logicalID), c.Input().Get("StackName"))
}

// resourceDrift returns a function that gives the last result for a resource of the stack.
func (c *call) resourceDrift(ctx context.Context) (func(*stack.Resource) *model.StackResourceDriftInformation, error) {
	found := map[string]*model.StackResourceDriftInformation{}
	err := c.stacks.Drifts(ctx, c.stack, "", func(d *stack.Drift, name string) bool {
		found[name] = &model.StackResourceDriftInformation{StackResourceDriftStatus: &d.Status,
			LastCheckTimestamp: &d.Time}
		return true
	})
	return func(r *stack.Resource) *model.StackResourceDriftInformation {
		return cmp.Or(found[r.LogicalID],
			&model.StackResourceDriftInformation{StackResourceDriftStatus: new(notChecked)})
	}, err
}

func describeStackResource(
	ctx context.Context, c *call, in *model.DescribeStackResourceInput,
) (*model.DescribeStackResourceOutput, error) {
	r, err := c.stacks.Resource(ctx, c.stack, *in.LogicalResourceId)
	if r == nil || err != nil {
		return nil, cmp.Or(err, c.noResource(*in.LogicalResourceId))
	}
	drift, err := c.resourceDrift(ctx)
	return &model.DescribeStackResourceOutput{StackResourceDetail: &model.StackResourceDetail{
		StackName: &c.stack.Name, StackId: &c.stack.ARN, LogicalResourceId: &r.LogicalID, ResourceType: &r.Type,
		PhysicalResourceId: opt.NonZero(r.PhysicalID), LastUpdatedTimestamp: &r.Updated, ResourceStatus: &r.Status,
		ResourceStatusReason: opt.NonZero(r.Reason), DriftInformation: drift(r),
		Metadata: new(cmp.Or(template.Text(opt.Value(r.Current).Spec.Metadata), "{}")),
	}}, err
}

func describeStackResources(
	ctx context.Context, c *call, in *model.DescribeStackResourcesInput,
) (*model.DescribeStackResourcesOutput, error) {
	all, err := c.stacks.Resources(ctx, c.stack)
	if err != nil {
		return nil, err
	}
	drift, err := c.resourceDrift(ctx)
	out := &model.DescribeStackResourcesOutput{StackResources: []model.StackResource{}}
	for _, name := range template.Names(all) {
		r := all[name]
		if opt.Or(in.LogicalResourceId, name) == name {
			out.StackResources = append(out.StackResources, model.StackResource{
				StackName: &c.stack.Name, StackId: &c.stack.ARN, LogicalResourceId: &name, ResourceType: &r.Type,
				PhysicalResourceId: opt.NonZero(r.PhysicalID), Timestamp: &r.Updated, ResourceStatus: &r.Status,
				ResourceStatusReason: opt.NonZero(r.Reason), DriftInformation: drift(r),
			})
		}
	}
	return out, err
}

// listStackResources has a single page: 500 summaries are far less than the 1 MB at which AWS ends a page.
func listStackResources(
	ctx context.Context, c *call, _ *model.ListStackResourcesInput,
) (*model.ListStackResourcesOutput, error) {
	all, err := describeStackResources(ctx, c, &model.DescribeStackResourcesInput{})
	if err != nil {
		return nil, err
	}
	summaries := opt.Map(all.StackResources, func(r model.StackResource) model.StackResourceSummary {
		return model.StackResourceSummary{
			LogicalResourceId: r.LogicalResourceId, PhysicalResourceId: r.PhysicalResourceId,
			ResourceType:         r.ResourceType,
			LastUpdatedTimestamp: r.Timestamp, ResourceStatus: r.ResourceStatus,
			ResourceStatusReason: r.ResourceStatusReason,
			DriftInformation:     (*model.StackResourceDriftInformationSummary)(r.DriftInformation),
		}
	})
	return &model.ListStackResourcesOutput{StackResourceSummaries: summaries}, nil
}

func stackDrift(st *stack.Stack) *model.StackDriftInformation {
	status := "IN_SYNC"
	switch {
	case st.Drift.Time.IsZero():
		status = notChecked
	case st.Drift.Drifted > 0:
		status = "DRIFTED"
	case len(st.Drift.Failed) > 0:
		status = "UNKNOWN"
	}
	return &model.StackDriftInformation{StackDriftStatus: &status, LastCheckTimestamp: opt.NonZero(st.Drift.Time)}
}

// detect reads resources as the caller, who gets to see their properties, and not as the stack's role.
func (c *call) detect(ctx context.Context, only ...string) ([]*stack.Drift, error) {
	who, err := c.stacks.Actor(ctx, c.stack, "", c.Who.Author())
	if err != nil {
		return nil, err
	}
	return c.stacks.DetectDrift(ctx, who, c.stack, only)
}

// detectStackDrift responds when the detection is complete. Its id is the stack's id, which keeps the last result.
func detectStackDrift(
	ctx context.Context, c *call, in *model.DetectStackDriftInput,
) (*model.DetectStackDriftOutput, error) {
	_, err := c.detect(ctx, in.LogicalResourceIds...)
	return &model.DetectStackDriftOutput{StackDriftDetectionId: &c.stack.ID}, err
}

func detectStackResourceDrift(
	ctx context.Context, c *call, in *model.DetectStackResourceDriftInput,
) (*model.DetectStackResourceDriftOutput, error) {
	found, err := c.detect(ctx, *in.LogicalResourceId)
	if err != nil || len(found) == 0 {
		return nil, cmp.Or(err, template.Invalid("Drift detection is not supported for resource %s",
			*in.LogicalResourceId))
	}
	return &model.DetectStackResourceDriftOutput{StackResourceDrift: new(c.driftOf(found[0]))}, nil
}

func describeStackDriftDetectionStatus(
	ctx context.Context, c *call, in *model.DescribeStackDriftDetectionStatusInput,
) (*model.DescribeStackDriftDetectionStatusOutput, error) {
	st, err := c.stacks.Get(ctx, c.Account(), *in.StackDriftDetectionId)
	if st == nil || st.Drift.Time.IsZero() {
		return nil, cmp.Or(err, template.Invalid("Drift detection [%s] does not exist",
			errs.Clip(*in.StackDriftDetectionId)))
	}
	out := &model.DescribeStackDriftDetectionStatusOutput{
		StackId: &st.ARN, StackDriftDetectionId: &st.ID, StackDriftStatus: stackDrift(st).StackDriftStatus,
		DetectionStatus: new("DETECTION_COMPLETE"), DriftedStackResourceCount: &st.Drift.Drifted,
		Timestamp: &st.Drift.Time,
	}
	if len(st.Drift.Failed) > 0 {
		out.DetectionStatus = new("DETECTION_FAILED")
		out.DetectionStatusReason = new("Failed to detect drift on resources [" + strings.Join(st.Drift.Failed, ", ") +
			"]")
	}
	return out, nil
}

func describeStackResourceDrifts(
	ctx context.Context, c *call, in *model.DescribeStackResourceDriftsInput,
) (*model.DescribeStackResourceDriftsOutput, error) {
	page, err := newPager[model.StackResourceDrift](in.NextToken, opt.Or(in.MaxResults, pageSize))
	if err != nil {
		return nil, err
	}
	err = c.stacks.Drifts(ctx, c.stack, page.After, func(d *stack.Drift, name string) bool {
		return !selects(in.StackResourceDriftStatusFilters, d.Status) || page.Add(c.driftOf(d), name)
	})
	return &model.DescribeStackResourceDriftsOutput{StackResourceDrifts: page.Items, NextToken: page.Next}, err
}

func (c *call) driftOf(d *stack.Drift) model.StackResourceDrift {
	return model.StackResourceDrift{
		StackId: &c.stack.ARN, LogicalResourceId: &d.LogicalID, PhysicalResourceId: &d.PhysicalID,
		ResourceType:       &d.Type,
		ExpectedProperties: d.Expected, ActualProperties: d.Actual, StackResourceDriftStatus: &d.Status,
		Timestamp: &d.Time, DriftStatusReason: opt.NonZero(d.Reason),
		PropertyDifferences: opt.Map(d.Differences, func(x stack.Difference) model.PropertyDifference {
			return model.PropertyDifference{
				PropertyPath: &x.Path, ExpectedValue: &x.Expected, ActualValue: &x.Actual, DifferenceType: &x.Kind,
			}
		}),
	}
}
