//go:build long

package drives

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// fill writes objects of 4 MiB until n are written or one is refused, and returns their number.
func (s *server) fill(prefix string, n int) int {
	data := harness.Bytes(1, 4<<20)
	to := s.Target()
	for i := range n {
		r, err := to.Do(&wire.Request{Method: "PUT", Path: fmt.Sprint("/data/", prefix, i), Body: data})
		if err != nil || r.Status != 200 {
			return i
		}
	}
	return n
}

func (s *server) wantRefusal(text string, args ...string) {
	s.t.Helper()
	if out, err := s.CLI(args...); err == nil || !strings.Contains(out, text) {
		s.t.Fatalf("%v printed %q, want a refusal with %q", args, out, text)
	}
}

func TestNodeInASecondZoneTakesItsShareAndConvertsNothing(t *testing.T) {
	node := func(name, zone string, first *server) *server {
		return start(t, 1, faultfs.Tmpfs, append(asNode(t, name, first), "--node-zone", zone)...)
	}
	s := node("a1", "a", nil)
	node("a2", "a", s)
	node("a3", "a", s)
	s.put(6)
	if n := s.fill("old", 90); n != 90 {
		t.Fatalf("%d of 90 uploads have succeeded", n)
	}
	plan := s.cli("cluster", "plan", "join", "--zone", "b")
	node("b1", "b", s)
	if out := s.cli("ring"); !strings.Contains(out, "erasure coding: 2+1") || !strings.Contains(plan, "It fits") {
		t.Fatalf("the plan was:\n%s\nand the ring is:\n%s\nwant a plan that fits, and the same code", plan, out)
	}
	s.settle()
	for _, d := range testutil.MustGet(s.Ring())(t).Devices {
		if d.Bytes < 90<<20 || d.Bytes > 175<<20 {
			t.Errorf("device %d has %d MiB, want about a quarter of 540", d.ID, d.Bytes>>20)
		}
	}
	s.await("does NOT fit", "ring", "plan", "code", "auto")
	s.wantRefusal("would need", "ring", "code", "auto")
	s.check()
}

func TestNewDiskHelpsFullOnes(t *testing.T) {
	added := t.TempDir()
	faultfs.Tmpfs(t, added, 3*diskSize)
	s := start(t, 3, faultfs.Tmpfs)
	s.put(6)
	s.fill("old", 1000)
	s.cli("ring", "add", added)
	s.settle()
	if n := s.fill("new", 30); n != 30 {
		t.Fatalf("%d of 30 uploads have succeeded with the new disk", n)
	}
	s.wantRefusal("would need", "ring", "drain", "4")
	s.wantRefusal("would need", "ring", "weight", "4", "0.001")
	s.cli("ring", "fail", "4")
	s.check()
}

func TestServerGrowsToThreeNodesWithoutAConversion(t *testing.T) {
	s := start(t, 3, faultfs.Tmpfs, asNode(t, "a", nil)...)
	s.put(6)
	s.fill("old", 90)
	dir := t.TempDir()
	faultfs.Tmpfs(t, dir+"/data1", diskSize)
	second := harness.Options{Standalone: true, Dir: dir, Args: asNode(t, "b", s)}
	if b, err := harness.New(second); err == nil {
		b.Kill()
		t.Fatal("a node has joined that is too small for a replica of everything")
	} else if !strings.Contains(err.Error(), "aureole ring pause") {
		t.Fatalf("the join has failed with %v, want the advice to pause", err)
	}
	s.cli("ring", "pause")
	harness.Start(t, second)
	s.wantRefusal("would need", "ring", "resume")
	start(t, 1, faultfs.Tmpfs, asNode(t, "c", s)...)
	s.await("paused.*aureole ring resume", "status")
	for _, d := range testutil.MustGet(s.Ring())(t).Devices[3:] {
		if d.Bytes > 1<<20 {
			t.Errorf("device %d has got %d bytes during the pause", d.ID, d.Bytes)
		}
	}
	s.cli("ring", "resume")
	s.settle()
	s.check()
}
