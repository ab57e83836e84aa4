package ring

import (
	"math"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Move is the move of one replica to another device. From is 0 for a new replica, and To is 0 for a dropped replica.
type Move struct {
	Partition blobref.Partition
	From, To  blobref.DeviceID
}

// Plan describes the changes that one rebalancing step makes to a ring.
type Plan struct {
	Moves         []Move
	FragmentMoves []Move // empty if the code changes, because all fragments are then written again
	Pending       int    // replicas that are not yet where they belong after this step; further steps are needed
}

// newPlan compares two rings; prev may be nil.
func newPlan(prev, next *Ring) *Plan {
	plan := &Plan{}
	if prev == nil {
		return plan
	}
	for p := range prev.Partitions() { // new partitions are empty
		p := blobref.Partition(p)
		for slot, id := range next.FragmentDevices(p) {
			if was := prev.FragmentDevices(p); prev.code == next.code && was[slot] != id &&
				int(p) < next.MainPartitions() {
				plan.FragmentMoves = append(plan.FragmentMoves, Move{p, was[slot], id})
			}
		}
		was, is := prev.Devices(p), next.Devices(p)
		j := 0
		// added returns the next device that is new in the partition, or 0 if none is left.
		added := func() blobref.DeviceID {
			for ; j < len(is); j++ {
				if !slices.Contains(was, is[j]) {
					j++
					return is[j-1]
				}
			}
			return 0
		}
		for _, d := range was {
			if !slices.Contains(is, d) {
				plan.Moves = append(plan.Moves, Move{p, d, added()})
			}
		}
		for to := added(); to != 0; to = added() {
			plan.Moves = append(plan.Moves, Move{p, 0, to})
		}
	}
	return plan
}

// Flow is the number of replicas that one device gives to another.
type Flow struct {
	From, To blobref.DeviceID
	Replicas int
}

// Flows returns the number of moves for each pair of devices, sorted by pair.
func (p *Plan) Flows() []Flow {
	n := make(map[[2]blobref.DeviceID]int)
	for _, m := range p.Moves {
		n[[2]blobref.DeviceID{m.From, m.To}]++
	}
	fs := make([]Flow, 0, len(n))
	for k, c := range n {
		fs = append(fs, Flow{k[0], k[1], c})
	}
	slices.SortFunc(fs, func(a, b Flow) int {
		if a.From != b.From {
			return int(a.From) - int(b.From)
		}
		return int(a.To) - int(b.To)
	})
	return fs
}

// DeviceReport describes the balance of one device.
type DeviceReport struct {
	Device   Device
	Replicas int     // partitions it holds a replica of
	Share    float64 // replicas that it would hold by weight alone
	Target   int     // replicas the next step aims at
	Off      float64 // (Replicas-Share)/Share in percent; 0 when the share is 0
}

// Report describes the balance and dispersion of a ring.
type Report struct {
	Devices []DeviceReport
	// Balance is the largest deviation of a device from its weight's share, in percent. Dispersion beyond
	// what weights allow costs balance: see Ring.Overload.
	Balance float64
	// Dispersion is the percentage of partitions whose replicas are in fewer zones or nodes than they could be.
	Dispersion float64
	// Zones and Nodes are the minimum numbers of different zones and nodes that hold the replicas of a partition.
	Zones, Nodes int
	// Misplaced is the number of replicas and fragments that must move to reach the targets.
	Misplaced int
}

// Report measures the ring.
func (r *Ring) Report() Report {
	rep := Report{Zones: r.replicas, Nodes: r.replicas, Misplaced: r.pendingFragments()}
	for _, d := range r.devices {
		rep.Devices = append(rep.Devices, DeviceReport{Device: d})
	}
	crowded := 0
	for _, c := range r.classes() {
		l := r.layoutFor(c, r, nil)
		// Move times of zero leave no partition frozen.
		l.load(r, make([]uint32, r.Partitions()))
		for i, leaf := range l.leaf {
			dr := &rep.Devices[i]
			dr.Replicas, dr.Target = dr.Replicas+leaf.current, dr.Target+leaf.target
			dr.Share += leaf.weighted * float64(l.parts)
		}
		for p := range l.parts {
			row := l.row(p)
			l.selectPartition(row)
			if l.penalty() > 0 {
				crowded++
			}
			rep.Zones = min(rep.Zones, positive(l.inZone))
			rep.Nodes = min(rep.Nodes, positive(l.inNode))
			l.deselectPartition(row)
		}
		rep.Misplaced += l.pending()
	}
	for i := range rep.Devices {
		if dr := &rep.Devices[i]; dr.Share > 0 {
			dr.Off = 100 * (float64(dr.Replicas) - dr.Share) / dr.Share
			rep.Balance = max(rep.Balance, math.Abs(dr.Off))
		}
	}
	rep.Dispersion = 100 * float64(crowded) / float64(r.Partitions())
	return rep
}

func positive(ns []int) (k int) {
	for _, n := range ns {
		if n > 0 {
			k++
		}
	}
	return k
}
