package ring

import (
	"math/rand/v2"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// fragmentLayout is a table of fragments under construction. Unlike in a layout, each slot has a meaning (the index of
// the fragment), and the dispersion is a condition that no move may break. Devices are numbered by their index.
type fragmentLayout struct {
	ring    *Ring
	devices []Device // those of the ring, with their weights for fragments
	width   int
	table   []int
	over    []float64 // by device: its number of slots minus its fair share
	// by slot: the fragments have to be written anyway, so that another choice of the device costs nothing
	empty []bool
}

// newFragmentLayout returns a layout for the code and the devices of next, keeping the assignments from prev that are
// still valid. prev may be nil.
func newFragmentLayout(prev, next *Ring) *fragmentLayout {
	l := &fragmentLayout{
		ring: next, devices: next.forFragments(), width: next.code.Width(), over: make([]float64, len(next.devices)),
	}
	l.table = slices.Repeat([]int{none}, next.MainPartitions()*l.width)
	l.empty = make([]bool, len(l.table))
	l.subtractShares()
	for p := 0; prev != nil && p < next.MainPartitions(); p++ {
		for slot, d := range next.indexes(prev.FragmentDevices(blobref.Partition(p))) {
			if slot < l.width && d != none && next.devices[d].AcceptsData() && l.fits(p, slot, d) {
				l.set(p, slot, d)
			}
		}
	}
	return l
}

// subtractShares subtracts each device's fair share from l.over. It divides the slots by weight, as far as the limits
// of zones and failure domains allow.
func (l *fragmentLayout) subtractShares() {
	r, root := l.ring, new(tier)
	zones, domains := make(map[int]*tier), make(map[int]*tier)
	child := func(parent *tier, all map[int]*tier, n int) *tier {
		if all[n] == nil {
			all[n] = new(tier)
			parent.children = append(parent.children, all[n])
		}
		return all[n]
	}
	for i, d := range l.devices {
		if d.AcceptsData() {
			zone := child(root, zones, r.domains.zone[i])
			zone.weight += d.Weight
			child(zone, domains, r.domains.of[i]).weight += d.Weight
		}
	}
	perZone := l.width
	if r.domains.zoned {
		perZone = int(r.code.Parity)
	}
	spread(float64(l.width), root.children,
		func(t *tier) (float64, float64, float64) { return t.weight, 0, float64(min(len(t.children), perZone)) },
		func(zone *tier, share float64) {
			spread(share, zone.children, func(t *tier) (float64, float64, float64) { return t.weight, 0, 1 },
				func(t *tier, share float64) { t.share = share })
		})
	for i, d := range l.devices {
		t := domains[r.domains.of[i]]
		if d.AcceptsData() {
			l.over[i] -= float64(r.MainPartitions()) * t.share * d.Weight / t.weight
		}
	}
}

func (l *fragmentLayout) row(p int) []int { return l.table[p*l.width : (p+1)*l.width] }

func (l *fragmentLayout) fits(p, slot, d int) bool {
	return l.ring.domains.fits(d, l.row(p), slot, l.ring.code)
}

func (l *fragmentLayout) set(p, slot, d int) {
	if old := l.row(p)[slot]; old != none {
		l.over[old]--
	}
	l.row(p)[slot] = d
	l.over[d]++
}

// fill assigns each empty slot of a partition to a device for which ok is true. The choice is random, with a chance in
// proportion to a device's remaining share, so that every device shares partitions with all others, and all help to
// repair it.
func (l *fragmentLayout) fill(p int, rng *rand.Rand, ok func(slot int, d *Device) bool) {
	for slot, old := range l.row(p) {
		chosen, total := none, 0.0
		for d := 0; old == none && d < len(l.over); d++ {
			if ok(slot, &l.devices[d]) && l.fits(p, slot, d) {
				// This is weighted reservoir sampling. A device at or above its share keeps a tiny chance.
				chance := max(-l.over[d], 1e-3)
				if total += chance; rng.Float64()*total <= chance {
					chosen = d
				}
			}
		}
		if chosen != none {
			l.set(p, slot, chosen)
			l.empty[p*l.width+slot] = true
		}
	}
}

// balance moves at most one slot of each partition from a device above its share to a device below, and returns the
// number of moves. If onlyEmpty is set, it moves only empty slots, and otherwise only in partitions that have none.
func (l *fragmentLayout) balance(onlyEmpty bool) (moves int) {
	for p := range l.ring.MainPartitions() {
		empty := l.empty[p*l.width : (p+1)*l.width]
		if slices.Contains(empty, true) != onlyEmpty {
			continue
		}
		slot, to, gain := none, none, 1.01 // with a smaller difference, a move would only reverse the imbalance
		for i, a := range l.row(p) {
			if a == none || l.over[a] <= 0 || empty[i] != onlyEmpty {
				continue
			}
			for b, over := range l.over {
				if over < 0 && l.over[a]-over > gain && l.fits(p, i, b) {
					slot, to, gain = i, b, l.over[a]-over
				}
			}
		}
		if to != none {
			l.set(p, slot, to)
			moves++
		}
	}
	return moves
}

// complete moves slots from overloaded devices to d, a failed device that has returned, until it has its fair share. It
// gets no more than its share of the occupied (non-empty) partitions.
func (l *fragmentLayout) complete(d int, occupied map[blobref.Partition]bool) {
	share, has := -l.over[d], 0.0
	for i, holder := range l.table {
		if holder == d {
			share++
			if occupied[blobref.Partition(i/l.width)] {
				has++
			}
		}
	}
	// lacks is the number of occupied partitions that d may still take.
	lacks := share*float64(len(occupied))/float64(l.ring.MainPartitions()) - has
	for _, withData := range []bool{true, false} {
		for i, holder := range l.table {
			p, slot := i/l.width, i%l.width
			if occupied[blobref.Partition(p)] == withData && (lacks >= 1 || !withData) && l.over[d] <= -1 &&
				holder != none && l.over[holder] >= 1 && l.fits(p, slot, d) {
				l.set(p, slot, d)
				lacks--
			}
		}
	}
}

// placeFragments sets the table of fragments of the next ring.
func (b *Builder) placeFragments(next *Ring, rng *rand.Rand) {
	var before blobref.Code
	if b.prev != nil {
		before = b.prev.code
	}
	if next.code.IsZero() {
		return
	}
	l, same := newFragmentLayout(b.prev, next), next.code == before
	for d := range next.devices {
		for _, h := range b.held[next.devices[d].ID] {
			p, slot := int(h.Partition), int(h.Fragment.Index)
			if h.Fragment.Code == next.code && p < next.MainPartitions() && l.over[d] < 0 && l.fits(p, slot, d) {
				l.set(p, slot, d)
			}
		}
	}
	for d := range next.devices {
		if _, returns := b.held[next.devices[d].ID]; returns && same && b.occupied != nil {
			l.complete(d, b.occupied)
		}
	}
	for p := range next.MainPartitions() {
		row := l.row(p)
		if !same { // the same devices as far as possible, because readers look there first
			rng.Shuffle(len(row), func(i, j int) { row[i], row[j] = row[j], row[i] })
		}
		l.fill(p, rng, func(_ int, d *Device) bool { return d.AcceptsData() })
	}
	if !same {
		l.empty = slices.Repeat([]bool{true}, len(l.empty))
	}
	// First balance the slots that must be written anyway, then take one step that moves data.
	for l.balance(true) > 0 {
	}
	l.balance(false)
	for p := range blobref.Partition(next.MainPartitions()) {
		if same { // only then can slots be left for failed devices
			was := b.prev.FragmentDevices(p)
			l.fill(int(p), rng, func(slot int, d *Device) bool { return d.counts() && d.ID == was[slot] })
			l.fill(int(p), rng, func(_ int, d *Device) bool { return d.counts() })
		}
		for _, d := range l.row(int(p)) {
			next.fragments = append(next.fragments, next.devices[d].ID)
		}
	}
}

// pendingFragments returns the number of slots that the next step would move.
func (r *Ring) pendingFragments() int {
	if r.code.IsZero() {
		return 0
	}
	return newFragmentLayout(r, r).balance(false)
}
