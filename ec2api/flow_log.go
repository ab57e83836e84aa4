package ec2api

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func encodeFlowLog(l *network.FlowLog, t tags.Set) model.FlowLog {
	status, c := "SUCCESS", &l.Settings
	if l.Failure != "" {
		status = "FAILED"
	}
	out := model.FlowLog{
		FlowLogId: &l.ID, ResourceId: &l.Resource, CreationTime: &l.Created, FlowLogStatus: new("ACTIVE"),
		DeliverLogsStatus: &status, DeliverLogsErrorMessage: optional(l.Failure), TrafficType: &c.Traffic,
		LogDestinationType: new("s3"), LogDestination: optional(c.Destination), LogFormat: &c.Format,
		MaxAggregationInterval: &c.Interval, Tags: encodeTagsNonNil(t),
		DestinationOptions: &model.DestinationOptionsResponse{
			FileFormat: new("plain-text"), HiveCompatiblePartitions: &c.Hive, PerHourPartition: &c.Hourly,
		},
	}
	// Group is the log group, and is empty for delivery to S3.
	if c.Group != "" {
		out.LogDestinationType, out.DestinationOptions = new(model.LogDestinationTypeCloudWatchLogs), nil
		out.LogGroupName, out.DeliverLogsPermissionArn = &c.Group, &c.Role
	}
	return out
}

// checkFlowDestination checks that a request has the parameters that its destination type requires, and that the caller
// has iam:PassRole for the delivery role.
func (s *Server) checkFlowDestination(ctx context.Context, c *Call, in *model.CreateFlowLogsRequest) error {
	invalid := func(message string) error { return errs.New(errs.Invalid, "InvalidParameter", "%s", message) }
	role, named := opt.Value(in.DeliverLogsPermissionArn), opt.Value(in.LogGroupName) != ""
	switch kind := cmp.Or(opt.Value(in.LogDestinationType), model.LogDestinationTypeCloudWatchLogs); {
	case kind == "s3" && in.LogDestination == nil:
		return queryerr.Missing("LogDestination")
	case kind == "s3" && (named || role != ""):
		return invalid("LogGroupName and DeliverLogsPermissionArn are not applicable for s3 delivery.")
	case kind == "s3":
		return nil
	case role == "":
		return invalid("DeliverLogsPermissionArn can't be empty if LogDestinationType is cloud-watch-logs.")
	case named == (opt.Value(in.LogDestination) != ""):
		return invalid("Please only provide LogGroupName or only provide LogDestination.")
	case in.DestinationOptions != nil:
		return invalid("DestinationOptions are applicable only for s3 delivery.")
	}
	return s.encodeDenial(c, s.cfg.Policy.PassRole(ctx, s.caller(c), role, flowlog.RoleService, nil))
}

var flowLogFilters = filter.Set[model.FlowLog]{
	Fields: filter.Fields[model.FlowLog](filterNames("DescribeFlowLogs"),
		map[string]string{"deliver-log-status": "DeliverLogsStatus"}),
	Tags: func(x *model.FlowLog) map[string]string { return tagMap(x.Tags) },
}

// createFlowLogs creates a flow log for each resource. As in AWS, a bucket that denies log delivery is reported as a
// per-resource failure in a successful response.
func (s *Server) createFlowLogs(
	ctx context.Context, c *Call, in *model.CreateFlowLogsRequest,
) (*model.CreateFlowLogsResult, error) {
	kind := map[string]ids.Kind{
		"VPC": ids.VPC, "Subnet": ids.Subnet, "NetworkInterface": ids.NetworkInterface,
	}[*in.ResourceType]
	tagged, err := newTags(ctx, in.TagSpecifications, "vpc-flow-log")
	switch {
	case err != nil:
		return nil, err
	case in.TrafficType == nil:
		return nil, queryerr.Missing("TrafficType")
	}
	if err := s.checkFlowDestination(ctx, c, in); err != nil {
		return nil, err
	}
	options := opt.Value(in.DestinationOptions)
	out := &model.CreateFlowLogsResult{ClientToken: in.ClientToken, Unsuccessful: []model.UnsuccessfulItem{}}
	out.FlowLogIds, err = s.cfg.FlowLogs.Create(ctx, c.Who, network.FlowLogSpec{
		Kind: kind, Resources: in.ResourceIds, Tags: tagged, Token: c.Token(),
		FlowLogSettings: network.FlowLogSettings{
			Traffic: *in.TrafficType, Destination: opt.Value(in.LogDestination),
			Group: opt.Value(in.LogGroupName), Role: opt.Value(in.DeliverLogsPermissionArn),
			Format:   cmp.Or(opt.Value(in.LogFormat), flowlog.DefaultFormat),
			Interval: *cmp.Or(in.MaxAggregationInterval, new(600)),
			Hive:     opt.Value(options.HiveCompatiblePartitions), Hourly: opt.Value(options.PerHourPartition),
		},
	}, opt.Value(in.DryRun))
	if errs.ReasonOf(err) != flowlog.BadDestination {
		return out, err
	}
	reason := &model.UnsuccessfulItemError{Code: new("400"), Message: &queryerr.From(err).Message}
	out.FlowLogIds = []string{}
	for _, id := range in.ResourceIds {
		out.Unsuccessful = append(out.Unsuccessful, model.UnsuccessfulItem{ResourceId: &id, Error: reason})
	}
	return out, nil
}

// deleteFlowLogs deletes the given flow logs atomically. Delivered log files are kept.
func (s *Server) deleteFlowLogs(
	ctx context.Context, c *Call, in *model.DeleteFlowLogsRequest,
) (*model.DeleteFlowLogsResult, error) {
	err := s.network.DeleteFlowLogs(ctx, c.Account(), in.FlowLogIds)
	return &model.DeleteFlowLogsResult{Unsuccessful: []model.UnsuccessfulItem{}}, err
}

// describeFlowLogs lists flow logs. As in AWS, an unknown ID is not an error.
func (s *Server) describeFlowLogs(
	ctx context.Context, c *Call, in *model.DescribeFlowLogsRequest,
) (*model.DescribeFlowLogsResult, error) {
	tagged, err := s.prepareDescribe(ctx, c, ids.FlowLog)
	if err != nil {
		return nil, err
	}
	l := listing[model.FlowLog]{filters: flowLogFilters, id: func(x *model.FlowLog) string { return *x.FlowLogId }}
	for _, x := range c.nets.FlowLogs() {
		if len(in.FlowLogIds) == 0 || slices.Contains(in.FlowLogIds, x.ID) {
			l.items = append(l.items, encodeFlowLog(x, tagged[x.ID]))
		}
	}
	page, next, err := l.page(c)
	return &model.DescribeFlowLogsResult{FlowLogs: neverNil(page), NextToken: next}, err
}
