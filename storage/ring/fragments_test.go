package ring_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// codedRing returns a ring with a device for each word, whose first letter is the zone and whose rest is the node.
func codedRing(t *testing.T, power int, devices string) *ring.Ring {
	b := testutil.MustGet(ring.New(ring.Config{Power: power, Replicas: 3, Coding: ring.Coding{On: true}}))(t)
	for word := range strings.FieldsSeq(devices) {
		testutil.MustGet(b.Add(ring.Device{Zone: word[:1], Node: word[1:], Weight: 1}))(t)
	}
	r, _, err := b.Build(time.Now(), 1)
	testutil.Must(t, err)
	return r
}

// changeCoded applies a change and all further steps, and returns the ring and the number of fragments that moved.
func changeCoded(t *testing.T, r *ring.Ring, change func(*ring.Builder) error) (_ *ring.Ring, moves int) {
	t.Helper()
	b := r.Edit()
	testutil.Must(t, change(b))
	for step := range 50 {
		next, plan, err := b.Build(time.Now(), 1)
		testutil.Must(t, err)
		r = testutil.MustGet(ring.Decode(next.Append(nil)))(t)
		if !bytes.Equal(r.Append(nil), next.Append(nil)) ||
			!slices.Equal(r.FragmentDevices(1), next.FragmentDevices(1)) {
			t.Fatal("the decoded ring differs")
		}
		moves += len(plan.FragmentMoves)
		if step > 0 && len(plan.FragmentMoves) == 0 {
			return r, moves
		}
		b = r.Edit()
	}
	t.Fatal("fragments still move after 50 steps")
	return nil, 0
}

func TestCodeFollowsTheFailureDomains(t *testing.T) {
	for devices, want := range map[string]string{
		"a1 a1": "", "a1 a1 a1": "2+1", "a1 a1 a1 a1 a1 a1": "4+2", "a1 a1 a1 a2 a2 a2": "",
		"a1 a1 a2 a2 a3 a3": "2+1", "a1 a2 a3 a4": "2+1", "a1 a2 a3 a4 a5": "3+2", "a1 a2 a3 a4 a5 a6 a7": "4+2",
		"a1 b2 c3": "2+1", "a1 a2 b3 b4 c5 c6": "4+2", "a1 a2 a3 b4 b5 c6": "3+2",
		"a1 a2 a3 b4 b5 b6": "", // no code survives the loss of a zone
		"a1 a2 a3 b4 c5":    "", // 2+1 would not survive two nodes
	} {
		if got := codedRing(t, 4, devices).Code().String(); got != want {
			t.Errorf("devices %s have the code %q, want %q", devices, got, want)
		}
	}
}

func TestOnlyARemovalNarrowsTheCode(t *testing.T) {
	r, moves := changeCoded(t, codedRing(t, 6, "a1 a2 a3 a4 a5 a6"), func(b *ring.Builder) error { return b.Fail(2) })
	if r.Code().String() != "4+2" || moves != 0 {
		t.Errorf("after a failure: code %v and %d moves, want 4+2 and none", r.Code(), moves)
	}
	if r, _ = changeCoded(t, r, func(b *ring.Builder) error { return b.Remove(2) }); r.Code().String() != "3+2" {
		t.Errorf("after the removal: code %v, want 3+2", r.Code())
	}
}

func TestNewDeviceChangesTheCodeOnlyIfRedundancyIsMissing(t *testing.T) {
	for _, c := range []struct{ devices, added, want string }{
		{"a1 a2 a3", "b4", "2+1"}, {"a1 a2 a3 a4", "a5", "2+1"}, {"a1 a2 b3", "c4", ""},
		{"a1 a1", "a1", "2+1"}, {"a1 a2", "a3", "2+1"}, {"a1 a1 a1", "a2", ""},
	} {
		r, _ := changeCoded(t, codedRing(t, 4, c.devices), func(b *ring.Builder) error {
			_, err := b.Add(ring.Device{Zone: c.added[:1], Node: c.added[1:], Weight: 1})
			return err
		})
		if r.Code().String() != c.want {
			t.Errorf("%+v: the code is %q", c, r.Code())
		}
	}
}

func TestFailureConvertsNoReplicas(t *testing.T) {
	r, _ := changeCoded(t, codedRing(t, 4, "a1 a2 a3 b4 c5"), func(b *ring.Builder) error { return b.Fail(2) })
	if !r.Code().IsZero() {
		t.Errorf("after a failure: code %v, want replicas as before", r.Code())
	}
}

func TestBadCodingIsRefused(t *testing.T) {
	for _, text := range []string{"", "on", "0+0", "1+1", "4+0", "17+2", "4+5", "4+2x", "04+2", "260+2", "4+2"} {
		c, err := ring.ParseCoding(text)
		if err == nil {
			err = codedRing(t, 2, "a1 a2 a3 a4 a5 a5").Edit().SetCoding(c)
		}
		if !errors.Is(err, ring.ErrInvalid) {
			t.Errorf("the code %q on five nodes: %v, want ErrInvalid", text, err)
		}
	}
}

func TestFragmentsAreBalancedWithFewMoves(t *testing.T) {
	const slots = 6 << 10
	r := codedRing(t, 10, "a1 a1 a2 a2 a3 a3 a4 a4 a5 a5 a6 a6 a7 a7 a8")
	for _, step := range []struct {
		devices, least float64
		change         func(*ring.Builder) error
	}{
		{16, slots / 16, func(b *ring.Builder) error {
			_, err := b.Add(ring.Device{Zone: "a", Node: "9", Weight: 1})
			return err
		}},
		{15, slots / 16, func(b *ring.Builder) error { return b.Fail(3) }},
		{14, slots / 15, func(b *ring.Builder) error { return b.Drain(15) }},
	} {
		var moves int
		if r, moves = changeCoded(t, r, step.change); float64(moves) > 1.1*step.least {
			t.Errorf("to %v devices: %d moves, want about %v", step.devices, moves, step.least)
		}
		held := make(map[blobref.DeviceID]float64)
		for p := range blobref.Partition(r.Partitions()) {
			for _, id := range r.FragmentDevices(p) {
				held[id]++
			}
		}
		for id, n := range held {
			if math.Abs(n-slots/step.devices) > 2 {
				t.Errorf("device %d of %v has %v slots, want %.0f", id, step.devices, n, slots/step.devices)
			}
		}
	}
}

func TestRandomChangesKeepFragmentsApart(t *testing.T) {
	for n := 1; n <= 8; n++ {
		zones, keepCode := 1+(n-1)%4, n > 4
		rng := rand.New(rand.NewPCG(uint64(n), 1))
		r := codedRing(t, 5, "0first 0second") // these two always work
		for range 150 {
			r, _ = changeCoded(t, r, func(b *ring.Builder) error {
				if keepCode {
					b.Finish()
				} else {
					b.ChooseCode()
				}
				if id := r.All()[rng.IntN(len(r.All()))].ID; id > 2 && rng.IntN(5) > 0 {
					changes := []func(blobref.DeviceID) error{b.Fail, b.Drain, b.Activate, b.Remove, b.Remove}
					return changes[rng.IntN(5)](id)
				}
				n, weight := rng.IntN(8), 1+9*rng.Float64()
				_, err := b.Add(ring.Device{Zone: fmt.Sprint(n % zones), Node: fmt.Sprint(n), Weight: weight})
				return err
			})
			zoned := slices.ContainsFunc(r.All(), func(d ring.Device) bool { return d.AcceptsData() && d.Zone != "0" })
			zoned = zoned && (!keepCode || r.Code() == r.BestCode())
			for p := range blobref.Partition(r.Partitions()) {
				ids, inZone := r.FragmentDevices(p), make(map[string]uint8)
				for _, id := range ids {
					d, _ := r.Device(id)
					inZone[d.Zone]++
					if d.State == ring.Draining || zoned && inZone[d.Zone] > r.Code().Parity ||
						r.NodesOf(ids) != len(ids) {
						t.Fatalf("code %v has partition %d on %v of %+v", r.Code(), p, ids, r.All())
					}
				}
			}
		}
	}
}

// Only every tenth partition has data. A device that returns must end with its share of those, whatever it still holds.
func TestReturnKeepsASparseRingBalanced(t *testing.T) {
	build := func(b *ring.Builder) *ring.Ring {
		b.Finish()
		rg, _, err := b.Build(time.Now(), 1)
		testutil.Must(t, err)
		return rg
	}
	b := testutil.MustGet(ring.New(ring.Config{Power: 12, Replicas: 3, Coding: ring.Coding{On: true}}))(t)
	for i := range 6 {
		testutil.MustGet(b.Add(ring.Device{Node: fmt.Sprint(i / 2), Name: fmt.Sprint(i), Weight: 1}))(t)
	}
	occupied := make(map[blobref.Partition]bool)
	heldIn := func(rg *ring.Ring) (held []ring.Held) {
		for p := blobref.Partition(0); p < 4000; p += 10 {
			occupied[p] = true
			if i := slices.Index(rg.FragmentDevices(p), 1); i >= 0 {
				f := blobref.Fragment{Code: rg.Code(), Index: uint8(i)}
				held = append(held, ring.Held{Partition: p, Fragment: f})
			}
		}
		return held
	}
	first := build(b)
	b = first.Edit()
	testutil.Must(t, b.MarkAbsent(1))
	without := build(b)
	for _, held := range [][]ring.Held{heldIn(first), nil} {
		b = without.Edit()
		b.SetOccupied(occupied)
		testutil.Must(t, b.Return(1, held))
		if n := len(heldIn(build(b))); n < 180 || n > 220 {
			t.Errorf("a device that held %d of 400 partitions with data has %d, want half", len(held), n)
		}
	}
}
