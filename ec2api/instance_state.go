package ec2api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// startInstances starts stopped instances.
func (s *Server) startInstances(
	ctx context.Context, c *Call, in *model.StartInstancesRequest,
) (*model.StartInstancesResult, error) {
	if err := checkInstanceIDs(in.InstanceIds); err != nil {
		return nil, err
	}
	moves, err := s.cfg.Compute.Start(ctx, c.Who, in.InstanceIds)
	if err != nil {
		return nil, err
	}
	return &model.StartInstancesResult{StartingInstances: encodeStateChanges(moves)}, nil
}

// stopInstances stops instances. They keep their disks and private addresses.
func (s *Server) stopInstances(
	ctx context.Context, c *Call, in *model.StopInstancesRequest,
) (*model.StopInstancesResult, error) {
	if err := checkInstanceIDs(in.InstanceIds); err != nil {
		return nil, err
	}
	if opt.Value(in.Hibernate) {
		moves, err := s.cfg.Compute.Hibernate(ctx, c.Account(), in.InstanceIds)
		return &model.StopInstancesResult{StoppingInstances: encodeStateChanges(moves)}, err
	}
	if opt.Value(in.Force) && !opt.Value(in.SkipOsShutdown) {
		moves, err := s.cfg.Compute.ForceStop(ctx, c.Account(), in.InstanceIds)
		return &model.StopInstancesResult{StoppingInstances: encodeStateChanges(moves)}, err
	}
	moves, err := s.cfg.Compute.Stop(ctx, c.Account(), in.InstanceIds, opt.Value(in.SkipOsShutdown))
	if err != nil {
		return nil, err
	}
	return &model.StopInstancesResult{StoppingInstances: encodeStateChanges(moves)}, nil
}

// rebootInstances requests a reboot of the guests.
func (s *Server) rebootInstances(ctx context.Context, c *Call, in *model.RebootInstancesRequest) (*model.Done, error) {
	if err := checkInstanceIDs(in.InstanceIds); err != nil {
		return nil, err
	}
	return &model.Done{}, s.cfg.Compute.Reboot(ctx, c.Account(), in.InstanceIds)
}

// terminateInstances terminates instances.
func (s *Server) terminateInstances(
	ctx context.Context, c *Call, in *model.TerminateInstancesRequest,
) (*model.TerminateInstancesResult, error) {
	if err := checkInstanceIDs(in.InstanceIds); err != nil {
		return nil, err
	}
	terminate := s.cfg.Compute.Terminate
	if opt.Value(in.SkipOsShutdown) {
		terminate = s.cfg.Compute.TerminateForced
	}
	moves, err := terminate(ctx, c.Account(), in.InstanceIds)
	if err != nil {
		return nil, err
	}
	return &model.TerminateInstancesResult{TerminatingInstances: encodeStateChanges(moves)}, nil
}

// monitorInstances turns detailed monitoring on.
func (s *Server) monitorInstances(
	ctx context.Context, c *Call, in *model.MonitorInstancesRequest,
) (*model.MonitorInstancesResult, error) {
	list, err := s.monitor(ctx, c, in.InstanceIds, true)
	return &model.MonitorInstancesResult{InstanceMonitorings: list}, err
}

// monitor records whether detailed monitoring is on. The state that it returns is "pending" or "disabling", as in EC2.
func (s *Server) monitor(
	ctx context.Context, c *Call, instances []string, on bool,
) ([]model.InstanceMonitoring, error) {
	if err := checkInstanceIDs(instances); err != nil {
		return nil, err
	}
	if err := s.cfg.Compute.Monitor(ctx, c.Account(), instances, on); err != nil {
		return nil, err
	}
	state := "disabling"
	if on {
		state = "pending"
	}
	out := make([]model.InstanceMonitoring, len(instances))
	for n, id := range instances {
		out[n] = model.InstanceMonitoring{InstanceId: new(id), Monitoring: &model.Monitoring{State: new(state)}}
	}
	return out, nil
}

// unmonitorInstances turns detailed monitoring off.
func (s *Server) unmonitorInstances(
	ctx context.Context, c *Call, in *model.UnmonitorInstancesRequest,
) (*model.UnmonitorInstancesResult, error) {
	list, err := s.monitor(ctx, c, in.InstanceIds, false)
	return &model.UnmonitorInstancesResult{InstanceMonitorings: list}, err
}

// statusView pairs an instance's API status with its stored record, for filtering.
type statusView struct {
	model.InstanceStatus
	core *records.Instance
}

func (s *statusView) reachability(of *model.InstanceStatusSummary) []string {
	var all []string
	for i := range of.Details {
		all = append(all, opt.Value(of.Details[i].Status))
	}
	return all
}

func eventField(field func(*model.InstanceStatusEvent) string) func(*statusView) []string {
	return func(s *statusView) (all []string) {
		for n := range s.Events {
			all = append(all, field(&s.Events[n]))
		}
		return all
	}
}

var statusFilters = filter.Set[statusView]{Fields: map[string]func(*statusView) []string{
	"attached-ebs-status.status": func(s *statusView) []string {
		return []string{opt.Value(s.AttachedEbsStatus.Status)}
	},
	"availability-zone-id":    func(s *statusView) []string { return nonEmpty(opt.Value(s.AvailabilityZoneId)) },
	"event.code":              eventField(func(e *model.InstanceStatusEvent) string { return *e.Code }),
	"event.description":       eventField(func(e *model.InstanceStatusEvent) string { return *e.Description }),
	"event.instance-event-id": eventField(func(e *model.InstanceStatusEvent) string { return *e.InstanceEventId }),
	"event.not-before": eventField(func(e *model.InstanceStatusEvent) string {
		return e.NotBefore.Format("2006-01-02T15:04:05.000Z")
	}),
	// A nil function accepts the filter name but matches nothing.
	"event.not-after": nil, "event.not-before-deadline": nil, "operator.principal": nil,
	"application-status.status": nil, "performance-status.impaired-since": nil, "performance-status.remediation": nil,
	"performance-status.status": nil,
	"operator.managed":          constant[statusView]("false"),
	"availability-zone":         func(s *statusView) []string { return []string{s.core.Zone} },
	"instance-state-code":       func(s *statusView) []string { return []string{strconv.Itoa(int(s.core.State))} },
	"instance-state-name":       func(s *statusView) []string { return []string{s.core.State.String()} },
	"instance-status.reachability": func(s *statusView) []string {
		return s.reachability(s.InstanceStatus.InstanceStatus)
	},
	"instance-status.status": func(s *statusView) []string {
		return []string{opt.Value(s.InstanceStatus.InstanceStatus.Status)}
	},
	"system-status.reachability": func(s *statusView) []string { return s.reachability(s.SystemStatus) },
	"system-status.status":       func(s *statusView) []string { return []string{opt.Value(s.SystemStatus.Status)} },
}}

// describeInstanceStatus returns the status of running instances, and of others if the request includes them.
func (s *Server) describeInstanceStatus(
	ctx context.Context, c *Call, in *model.DescribeInstanceStatusRequest,
) (*model.DescribeInstanceStatusResult, error) {
	// hosts caches host records. unread is the first error in reading one, and ends the listing.
	hosts, unread := map[string]records.Host{}, error(nil)
	status := func(yield func(statusView) bool) func(instanceView) bool {
		return func(i instanceView) bool {
			h, known := hosts[i.core.Host]
			if !known {
				var err error
				h, err = s.cfg.Hosting.HostRecord(ctx, i.core.Host)
				hosts[i.core.Host], unread = h, cmp.Or(unread, records.IgnoreNotFound(err))
			}
			return unread == nil && yield(s.encodeStatus(i.core, h, c.Time))
		}
	}
	instances := s.instanceSource(ctx, c)
	l := listing[statusView]{
		source: &source[statusView]{
			walk: func(after string, yield func(statusView) bool) error { return instances.walk(after, status(yield)) },
			find: func(ids []string, yield func(statusView) bool) error { return instances.find(ids, status(yield)) },
		},
		id: func(i *statusView) string { return i.core.ID }, kind: ids.Instance, asked: in.InstanceIds,
		filters: statusFilters, exclusive: "instancesSet",
	}
	if !opt.Value(in.IncludeAllInstances) {
		l.hidden = func(i *statusView) bool { return i.core.State != records.Running }
	}
	page, next, err := l.page(c)
	if err := cmp.Or(controlstore.Failed("ec2.DescribeInstanceStatus", unread), err); err != nil {
		return nil, err
	}
	out := &model.DescribeInstanceStatusResult{InstanceStatuses: []model.InstanceStatus{}, NextToken: next}
	for n := range page {
		if c.Version != "" && c.Version < defaultVersion {
			// older clients such as boto may mistake nested elements for elements of the instance
			page[n].AttachedEbsStatus = nil
		}
		out.InstanceStatuses = append(out.InstanceStatuses, page[n].InstanceStatus)
	}
	return out, nil
}

// encodeEvents returns the scheduled event of an instance whose host is drained or gone.
func encodeEvents(i *records.Instance, h *records.Host) []model.InstanceStatusEvent {
	code, text, at := "system-maintenance",
		"The instance is moving to another host. It is restarted if live migration is not possible.", h.DrainedAt
	switch {
	case h.Removed && h.State == records.HostLost && i.State != records.Terminated:
		code, text, at = "instance-stop", "The host of the instance was permanently lost.", h.LostAt
	case i.Restart:
		code, text = "system-reboot", "The instance is restarted on another host."
	case !h.Draining || i.State != records.Running:
		return nil
	}
	// Events are not stored. The hash keeps the ID stable across requests.
	id := fmt.Sprintf("instance-event-0%.8x", sha256.Sum256(fmt.Append(nil, i.ID, at)))
	return []model.InstanceStatusEvent{
		{InstanceEventId: &id, Code: new(code), Description: new(text), NotBefore: new(records.Time(at))},
	}
}

func (s *Server) encodeStatus(i *records.Instance, h records.Host, now time.Time) statusView {
	var system, guest, volumes records.Check // not applicable
	if i.State == records.Running {
		system, guest, volumes = i.Status(&h, now)
	}
	ebs := encodeCheck(volumes)
	disks := &model.EbsStatusSummary{Status: ebs.Status}
	for _, d := range ebs.Details {
		disks.Details = append(disks.Details,
			model.EbsStatusDetails(d))
	}
	return statusView{core: i, InstanceStatus: model.InstanceStatus{
		AvailabilityZone: new(i.Zone), AvailabilityZoneId: new(s.network.ZoneID(i.Zone)), InstanceId: new(i.ID),
		InstanceState: encodeState(i.State), InstanceStatus: encodeCheck(guest), SystemStatus: encodeCheck(system),
		AttachedEbsStatus: disks, Events: encodeEvents(i, &h),
	}}
}

// encodeCheck returns the summary of a status check. The zero value of a check means that it is not applicable.
func encodeCheck(c records.Check) *model.InstanceStatusSummary {
	summary, detail := string(c.Status),
		model.InstanceStatusDetails{Name: new("reachability"), Status: new(string(c.Status))}
	switch c.Status {
	case "":
		return &model.InstanceStatusSummary{Status: new("not-applicable")}
	case records.CheckPassed:
		summary = "ok"
	case records.CheckFailed:
		summary, detail.ImpairedSince = "impaired", new(records.Time(c.Since))
	}
	return &model.InstanceStatusSummary{Status: &summary, Details: []model.InstanceStatusDetails{detail}}
}

// checkInstanceIDs returns an error if a list of instance IDs is empty or contains an invalid ID.
func checkInstanceIDs(list []string) error {
	if len(list) == 0 {
		return queryerr.Combination("No instances specified")
	}
	return ids.Require(ids.Instance, list...)
}

// encodeStateChanges converts instance state changes to their API representation.
func encodeStateChanges(moves []compute.StateChange) []model.InstanceStateChange {
	out := make([]model.InstanceStateChange, len(moves))
	for n, m := range moves {
		out[n] = model.InstanceStateChange{
			InstanceId: new(m.ID), PreviousState: encodeState(m.Previous), CurrentState: encodeState(m.State),
		}
	}
	return out
}
