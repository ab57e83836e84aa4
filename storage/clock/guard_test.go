package clock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/clock"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const day = 24 * time.Hour

type region struct {
	*testing.T
	now   time.Time // the true time
	store kv.Store
	nodes []*node
}

type node struct {
	*clock.Guard
	r               *region
	id              string
	off             time.Duration // of the wall clock
	booted, started time.Time
	down            bool
}

func (n *node) Clocks() (time.Time, time.Duration) { return n.r.now.Add(n.off), n.r.now.Sub(n.started) }
func (n *node) Boot() (string, time.Duration)      { return n.id + n.booted.String(), n.r.now.Sub(n.booted) }

func (n *node) ask(context.Context) (samples []clock.Sample, others int) {
	for _, o := range n.r.nodes {
		if o != n && !o.down {
			samples = append(samples, o.Sample())
		}
	}
	return samples, len(n.r.nodes) - 1
}

func (n *node) restart() {
	n.started, n.down = n.r.now, false
	n.Guard = testutil.MustGet(clock.Open(n.r.Context(), clock.Config{
		Store: n.r.store, Node: n.id, SamplePeers: n.ask, Machine: n, Logger: slog.New(slog.DiscardHandler),
	}))(n.r)
}

func (n *node) rebootAfter(d time.Duration) {
	n.r.now = n.r.now.Add(d)
	n.booted = n.r.now
	n.restart()
}

func newRegion(t *testing.T, nodes int) (*region, *node) {
	r := &region{T: t, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), store: localtest.Open(t, vfs.NewMem())}
	for range nodes {
		r.join(0)
	}
	return r, r.nodes[0]
}

func (r *region) join(off time.Duration) {
	n := &node{r: r, id: fmt.Sprint(len(r.nodes)), off: off}
	r.nodes = append(r.nodes, n)
	n.rebootAfter(time.Second)
}

// want lets the nodes compare their clocks, and checks the doubts of the first nodes.
func (r *region) want(when string, doubts ...error) {
	r.Helper()
	for range 3 {
		r.now = r.now.Add(time.Second)
		for _, n := range r.nodes {
			if !n.down {
				n.Check(r.Context())
			}
		}
	}
	for i, want := range doubts {
		if got := r.nodes[i].Time().Untrusted; !errors.Is(got, want) {
			r.Fatalf("%s, the doubt of node %d is %v, want %v", when, i, got, want)
		}
	}
}

func TestJumpIsDoubtedAtOnceAndAfterRestarts(t *testing.T) {
	for _, jump := range []time.Duration{time.Hour, -time.Hour, 400 * day, -400 * day} {
		r, n := newRegion(t, 1)
		n.off = jump
		if now := n.Time(); now.Passed(r.now.Add(-999*day)) || now.Latest.Before(r.now) || !now.Steady.Equal(r.now) {
			t.Errorf("just after a jump of %v at %v the time is %+v", jump, r.now, now)
		}
		n.restart() // before any check has seen the jump
		r.want("after a restart", clock.ErrJumped)
		n.rebootAfter(day)
		r.want("after a reboot", clock.ErrJumped)
		n.off = 0
		r.want("after the clock has returned", nil)
		n.off = jump
		testutil.Must(t, n.Confirm(t.Context()))
		n.restart()
		r.want("after a confirmation", nil)
		n.off += jump
		r.want("after the next jump", clock.ErrJumped)
	}
}

func TestSmallJumpsEndNothingEarlyAndAddUp(t *testing.T) {
	r, n := newRegion(t, 1)
	n.off = 4 * time.Minute
	r.want("after a small jump", nil)
	if n.Time().Passed(r.now.Add(time.Second)) {
		t.Error("a small jump has ended a period early")
	}
	r.now = r.now.Add(day)
	r.want("a day later", nil)
	n.off += 4 * time.Minute
	r.want("after a small jump on the next day", nil)
	n.off += 4 * time.Minute
	r.want("after two small jumps in a row", clock.ErrJumped)
}

func TestOnlyALongStopIsDoubted(t *testing.T) {
	r, n := newRegion(t, 1)
	n.rebootAfter(6 * day)
	r.want("after a stop of days", nil)
	r.now, n.started = r.now.Add(day), n.started.Add(day)
	r.want("after a suspend", nil)
	n.off = -9000 * day
	n.rebootAfter(day)
	r.want("after a boot without a battery", clock.ErrJumped)
	n.off = 0
	r.want("after the clock was set", nil)
	n.rebootAfter(14 * day)
	n.rebootAfter(time.Minute)
	r.want("after a stop of weeks", clock.ErrJumped)
}

func TestMajorityDecides(t *testing.T) {
	r, a := newRegion(t, 3)
	b, c := r.nodes[1], r.nodes[2]
	a.off, b.down, c.down = 3*day, true, true
	a.rebootAfter(time.Minute)
	r.want("without other nodes", clock.ErrNotCompared)
	b.down, c.down = false, false
	r.want("with one wrong clock", clock.ErrOutvoted, nil, nil)
	if err := a.Confirm(t.Context()); !errors.Is(err, clock.ErrOutvoted) || !a.Time().Latest.Equal(r.now) {
		t.Errorf("Confirm returned %v, and the time is %+v; want ErrOutvoted and %v", err, a.Time(), r.now)
	}
	a.off = 0
	a.rebootAfter(30 * day)
	r.want("after a long stop of one node", nil, nil, nil)

	a.off, b.off = day, day
	r.want("after two nodes have jumped", clock.ErrJumped, clock.ErrJumped, clock.ErrDisputed)
	c.off = day
	r.want("after all have jumped", clock.ErrJumped, clock.ErrJumped, clock.ErrJumped)
	r.join(day)
	r.join(day)
	r.want("with new nodes", clock.ErrJumped, clock.ErrJumped, clock.ErrJumped, clock.ErrJumped, clock.ErrJumped)
	testutil.Must(t, b.Confirm(t.Context()))
	r.want("after a confirmation", nil, nil, nil, nil, nil)
}

func TestOperatorDecidesBetweenTwoNodes(t *testing.T) {
	r, a := newRegion(t, 2)
	b := r.nodes[1]
	b.off = day
	b.rebootAfter(time.Minute)
	r.want("while they disagree", clock.ErrDisputed, clock.ErrDisputed)
	testutil.Must(t, a.Confirm(t.Context()))
	a.restart()
	r.want("after a confirmation", nil, clock.ErrOutvoted)
	b.off = 0
	r.want("after the clock was set", nil, nil)
	b.off = day
	r.want("at the next disagreement", clock.ErrDisputed, clock.ErrJumped)
}
