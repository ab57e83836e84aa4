package cluster

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/index"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// report is the state that a node reports about itself.
type report struct {
	health.Report

	Version      string `json:"version"`
	Started      int64  `json:"started"`  // differs after a restart
	RepairErrors int64  `json:"unmended"` // grows when the node fails to repair a missing replica
	// the node is compute-only, and a storage node does not respond to it
	CutOff bool `json:"cutOff,omitempty"`

	Round  int64         `json:"round,omitempty"` // round number of the last repairOrder
	Repair repair.Status `json:"repair,omitzero"`
	counts
}

func (s *Service) report() report {
	c := s.repairer.Counters()
	r := report{
		Version: s.cfg.Version, Started: s.started.UnixNano(), RepairErrors: c.Deferred.Load() + c.Errors.Load(),
	}
	r.Full, r.DamagedFiles, r.MayBootstrap = s.store.Full(), len(s.store.Damaged()), s.node.mayBootstrap()
	r.DifferingShards, r.LostBodies, r.Unrepairable = s.differingShards.Load(), c.LostObjects.Load(), c.Lost.Load()
	r.Clock.Wall = time.Now().UTC()
	if s.store.Clock() != nil {
		r.Clock = s.store.Clock().Status()
	}
	if err := incarnation.Paused(s.store); err != nil {
		r.Unconfirmed = err.Error()
	}
	r.HeldOrphans, r.UncheckedObjects = c.OrphansHeld.Load(), c.UncheckedObjects.Load()
	r.KeylessObjects = c.KeylessObjects.Load()
	r.Copies = health.Copies(s.node.store.Copies())
	r.Symptoms = s.cfg.Monitor.symptoms()
	if s.cfg.Index != nil {
		r.Index = s.cfg.Index.Status()
	}
	if err := s.auditDelivery.Load(); err != nil && *err != nil {
		r.AuditFailure = (*err).Error()
	}
	if n := s.node.Peer(); n != nil && !s.node.ComputeOnly() {
		r.Unreachable = slices.DeleteFunc(n.Down(), func(id string) bool {
			m := n.Roster().Find(id)
			return m == nil || m.ComputeOnly
		})
	}
	if err := s.store.Err(); err != nil {
		r.Failure = err.Error()
	} else if slices.ContainsFunc(s.Shards(), func(s replicated.ShardStatus) bool { return s.Outdated }) {
		r.Failure = health.Outdated
	}
	if s.node.ComputeOnly() {
		n := s.node.Peer()
		r.CutOff = slices.ContainsFunc(n.Roster().StorageNodes(), func(m membership.NodeInfo) bool {
			return !n.Up(m.ID)
		})
	}
	r.Round, r.Repair = s.round.Load(), s.repairer.Status()
	if r.Repair.Last != nil {
		r.NeedSpace = r.Repair.Last.NeedSpace
	}
	switch e, counted := s.store.Engine(), s.counted.Load(); {
	// Another repair pass is due, so the last counts are stale.
	case r.Repair.Due:
	case s.store.Standalone() && r.Repair.Last != nil:
		r.counts = countsOf(*r.Repair.Last, nil)
	case e != nil && e.Leads(kv.Control) && counted != nil:
		r.counts = *counted
	}
	return r
}

// RecordAuditDelivery records the result of this node's last audit log delivery, for its health report.
func (s *Service) RecordAuditDelivery(err error) { s.auditDelivery.Store(&err) }

// nodesToQuery returns the nodes to query for reports. In a large cluster, restricted (compute-only) nodes are skipped.
func nodesToQuery(r *membership.Roster) []membership.NodeInfo {
	small := !r.Large()
	return r.Excerpt(func(string) bool { return small }).Current()
}

// Shards returns the state of the replicated shards; nothing on a single server or a compute-only node.
func (s *Service) Shards() []replicated.ShardStatus {
	if s.store.Engine() == nil {
		return nil
	}
	return s.store.Engine().Status()
}

func (s *Service) serveReport(_ context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	var order repairOrder
	m := s.node.Peer().Roster().Find(c.NodeID())
	// Only storage nodes may give repair orders.
	if m != nil && !m.ComputeOnly && json.Unmarshal(request, &order) == nil {
		s.follow(order)
	}
	return json.Marshal(s.report())
}

// reports returns the reports of this node and of the other nodes that respond, by node id. order is zero unless the
// caller is the coordinator.
func (s *Service) reports(ctx context.Context, nodes []membership.NodeInfo, order repairOrder) map[string]report {
	s.follow(order)
	request, _ := json.Marshal(order) // cannot fail
	ctx, cancel := context.WithTimeout(ctx, 4*s.node.cfg.ElectionTimeout)
	defer cancel()
	n := s.node.Peer()
	all := map[string]report{n.ID(): s.report()}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, m := range nodes {
		asking.Go(func() {
			var r report
			if text, err := n.Call(ctx, m.ID, methodReport, request); err == nil && json.Unmarshal(text, &r) == nil {
				if m.Restricted { // a restricted node is not trusted to report on data safety
					r.counts, r.Repair, r.Copies, r.Unreachable = counts{}, repair.Status{}, health.Copies{}, nil
					r.Unrepairable, r.LostBodies, r.DifferingShards, r.Index = 0, 0, 0, index.Status{}
					r.UncheckedObjects, r.KeylessObjects = 0, 0
				}
				mu.Lock()
				all[m.ID] = r
				mu.Unlock()
			}
			// A compute-only node that did not respond (Started is 0) or is cut off may have stale storage node
			// addresses.
			if m.ComputeOnly && !s.node.ComputeOnly() && (r.Started == 0 || r.CutOff) {
				_ = n.AnnounceStorageNodes(ctx, m.ID) // retried with the next report
			}
		})
	}
	asking.Wait()
	return all
}

// blobsIn returns the replica counts for a ring version, or nil if there are no valid counts. Counts become invalid
// once a node that they include stops responding, even before the coordinator notices.
func blobsIn(reports map[string]report, version uint64) *health.Blobs {
	silent := func(id string) bool { _, responds := reports[id]; return !responds }
	for _, r := range reports {
		if r.Ring == version && !slices.ContainsFunc(r.Counted, silent) {
			return &health.Blobs{Pending: r.Pending, Short: r.Short, Fewest: r.Fewest}
		}
	}
	return nil
}

// pendingIn returns the replicas that are missing or misplaced in a ring version; -1 if they are not counted yet.
func pendingIn(reports map[string]report, version uint64) int64 {
	if b := blobsIn(reports, version); b != nil {
		return b.Pending
	}
	return -1
}
