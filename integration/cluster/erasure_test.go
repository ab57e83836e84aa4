//go:build long

package cluster

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

var erasureKills = flag.Int("erasure.kills", 3, "kills in each stage of TestKillsLoseNoErasureCodedObject")

func (m *node) settleWith(code string, tolerates int) {
	m.t.Helper()
	if r := m.settle().Redundancy; r.Code != code || r.Tolerates != tolerates {
		m.t.Fatalf("the redundancy is %+v, want the code %q and %d losses", r, code, tolerates)
	}
}

// largeObjects has the objects whose upload was begun, and whether each was acknowledged.
type largeObjects struct {
	next  atomic.Int64
	begun sync.Map
}

func largeBody(n int64) []byte { return harness.Bytes(uint64(n), 600_000+int(n%5)*700_001) }

func (o *largeObjects) put(m *node) bool {
	n, to := o.next.Add(1), m.target()
	reply, err := to.Do(&wire.Request{Method: "PUT", Path: fmt.Sprint("/data/large", n), Body: largeBody(n)})
	ok := err == nil && reply.Status == 200
	o.begun.Store(n, ok)
	return ok
}

func (o *largeObjects) check(m *node) {
	m.t.Helper()
	for n, acknowledged := range o.begun.Range {
		got := do(m.t, m.target(), wire.Request{Method: "GET", Path: fmt.Sprint("/data/large", n)})
		if !bytes.Equal(got.Body, largeBody(n.(int64))) && (acknowledged.(bool) || got.Status != 404) {
			m.t.Fatalf("object %d through %s: status %d and %d bytes", n, m.name, got.Status, len(got.Body))
		}
	}
}

// killDuringRepair waits until a node of the cluster is repairing, and then kills and restarts one node or all.
func killDuringRepair(t *testing.T, all []*node, round int) {
	testutil.Eventually(t, "a node that repairs", func() bool {
		for _, m := range all {
			if left, _ := m.Metric("aureole_repair_remaining_blobs"); left > 0 {
				return true
			}
		}
		return false
	})
	time.Sleep(rand.N(100 * time.Millisecond))
	killAndRestart(t, all, round)
}

func killAndRestart(t *testing.T, all []*node, round int) {
	if round%2 == 1 {
		all = all[rand.N(len(all)):][:1]
	}
	for _, m := range all {
		m.Kill()
	}
	for _, m := range all {
		testutil.Must(t, m.Launch())
	}
	for _, m := range all {
		testutil.Must(t, m.WaitReady())
	}
}

func TestKillsLoseNoErasureCodedObject(t *testing.T) {
	for code, parity := range map[string]int{"2+1": 1, "4+2": 2} {
		t.Run(code, func(t *testing.T) {
			a := alone(t)
			all := []*node{a}
			for range 3 * parity { // and a spare node
				all = append(all, a.add())
			}
			a.fill(0, 0)
			a.settleWith(code, parity)
			var objects largeObjects
			for round := range *erasureKills {
				var writers sync.WaitGroup
				var stop atomic.Bool
				goal := objects.next.Load() + 150/int64(*erasureKills)
				for _, m := range all {
					writers.Go(func() {
						for !stop.Load() && objects.put(m) {
						}
					})
				}
				testutil.Eventually(t, "uploads", func() bool { return objects.next.Load() >= goal })
				stop.Store(true)
				killAndRestart(t, all, round)
				writers.Wait()
				a.settleWith(code, parity)
			}
			objects.check(a)

			for round := range *erasureKills {
				a.cli("ring", "code", "off")
				killDuringRepair(t, all, round)
				a.cli("ring", "code", "auto") // before the conversion has ended
				objects.check(all[1])
				a.cli("ring", "code", "off")
				a.settleWith("", 2)
				a.cli("ring", "code", "auto")
				killDuringRepair(t, all, round)
				a.settleWith(code, parity)
			}

			for round := range *erasureKills {
				lost := all[len(all)-1]
				lost.Kill()
				all = all[:len(all)-1]
				a.removeLost(lost)
				killDuringRepair(t, all, round)
				all = append(all, a.add())
				a.settleWith(code, parity)
			}
			for _, m := range all[1:][:parity] {
				m.Kill()
			}
			objects.check(a)
			t.Logf("%d objects, %d kills", objects.next.Load(), 4**erasureKills)
		})
	}
}

func TestEveryNodeRepairsAndTheStatusShowsIt(t *testing.T) {
	a, b, c := three(t, "--repair-share", "1")
	d := a.add()
	a.fill(0, 1)
	a.settleWith("2+1", 1)
	var objects largeObjects
	for range 150 {
		if !objects.put(a) {
			t.Fatal("an upload has failed")
		}
	}
	var stop atomic.Bool
	var client sync.WaitGroup
	defer client.Wait()
	defer stop.Store(true)
	client.Go(func() { // through one node, for which all must yield
		for to := b.target(); !stop.Load(); time.Sleep(10 * time.Millisecond) {
			_, _ = to.Do(&wire.Request{Method: "HEAD", Path: "/data/0"})
		}
	})
	d.Kill()
	a.removeLost(d)
	testutil.EventuallySucceeds(t, "the progress", func() error {
		out := c.cli("cluster", "status")
		for _, want := range []string{"coding: 2+1", "tolerated: 0", "repair: rebuilding", "blobs left, about"} {
			if !strings.Contains(out, want) {
				return fmt.Errorf("%q is not in:\n%s", want, out)
			}
		}
		return nil
	})
	stop.Store(true)
	a.settleWith("2+1", 1)
	for _, m := range []*node{a, b, c} {
		if n := testutil.MustGet(m.Metric("aureole_repair_replicated_blobs_total"))(t); n < 10 {
			t.Errorf("node %s has rebuilt %v of about 110 fragments", m.name, n)
		}
	}
	a.Kill()
	objects.check(b)

	b.Kill()
	c.Kill()
	if out := c.cli("cluster", "recover", "--accept-loss"); !strings.Contains(out, "100 % of the partitions") {
		t.Errorf("recover with one fragment of each body says:\n%s", out)
	}
	testutil.Must(t, c.serve())
	c.check(1)
	c.want(500, wire.Request{Method: "GET", Path: "/data/large1"})
}
