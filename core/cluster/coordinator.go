package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/ring"
)

const (
	// pollInterval is how often the coordinator checks the roster and polls the nodes for their reports.
	pollInterval = time.Second
	// computeOnlyRounds is how often, in polls, the coordinator also polls the compute-only nodes. Restricted nodes
	// write no blobs and are never polled.
	computeOnlyRounds = 5
	// repairPause is the minimum time between two passes of the replicator that are triggered only by failed repairs.
	repairPause = 5 * time.Second

	// The metadata replicas are compared an hour after a node has become the coordinator, and then once a day.
	firstComparison, comparisonInterval = time.Hour, 24 * time.Hour
)

// coordinate runs the coordinator's jobs until ctx is done. The coordinator is the control shard's leader. A node
// starts without state each time it becomes the coordinator.
func (s *Service) coordinate(ctx context.Context) {
	defer s.counted.Store(nil)
	var jobs sync.WaitGroup
	defer jobs.Wait()
	run := func(name string, period time.Duration, job func(context.Context) error) {
		controller.New(controller.Config[controller.Singleton]{
			Name: name, Reconcile: controller.Job(job), MinBackoff: period, MaxBackoff: 5 * period,
			Sources: []controller.Source[controller.Singleton]{controller.Every(period)},
			Logger:  s.cfg.Logger, Metrics: s.cfg.Controllers,
		}).Run(ctx)
	}
	// applied is the last roster (member list) that was applied successfully.
	var applied *membership.Roster
	jobs.Go(func() {
		run("cluster-roster", pollInterval, func(ctx context.Context) (err error) {
			if roster := s.node.Peer().Roster(); roster != applied {
				if applied == nil || !slices.Equal(withoutWorkingHosts(roster), withoutWorkingHosts(applied)) {
					err = s.applyRoster(ctx)
				}
				if err == nil {
					applied = roster
				}
			}
			return err
		})
	})
	jobs.Go(func() { run("cluster-reports", pollInterval, s.pollRepair()) })
	if peer.Sleep(ctx, firstComparison) {
		run("cluster-compare", comparisonInterval, func(ctx context.Context) error {
			_, err := s.CompareReplicas(ctx)
			return err
		})
	}
}

// withoutWorkingHosts returns the nodes that matter to applyRoster: storage nodes, and compute-only nodes that are
// draining or removed.
func withoutWorkingHosts(r *membership.Roster) (all []membership.NodeInfo) {
	for _, m := range r.Nodes {
		if !m.ComputeOnly || m.State == membership.Draining || m.State == membership.Removed {
			all = append(all, m)
		}
	}
	return all
}

// applyRoster drains the devices of draining nodes, and removes the devices and blob leases of removed nodes.
func (s *Service) applyRoster(ctx context.Context) error {
	r, err := membership.ReadRoster(ctx, s.store)
	if err != nil {
		return err
	}
	for _, m := range r.Nodes {
		if !m.ComputeOnly && (m.State == membership.Draining || m.State == membership.Removed) {
			err = errors.Join(err, s.updateRingForNode(ctx, m))
		}
		if m.State == membership.Removed {
			err = errors.Join(err, s.cfg.RevokeBlobLeases(ctx, m.ID), s.hosts.RemoveHost(ctx, m.ID))
		} else if m.State == membership.Draining {
			err = errors.Join(err, s.hosts.DrainHost(ctx, m.ID, false))
		}
	}
	return err
}

// updateRingForNode drains or removes the devices of a node, unless the state of the node has changed meanwhile. This
// is needed only if a node running cluster version 1 changed the roster, or if a device was added or activated since.
func (s *Service) updateRingForNode(ctx context.Context, m membership.NodeInfo) error {
	if !slices.ContainsFunc(s.ring.Ring().All(), func(d ring.Device) bool { return d.Node == m.ID }) {
		return nil
	}
	return membership.ChangeRosterWith(ctx, s.store, func(r *membership.Roster, b *kv.Batch) (err error) {
		if slices.ContainsFunc(r.Nodes, func(o membership.NodeInfo) bool {
			return o.ID == m.ID && o.State == m.State
		}) {
			_, _, err = s.ring.Stage(ctx, b, ringChange(m.ID, m.State))
		}
		return err
	})
}

// replicaMonitor starts a pass of the replicator when replicas of blobs may be missing: after a node has restarted,
// appeared or become unreachable, and after a node has failed to repair a replica.
type replicaMonitor struct {
	self    string
	reports func(context.Context, []membership.NodeInfo) map[string]report
	wake    func()
	// hasDevices reports whether a node has a device that is not marked failed.
	hasDevices func(node string) bool

	round       int
	computeOnly map[string]report // the last reports of the compute-only nodes, which write blobs too
	latest      map[string]report // the reports of the last poll
	observed    map[string]report // the reports at the start of the last pass
	woken       time.Time         // when that pass was started
}

// poll asks the nodes for their reports once. It reports whether the counts of the replicator's last pass are still
// valid.
func (m *replicaMonitor) poll(ctx context.Context, roster *membership.Roster) (current bool) {
	now := m.reports(ctx, roster.StorageNodes())
	// While a node with devices is unreachable, repairs fail all the time, and another pass cannot change that.
	allReported := !slices.ContainsFunc(roster.StorageNodes(), func(n membership.NodeInfo) bool {
		_, reported := now[n.ID]
		return !reported && m.hasDevices(n.ID)
	})
	if m.round%computeOnlyRounds == 0 {
		// The excerpt omits the restricted nodes, which write no blobs.
		m.computeOnly = m.reports(ctx, roster.Excerpt(func(string) bool { return false }).ComputeOnly())
		delete(m.computeOnly, m.self)
	}
	m.round++
	maps.Copy(now, m.computeOnly)
	m.latest = now
	sameNodes := maps.EqualFunc(m.observed, now, func(a, b report) bool {
		return a.Started == b.Started
	})
	noErrors := maps.EqualFunc(m.observed, now, func(a, b report) bool { return a.RepairErrors == b.RepairErrors })
	// A change of nodes starts a pass at once. New repair errors start at most one per repairPause.
	if !sameNodes || !noErrors && allReported && time.Since(m.woken) > repairPause {
		m.observed, m.woken, noErrors = now, time.Now(), true
		m.wake()
	}
	return sameNodes && noErrors
}

// respondingStorageNodes returns the ids of the storage nodes that responded at the start of the last pass.
func (m *replicaMonitor) respondingStorageNodes() (ids []string) {
	for id := range m.observed {
		if _, computeOnly := m.computeOnly[id]; !computeOnly {
			ids = append(ids, id)
		}
	}
	return ids
}
