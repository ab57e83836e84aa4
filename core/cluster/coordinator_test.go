package cluster

import (
	"bytes"
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

func TestMonitorStartsAPassWhenReplicasMayBeMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		roster := &membership.Roster{Nodes: []membership.NodeInfo{
			{ID: "a", State: membership.Active}, {ID: "b", State: membership.Active},
		}}
		reports, passes := map[string]report{"a": {Started: 1}, "b": {Started: 1}}, 0
		m := replicaMonitor{self: "a", wake: func() { passes++ }, woken: time.Now()}
		m.hasDevices = func(string) bool { return true }
		m.reports = func(_ context.Context, nodes []membership.NodeInfo) map[string]report {
			if len(nodes) == 0 {
				return nil
			}
			return maps.Clone(reports)
		}
		for _, step := range []struct {
			event   string
			change  func()
			passes  int
			current bool
		}{
			{"the first poll", func() {}, 1, false},
			{"no change", func() {}, 1, true},
			{"a restart", func() { reports["b"] = report{Started: 2} }, 2, false},
			{"a failed repair just after a pass", func() { reports["b"] = report{Started: 2, RepairErrors: 1} }, 2,
				false},
			{"the pause between passes", func() { time.Sleep(2 * repairPause) }, 3, true},
			{"the loss of a node", func() { delete(reports, "b") }, 4, false},
			{"no change while a node is unreachable", func() {}, 4, true},
			{"a failed repair while a node is unreachable", func() {
				reports["a"] = report{Started: 1, RepairErrors: 1}
				time.Sleep(2 * repairPause)
			}, 4, false},
			{"the failure of its devices", func() { m.hasDevices = func(id string) bool { return id == "a" } }, 5,
				true},
		} {
			step.change()
			if current := m.poll(t.Context(), roster); passes != step.passes || current != step.current {
				t.Fatalf("after %s: %d passes, counts current: %t; want %d, %t", step.event, passes, current,
					step.passes, step.current)
			}
		}
	})
}

func TestCountsOfReplicasEndWithTheFailureOfANodeThatTheyInclude(t *testing.T) {
	roster := &membership.Roster{Nodes: []membership.NodeInfo{
		{ID: "a", State: membership.Active}, {ID: "b", State: membership.Active},
		{ID: "c", State: membership.Active, ComputeOnly: true},
	}}
	m := replicaMonitor{self: "a", wake: func() {}}
	m.reports = func(_ context.Context, nodes []membership.NodeInfo) map[string]report {
		all := map[string]report{"a": {}}
		for _, n := range nodes {
			all[n.ID] = report{}
		}
		return all
	}
	m.poll(t.Context(), roster)
	reports := map[string]report{"a": {counts: counts{Ring: 7, Counted: m.respondingStorageNodes()}}, "b": {}}
	if n := pendingIn(reports, 7); n != 0 {
		t.Errorf("while all nodes with the store respond, %d replicas are pending, want 0", n)
	}
	delete(reports, "b")
	if n := pendingIn(reports, 7); n != -1 {
		t.Errorf("after the failure of a node, %d replicas are pending, want -1 for unknown", n)
	}
}

func TestCountsNeedAPassOverEveryPartition(t *testing.T) {
	b := testutil.MustGet(ring.New(ring.Config{Power: 3, Replicas: 1}))(t)
	testutil.MustGet(b.Add(ring.Device{Weight: 1}))(t)
	rg, _, err := b.Build(time.Now(), 1)
	testutil.Must(t, err)
	passed := func(version uint64, partitions byte, tolerates int) (r report) {
		r.Repair.Last = &repair.PassResult{Version: version, Left: 2, Tolerates: tolerates}
		r.Repair.Last.Partitions = repair.PartitionSet{partitions}
		return r
	}
	for name, other := range map[string]report{
		"the rest": passed(1, 0xF0, 1), "the same": passed(1, 0x0F, 1), "another ring": passed(2, 0xF0, 1), "none": {},
	} {
		reports := map[string]report{"a": passed(1, 0x0F, 2), "b": other}
		sum, complete := sumPasses(reports, rg, func(report) bool { return true })
		if complete != (name == "the rest") || complete && (sum.Left != 4 || sum.Tolerates != 1) {
			t.Errorf("one node has checked half, and the other %s: %+v, complete: %t", name, sum, complete)
		}
	}
}

func TestKnownDamageLeavesNoRedundancy(t *testing.T) {
	var damaged report
	damaged.Ring, damaged.Unrepairable = 7, 1
	reports := map[string]report{"a": {counts: counts{Ring: 7}}, "b": damaged}
	if r := new(Service).redundancyIn(reports, new(ring.Ring)); r.Tolerates == nil || *r.Tolerates != -1 {
		t.Errorf("with a fragment that cannot be repaired, the redundancy is %+v, want -1", r)
	}
}

func TestMonitorStartsAPassForPartitionsThatNoNodeHasChecked(t *testing.T) {
	b := testutil.MustGet(ring.New(ring.DefaultConfig()))(t)
	testutil.MustGet(b.Add(ring.Device{Node: "a", Weight: 1}))(t)
	rg, _, err := b.Build(time.Now(), 1)
	testutil.Must(t, err)
	checked := func(bits byte, due bool) report {
		return report{Repair: repair.Status{Due: due,
			Last: &repair.PassResult{Version: rg.Version(), Partitions: bytes.Repeat([]byte{bits}, rg.Partitions()/8)}}}
	}
	for name, c := range map[string]struct {
		second report
		passes int
	}{
		"the rest":                 {checked(0xf0, false), 0},
		"too few":                  {checked(0x70, false), 1},
		"too few, and looks again": {checked(0x70, true), 0},
	} {
		reports, passes := map[string]report{"a": checked(0x0f, false), "b": c.second}, 0
		m := replicaMonitor{latest: reports, observed: reports, wake: func() { passes++ }}
		m.coverAll(rg)
		if passes != c.passes {
			t.Errorf("the second node has checked %s: %d passes, want %d", name, passes, c.passes)
		}
	}
}
