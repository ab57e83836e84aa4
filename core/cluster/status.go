package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Status returns the state of the cluster as this node sees it. It needs no majority.
func (s *Service) Status(ctx context.Context) (c Status, err error) {
	c.Version = s.store.Version()
	if s.store.Alone() {
		return c, nil
	}
	n := s.node.Peer()
	if err := n.Check(ctx); err != nil {
		c.Problem = err.Error()
	}
	if s.node.ComputeOnly() {
		r, err := s.forward(ctx, command{})
		r.Status.Problem = cmp.Or(c.Problem, r.Status.Problem)
		r.Status.Version = max(c.Version, r.Status.Version)
		return r.Status, err
	}
	n.Refresh()
	roster := n.Roster()
	shards, reports := s.store.Engine().Status(), s.reports(ctx, roster.Current())
	c.PendingReplicas, c.PendingMoves = pendingIn(reports, s.ring.Ring().Version()), s.ring.Ring().Report().Misplaced
	c.Tolerates = s.ring.Ring().Width() - s.ring.Ring().Quorum()
	for p := range s.ring.Ring().Partitions() {
		if s.ring.Ring().OnOneNode(blobref.Partition(p)) {
			c.Exposed, c.Tolerates = c.Exposed+1, 0
		}
	}
	for i, shard := range shards {
		c.PendingVotes += differences(shard.Voters, roster.Voters(kv.Shard(i)))
		up := slices.DeleteFunc(slices.Clone(shard.Voters), func(id string) bool {
			r, ok := reports[id]
			return !ok || r.Failure != ""
		})
		c.Tolerates = max(0, min(c.Tolerates, len(up)-len(shard.Voters)/2-1))
	}
	for _, m := range roster.Current() {
		r, up := reports[m.ID]
		shown := NodeStatus{
			ID: m.ID, Name: m.Name, Address: m.Address, Zone: m.Zone, State: string(m.State), Host: m.Host,
			ComputeOnly: m.ComputeOnly, Up: up, Failure: r.Failure, Version: r.Version,
			Coordinator: shards[kv.Control].Leader == m.ID,
		}
		for _, shard := range shards {
			if slices.Contains(shard.Voters, m.ID) {
				shown.Votes++
			}
			if shard.Leader == m.ID {
				shown.Leads++
			}
		}
		for _, u := range s.ring.Pool().Usage() {
			if u.Device.Node == m.ID {
				shown.Devices = append(shown.Devices, uint16(u.Device.ID))
				shown.Blobs, shown.Bytes = shown.Blobs+u.Blob.Blobs, shown.Bytes+u.Blob.Live
			}
		}
		c.Nodes = append(c.Nodes, shown)
	}
	if c.Problem == "" {
		if c.Hosts, err = s.hostStatuses(ctx, roster); err != nil {
			c.Problem = err.Error()
		}
	}
	return c, nil
}

// differences returns the number of ids that are in only one of two lists.
func differences(a, b []string) int {
	return len(slices.DeleteFunc(slices.Concat(a, b), func(id string) bool {
		return slices.Contains(a, id) && slices.Contains(b, id)
	}))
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

// Warnings returns messages for the operator about the cluster.
func (s *Service) Warnings() (found []string) {
	n := s.node.Peer()
	if n == nil {
		return nil
	}
	for _, m := range n.Roster().Current() {
		if !n.Up(m.ID) {
			found = append(found, fmt.Sprintf("node %s at %s does not respond; see aureole cluster status", m.Name,
				m.Address))
		}
	}
	if k := s.differingShards.Load(); k > 0 {
		found = append(found, fmt.Sprintf("the replicas of %d shards differ; the log names the nodes", k))
	}
	return found
}

// DifferingShards returns the result of the last call of CompareReplicas.
func (s *Service) DifferingShards() int64 { return s.differingShards.Load() }
