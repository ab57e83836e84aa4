//go:build long

package cluster

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

var (
	second = flag.Bool("faults.second", false, "add second failures, long absences, damage and operator commands to "+
		"TestFaults, and test each promise of the status by stopping nodes")
	nodes = flag.Int("faults.nodes", 3, "nodes with a store in TestFaults")
)

// addLike starts a new node in the cluster of m, with the settings of model.
func (m *node) addLike(model *node) *node { return m.add(model.opts.Args[2:]...) } // without its name

// replaceFirst replaces the first node, which is lost. Among five nodes the new node joins before the removal.
// Otherwise the bodies would get the code 2+1, and keep that code until "aureole ring code".
func replaceFirst(all []*node) {
	lost := all[0]
	if len(all) < 5 {
		all[1].removeLost(lost)
		all[0] = all[2].addLike(lost)
	} else {
		all[0] = all[2].addLike(lost)
		all[1].removeLost(lost)
	}
}

func secondFaults() []fault {
	return []fault{
		{"two killed", func(t *testing.T, all []*node, last func()) {
			all[0].Kill()
			all[1].Kill()
			last()
			testutil.Must(t, all[0].Launch())
			testutil.Must(t, all[1].Launch())
		}},
		{"one frozen and one full", func(t *testing.T, all []*node, last func()) {
			testutil.Must(t, all[0].Signal(syscall.SIGSTOP))
			free := all[1].fillDisk()
			last()
			free()
			testutil.Must(t, all[0].Signal(syscall.SIGCONT))
			all[1].Kill() // a device whose index could not be written needs a restart
			testutil.Must(t, all[1].Launch())
		}},
		{"long absence", func(t *testing.T, all []*node, last func()) {
			all[0].Kill()
			all[1].awaitFailedDevice()
			last()
			testutil.Must(t, all[0].Launch())
		}},
		{"emptied directory", func(t *testing.T, all []*node, last func()) {
			all[0].wipe()
			wantError(t, all[0].Start(), "exited before it was ready")
			last()
			for _, m := range all[1:] { // the checker may have restarted some
				testutil.Must(t, m.WaitReady())
			}
			replaceFirst(all)
		}},
		{"damaged store", func(t *testing.T, all []*node, last func()) {
			all[0].cli("admin", "compact") // so that the store has tables
			all[0].Kill()
			all[0].flipBits("store", true)
			testutil.Must(t, all[0].Start())
			_, _ = all[0].CLI("admin", "scrub") // finds what no read has met yet; the node may stop meanwhile
			last()
		}},
		{"rotation of the master key", func(t *testing.T, all []*node, last func()) {
			all[0].Kill() // it gets the key when it returns
			testutil.EventuallySucceeds(t, "rotate", func() error {
				_, err := all[1].CLI("admin", "master-key", "rotate")
				return err
			})
			last()
			testutil.Must(t, all[0].Launch())
		}},
		{"commands at once", func(t *testing.T, all []*node, last func()) {
			var commands sync.WaitGroup
			for i, m := range all { // most of them are refused
				commands.Go(func() { _, _ = m.CLI("cluster", "drain", m.name) })
				commands.Go(func() { _, _ = m.CLI("ring", "drain", fmt.Sprint(i+1)) })
			}
			commands.Go(func() { _, _ = all[0].CLI("cluster", "promote", all[1].name) })
			commands.Wait()
			all[0].want(200, wire.Request{Method: "PUT", Path: "/bucket1/drained", Body: body(2)})
			last()
			for _, m := range all {
				testutil.EventuallySucceeds(t, "promote", func() error {
					_, err := m.CLI("cluster", "promote", m.name)
					return err
				})
			}
		}},
	}
}

func (m *node) awaitFailedDevice() {
	testutil.EventuallySucceeds(m.t, "a device is marked failed", func() error {
		r, err := m.Ring()
		for _, d := range r.Devices {
			if d.State == "failed" {
				return nil
			}
		}
		time.Sleep(500 * time.Millisecond)
		return fmt.Errorf("the ring is %+v, %v", r, err)
	})
}

// TestStatusKeepsItsPromises is a short history with each second fault once. See -faults.second for longer ones.
func TestStatusKeepsItsPromises(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			n := newNemesis(t, testutil.Seed(t, *seed), nodes, true)
			n.kinds = slices.DeleteFunc(n.kinds, func(f fault) bool {
				return !slices.ContainsFunc(secondFaults(), func(s fault) bool { return s.name == f.name })
			})
			n.rounds = len(n.kinds)
			runHistory(t, n)
		})
	}
}

func TestAbsentNodeReturnsByItselfAndLearnsTheDeletes(t *testing.T) {
	a, b, c := three(t, "--device-timeout", "3s", "--delete-grace", "2s", harness.NoJournal)
	a.fill(0, 35)
	each := func(blobs int64) func(harness.Cluster) bool {
		return func(s harness.Cluster) bool {
			return s.Nodes[0].Blobs == blobs && s.Nodes[1].Blobs == blobs && s.Nodes[2].Blobs == blobs &&
				s.Tolerates == 1 && s.Healthy()
		}
	}
	testutil.MustGet(a.ClusterWhen(waitTimeout, each(15)))(t)
	c.Kill()
	a.awaitFailedDevice()
	for n := 7; n < 35; n++ {
		b.want(204, wire.Request{Method: "DELETE", Path: fmt.Sprint("/data/", n)})
	}
	testutil.MustGet(a.ClusterWhen(waitTimeout, func(s harness.Cluster) bool { return s.Nodes[0].Blobs == 3 }))(t)
	a.cli("admin", "gc") // the collector has forgotten the deletes, too
	copied := func() (sum float64) {
		for _, m := range []*node{a, b} {
			n, _, err := m.SumMetric("aureole_repair_replicated_blobs_total")
			testutil.Must(t, err)
			sum += n
		}
		return sum
	}
	before := copied()
	testutil.Must(t, c.Start())
	testutil.MustGet(a.ClusterWhen(waitTimeout, each(3)))(t)
	if after := copied(); after != before {
		t.Errorf("the return of the node has copied %v replicas, want none", after-before)
	}
	a.Kill()
	c.check(7)
	c.fill(35, 42)
}
