package cluster

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	membership "github.com/aureole-cloud/aureole/storage/cluster"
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
	reports := map[string]report{"a": {Ring: 7, Counted: m.storing()}, "b": {}}
	if n := pendingIn(reports, 7); n != 0 {
		t.Errorf("while all nodes with the store respond, %d replicas are pending, want 0", n)
	}
	delete(reports, "b")
	if n := pendingIn(reports, 7); n != -1 {
		t.Errorf("after the failure of a node, %d replicas are pending, want -1 for unknown", n)
	}
}
