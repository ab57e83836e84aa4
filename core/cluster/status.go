package cluster

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/cluster/health"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Status returns the state of the cluster as this node sees it. It needs no majority.
func (s *Service) Status(ctx context.Context) (Status, error) { return s.status(ctx, true) }

// status is Status, with or without the problems that name resources of tenants.
func (s *Service) status(ctx context.Context, withTenants bool) (c Status, err error) {
	if !s.store.Standalone() {
		s.node.Peer().Refresh()
	}
	o, reports := s.cfg.Monitor.observe(ctx, true)
	var hosts []HostStatus
	// Host records are listed only on a storage node of a cluster whose store is readable.
	if roster := o.Roster; roster != nil && !s.node.ComputeOnly() && o.Unreadable+o.Records.Unreadable == "" {
		hosts, err = Within(ctx, &s.cfg.Monitor.overdue.hosts, ReadTimeout,
			func(ctx context.Context) ([]HostStatus, error) { return s.hostStatuses(ctx, roster) })
		if err != nil {
			o.Records.Unreadable = err.Error()
		}
	}
	if !withTenants {
		o.Records.Instances = nil
	}
	v := health.Assess(o)
	if o.Stuck {
		return Status{Summary: v.Summary, Problems: v.Problems, Problem: v.Problems[0].String()}, nil
	}
	c = Status{
		Version: s.store.Version(), Summary: v.Summary, Problems: v.Problems, Tolerates: v.Tolerates,
		Hosts: hosts, Exposed: v.Exposed, Redundancy: s.redundancyIn(reports, o.Ring),
	}
	if reasons, _ := v.Messages(); len(reasons) > 0 {
		c.Problem = reasons[0]
	}
	// A standalone server has no roster.
	if o.Roster == nil {
		return c, nil
	}
	c.PendingReplicas, c.PendingMoves = pendingIn(reports, o.Ring.Version()), o.Ring.Report().Misplaced
	c.PendingVotes = health.PendingVotes(o.Roster, o.Shards)
	for _, m := range o.Roster.Current() {
		c.Nodes = append(c.Nodes, describeNode(m, &o, v.Nodes[m.ID], reports[m.ID].Version))
	}
	if s.node.ComputeOnly() {
		return s.forwardStatus(ctx, c, o.HostsNotQueried), nil
	}
	return c, nil
}

// forwardStatus returns the status of a storage node, plus this compute-only node's problems. If no such node responds,
// it returns own. unasked indicates that the other node has no report of this node.
func (s *Service) forwardStatus(ctx context.Context, own Status, unasked bool) Status {
	c, err := s.fetchStatus(ctx)
	if err != nil {
		if own.Problem == "" {
			own.Problem = err.Error()
			own.Problems = append(own.Problems, health.Problem{Kind: health.KindOther, What: own.Problem})
		}
		own.Summary = cmp.Or(own.Summary, "No storage node reports its status to this node.")
		return own
	}
	c.Version = max(c.Version, own.Version)
	for _, p := range own.Problems {
		known := slices.ContainsFunc(c.Problems, func(o health.Problem) bool { return o.What == p.What })
		// Add the problems that the storage node cannot see.
		if !known && (p.Unready || p.Kind == health.KindOther ||
			unasked && (p.Kind == health.KindJob || p.Kind == health.KindQueue)) {
			c.Problems = append(c.Problems, p)
		}
	}
	if own.Problem != "" {
		c.Problem, c.Summary, c.Tolerates = own.Problem, own.Summary, 0
	}
	return c
}

// describeNode returns the status of a node. problem is its entry in health.Verdict.Nodes.
func describeNode(m membership.NodeInfo, o *health.Observation, problem, version string) NodeStatus {
	shown := NodeStatus{
		ID: m.ID, Name: m.Name, Address: m.Address, Zone: m.Zone, State: string(m.State), Host: m.Host,
		ComputeOnly: m.ComputeOnly, Up: problem != health.NodeUnreachable, Version: version,
	}
	if shown.Up {
		shown.Failure = problem
	}
	for i, shard := range o.Shards {
		if slices.Contains(health.Voters(shard), m.ID) {
			shown.Votes++
		}
		if shard.Leader == m.ID {
			shown.Leads++
			shown.Coordinator = shown.Coordinator || kv.Shard(i) == kv.Control
		}
	}
	for _, u := range o.Devices {
		if u.Device.Node == m.ID {
			shown.Devices = append(shown.Devices, uint16(u.Device.ID))
			shown.Blobs, shown.Bytes = shown.Blobs+u.Blob.Blobs, shown.Bytes+u.Blob.Live
		}
	}
	return shown
}

// CompareReplicas returns the number of shards whose replicas differ.
func (s *Service) CompareReplicas(ctx context.Context) (differing int64, err error) {
	for shard := kv.Control; s.store.Engine() != nil && int(shard) < s.store.Shards(); shard++ {
		bySum, err := s.store.Engine().Compare(ctx, shard)
		if err != nil {
			return differing, err
		}
		if len(bySum) > 1 {
			differing++
			s.cfg.Logger.Error("the replicas of a shard differ; replace the node that is in the minority", "shard",
				shard, "members", bySum)
		}
	}
	s.differingShards.Store(differing)
	return differing, nil
}

// DifferingShards returns the result of the last call of CompareReplicas.
func (s *Service) DifferingShards() int64 { return s.differingShards.Load() }
