package cloudwatch

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/dashboard"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

// findDashboards loads the named dashboards, and requires permission on each for the request's action and any further
// actions.
func findDashboards(r *request, names []string, keys tags.Conditions, further ...string) (call, error) {
	c := call{request: r}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		d, err := dashboard.Load(r.Tx, name)
		require(r, dashboard.ARN(r.Who.AccountID, name), opt.Value(d).Tags, keys, further)
		if err != nil {
			return c, err
		} else if d != nil {
			c.dashboards = append(c.dashboards, d)
		}
	}
	return c, nil
}

func findPutDashboard(_ context.Context, r *request, in *model.PutDashboardInput) (call, error) {
	return findDashboards(r, []string{*in.DashboardName}, tags.OfRequest(decodeTags(in.Tags)), toTag(in.Tags)...)
}

func putDashboard(_ context.Context, c call, in *model.PutDashboardInput) (*model.PutDashboardOutput, error) {
	return &model.PutDashboardOutput{DashboardValidationMessages: []model.DashboardValidationMessage{}},
		dashboard.Put(c.Tx, *in.DashboardName, *in.DashboardBody, decodeTags(in.Tags))
}

func findDashboard(_ context.Context, r *request, in *model.GetDashboardInput) (call, error) {
	return findDashboards(r, []string{*in.DashboardName}, nil)
}

func getDashboard(_ context.Context, c call, in *model.GetDashboardInput) (*model.GetDashboardOutput, error) {
	if len(c.dashboards) == 0 {
		return nil, errs.New(errs.NotFound, alarm.NotFound, "Dashboard %s does not exist", *in.DashboardName)
	}
	d := c.dashboards[0]
	return &model.GetDashboardOutput{
		DashboardName: &d.Name, DashboardArn: new(dashboard.ARN(c.Tx.Account, d.Name)), DashboardBody: &d.Body,
	}, nil
}

func findDeletedDashboards(_ context.Context, r *request, in *model.DeleteDashboardsInput) (call, error) {
	return findDashboards(r, in.DashboardNames, nil)
}

func deleteDashboards(
	_ context.Context, c call, _ *model.DeleteDashboardsInput,
) (out model.DeleteDashboardsOutput, _ error) {
	for _, d := range c.dashboards {
		if err := d.Delete(c.Tx); err != nil {
			return out, err
		}
	}
	return out, nil
}

func listDashboards(_ context.Context, r *request, in *model.ListDashboardsInput) (*model.ListDashboardsOutput, error) {
	p, err := awshttp.NewPager[model.DashboardEntry]("", opt.Value(in.NextToken), 100,
		invalid(metric.InvalidValue, "The next token is not valid."))
	if err != nil {
		return nil, err
	}
	selected := table.Range{Prefix: opt.Value(in.DashboardNamePrefix), After: p.After}
	err = dashboard.Each(r.Tx, selected, func(d *dashboard.Dashboard) bool {
		return p.Add(model.DashboardEntry{
			DashboardName: new(d.Name), DashboardArn: new(dashboard.ARN(r.Tx.Account, d.Name)),
			LastModified: awsjson.Seconds(d.Modified), Size: new(int64(len(d.Body))),
		}, d.Name)
	})
	return &model.ListDashboardsOutput{
		DashboardEntries: append([]model.DashboardEntry{}, p.Items...), NextToken: p.Next,
	}, err
}
