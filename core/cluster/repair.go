package cluster

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// Every node repairs its own partitions. The coordinator tells the nodes when to scan and when to yield, adds up their
// results, and lets the ring advance to its next rebalancing step.

// repairOrder holds the repair instructions that the coordinator sends with each report request.
type repairOrder struct {
	Round int64 `json:"round,omitempty"` // a new value starts a pass of the replicator
	Busy  bool  `json:"busy,omitempty"`  // some node is serving clients, so repair should yield
}

func (s *Service) follow(o repairOrder) {
	if o.Busy {
		s.repairer.RecordBusyNode()
	}
	if o.Round != 0 && o.Round != s.round.Load() {
		s.repairer.Wake() // first, so that no report has the new round and the result of an older pass
		s.round.Store(o.Round)
	}
}

// counts totals the repair passes of all nodes. Only the coordinator reports it.
type counts struct {
	Ring    uint64 `json:"ring,omitempty"`    // the version to which the counts apply
	Pending int64  `json:"pending,omitempty"` // see health.Blobs
	Short   int64  `json:"short,omitempty"`
	Fewest  int    `json:"fewest,omitempty"`
	// the storage nodes that responded when the replicas were counted
	Counted []string `json:"counted,omitempty"`
}

func countsOf(r repair.PassResult, nodes []string) counts {
	return counts{Ring: r.Version, Pending: r.Left, Short: r.Short, Fewest: r.Tolerates + 1, Counted: nodes}
}

// sumPasses adds up the last passes of those nodes for which use is true. It reports whether the passes have checked
// every partition with this ring version.
func sumPasses(reports map[string]report, rg *ring.Ring, use func(report) bool) (sum repair.PassResult, complete bool) {
	sum = repair.PassResult{Version: rg.Version(), Tolerates: ring.MaxReplicas}
	for _, r := range reports {
		if last := r.Repair.Last; last != nil && last.Version == rg.Version() && use(r) {
			sum.Add(*last)
		}
	}
	return sum, sum.Partitions.Len() == rg.Partitions()
}

// coverAll starts another repair round if all passes have finished but some partitions were checked by no node. That
// happens when nodes briefly disagree about which devices work.
func (m *replicaMonitor) coverAll(rg *ring.Ring) {
	_, covered := sumPasses(m.latest, rg, func(report) bool { return true })
	running := slices.ContainsFunc(m.respondingStorageNodes(), func(id string) bool {
		r := m.latest[id].Repair
		return r.Due || r.Progress.BlobsLeft > 0
	})
	if !covered && !running && time.Since(m.woken) > repairPause {
		m.woken = time.Now()
		m.wake()
	}
}

// pollRepair returns the coordinator's job that polls the nodes.
func (s *Service) pollRepair() func(context.Context) error {
	var order repairOrder
	m := replicaMonitor{
		// Round 0 means no order, so wake sets the low bit.
		self: s.node.ID(), woken: time.Now(), wake: func() { order.Round = rand.Int64() | 1 },
		reports: func(ctx context.Context, nodes []membership.NodeInfo) map[string]report {
			return s.reports(ctx, nodes, order)
		},
		hasDevices: func(node string) bool {
			return slices.ContainsFunc(s.ring.Ring().All(), func(d ring.Device) bool {
				return d.Node == node && d.State != ring.Failed
			})
		},
	}
	return func(ctx context.Context) error {
		// Most passes end at once, so their results are asked for again before the next regular poll.
		for pause := pollInterval / 16; ; pause *= 2 {
			current, rg := m.poll(ctx, s.node.Peer().Roster()), s.ring.Ring()
			order.Busy = slices.ContainsFunc(slices.Collect(maps.Values(m.latest)), func(r report) bool {
				return r.Repair.Busy
			})
			sum, complete := sumPasses(m.latest, rg, func(r report) bool {
				return r.Round == order.Round && !r.Repair.Due
			})
			m.coverAll(rg)
			var counted *counts
			if current && complete {
				counted = new(countsOf(sum, m.respondingStorageNodes()))
			}
			s.counted.Store(counted)
			// Clean passes over all partitions let the ring take its next rebalancing step.
			if sum, ok := sumPasses(m.latest, rg, func(report) bool { return true }); ok && sum.Clean() {
				s.ring.Converged(rg.Version())
			}
			// Stop polling once the results are complete for the current ring, or a long repair is under way.
			done := complete && s.ring.Ring() == rg || progressIn(m.latest).BlobsLeft > 0
			if done || pause >= pollInterval || !peer.Sleep(ctx, pause) {
				return nil
			}
		}
	}
}

func progressIn(reports map[string]report) (sum repair.Progress) {
	for _, r := range reports {
		sum.Add(r.Repair.Progress)
	}
	return sum
}

// Redundancy describes how well the data is protected now, and the progress of repairs.
type Redundancy struct {
	Code   string `json:"code,omitempty"` // erasure code of large objects, such as "4+2"; missing if they have replicas
	Coding string `json:"coding"`         // the operator's choice: auto, off, or a code
	// Best is the erasure code, or "replicas", to which setting Coding again would convert object data. It is omitted
	// if the data already uses that scheme.
	Best   string `json:"best,omitempty"`
	Paused bool   `json:"paused,omitempty"` // see ring.Ring.Paused
	// Tolerates is the number of failure domains (nodes, or the disks of a single server) that can be lost without data
	// loss. It is the minimum of the figures for the metadata store (Store), encryption keys (Keys) and object data
	// (Bodies). Bodies is -1 if some object data is unreadable. After a change, Tolerates and Bodies are nil until the
	// blobs have been recounted.
	Tolerates *int  `json:"tolerates,omitempty"`
	Bodies    *int  `json:"bodies,omitempty"`
	Store     int   `json:"store"`
	Keys      int   `json:"keys"`
	Short     int64 `json:"short"` // blobs that lacked a replica or a fragment at that count
	// Repair is missing unless blobs are being rebuilt, moved or converted.
	Repair repair.Progress `json:"repair,omitzero"`
}

// Redundancy asks all nodes for the state of their repair. pending is the number of replicas and fragments that are
// missing or misplaced, or -1 if they are not counted yet for this ring version.
func (s *Service) Redundancy(ctx context.Context, rg *ring.Ring) (r Redundancy, pending int64) {
	reports := map[string]report{s.node.ID(): s.report()}
	if !s.store.Standalone() {
		reports = s.reports(ctx, s.node.Peer().Roster().StorageNodes(), repairOrder{})
	}
	return s.redundancyIn(reports, rg), pendingIn(reports, rg.Version())
}

func (s *Service) redundancyIn(reports map[string]report, rg *ring.Ring) Redundancy {
	r := Redundancy{Code: rg.Code().String(), Coding: rg.Coding().String(), Repair: progressIn(reports)}
	r.Paused = rg.Paused()
	if rg.BestCode() != rg.Code() {
		r.Best = cmp.Or(rg.BestCode().String(), "replicas")
	}
	if b := blobsIn(reports, rg.Version()); b != nil || r.Repair.Tolerates > 0 {
		works := make(map[blobref.DeviceID]bool)
		for _, u := range s.ring.Pool().Usage() {
			works[u.Device.ID] = u.Works
		}
		placed := max(0, rg.Tolerates(works))
		r.Repair.Tolerates = min(r.Repair.Tolerates, placed) // the blobs under repair need not be the weakest
		if b != nil {
			r.Bodies, r.Short = new(b.Tolerates(placed)), b.Short
		}
	}
	for _, node := range reports { // the replicator counts existing replicas, including corrupt ones
		if node.Unrepairable > 0 || node.LostBodies > 0 {
			r.Bodies = new(-1)
		}
	}
	r.Store, r.Keys = survivedByStore(reports, rg)
	if r.Bodies != nil {
		r.Tolerates = new(min(*r.Bodies, r.Store, r.Keys))
	}
	return r
}

// survivedByStore returns the number of failure domains whose loss the metadata store and the keys survive.
func survivedByStore(reports map[string]report, rg *ring.Ring) (store, keys int) {
	// On a single server each disk is a failure domain. In a cluster, a node counts once.
	byDisk := len(reports) == 1 &&
		!slices.ContainsFunc(rg.All(), func(d ring.Device) bool { return d.Node != rg.All()[0].Node })
	for _, r := range reports {
		c := r.Copies
		if !byDisk {
			c.Store, c.Keys = min(c.Store, 1), min(c.Keys, 1)
		}
		keys += c.Keys
		if r.Failure == "" && r.DamagedFiles == 0 {
			store += c.Store
		}
	}
	return max(store-1, 0), max(keys-1, 0)
}
