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
	return model.FlowLog{
		FlowLogId: &l.ID, ResourceId: &l.Resource, CreationTime: &l.Created, FlowLogStatus: new("ACTIVE"),
		DeliverLogsStatus: &status, DeliverLogsErrorMessage: optional(l.Failure), TrafficType: &c.Traffic,
		LogDestinationType: new("s3"), LogDestination: &c.Destination, LogFormat: &c.Format,
		MaxAggregationInterval: &c.Interval, Tags: allTags(t),
		DestinationOptions: &model.DestinationOptionsResponse{
			FileFormat: new("plain-text"), HiveCompatiblePartitions: &c.Hive, PerHourPartition: &c.Hourly,
		},
	}
}

var flowLogFilters = filter.Set[model.FlowLog]{
	Fields: filter.Fields[model.FlowLog](filterNames("DescribeFlowLogs"),
		map[string]string{"deliver-log-status": "DeliverLogsStatus"}),
	Tags: func(x *model.FlowLog) map[string]string { return tagMap(x.Tags) },
}

// createFlowLogs creates a flow log for each resource. As at AWS, a bucket that does not take the files is reported
// for each resource in a successful response.
func (s *Server) createFlowLogs(
	ctx context.Context, c *Call, in *model.CreateFlowLogsRequest,
) (*model.CreateFlowLogsResult, error) {
	kind := map[string]ids.Kind{
		"VPC": ids.VPC, "Subnet": ids.Subnet, "NetworkInterface": ids.NetworkInterface,
	}[*in.ResourceType]
	tagged, err := newTags(ctx, in.TagSpecifications, "vpc-flow-log")
	switch destination := cmp.Or(opt.Value(in.LogDestinationType), "cloud-watch-logs"); {
	case err != nil:
		return nil, err
	case kind == "":
		return nil, queryerr.Unsupported("The value %s of the parameter ResourceType is not supported.",
			errs.Clip(*in.ResourceType))
	case destination != "s3":
		return nil, queryerr.Unsupported("The value %s of the parameter LogDestinationType is not supported. Use s3.",
			errs.Clip(destination))
	case in.TrafficType == nil:
		return nil, queryerr.Missing("TrafficType")
	case in.LogDestination == nil:
		return nil, queryerr.Missing("LogDestination")
	}
	options := opt.Value(in.DestinationOptions)
	out := &model.CreateFlowLogsResult{ClientToken: in.ClientToken, Unsuccessful: []model.UnsuccessfulItem{}}
	out.FlowLogIds, err = s.cfg.FlowLogs.Create(ctx, c.Who, network.FlowLogSpec{
		Kind: kind, Resources: in.ResourceIds, Tags: tagged, Token: c.Token(),
		FlowLogSettings: network.FlowLogSettings{
			Traffic: *in.TrafficType, Destination: *in.LogDestination,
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

// deleteFlowLogs deletes all of some flow logs, or none. Their files stay.
func (s *Server) deleteFlowLogs(
	ctx context.Context, c *Call, in *model.DeleteFlowLogsRequest,
) (*model.DeleteFlowLogsResult, error) {
	err := s.network.DeleteFlowLogs(ctx, c.Account(), in.FlowLogIds)
	return &model.DeleteFlowLogsResult{Unsuccessful: []model.UnsuccessfulItem{}}, err
}

// describeFlowLogs lists flow logs. As at AWS, an unknown ID is no error.
func (s *Server) describeFlowLogs(
	ctx context.Context, c *Call, in *model.DescribeFlowLogsRequest,
) (*model.DescribeFlowLogsResult, error) {
	tagged, err := s.described(ctx, c, ids.FlowLog)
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
