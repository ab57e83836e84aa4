package ring

import (
	"math/rand/v2"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// none marks a slot of the table that has no device yet.
const none = -1

// layout is a partition-to-device table under construction. Devices are numbered by their index in Builder.devices.
//
// The penalty of a partition is how far the numbers of its replicas per zone and node are outside the bounds that
// the targets set: 0 is the best dispersion. No phase ever makes the penalty of a partition worse by a move.
type layout struct {
	parts, width int
	first        int // the ring's number of the partition that is 0 here
	devices      []Device
	leaf         []*tier
	zone, node   []*tier
	zoneOf       []int32
	nodeOf       []int32
	count        []int   // replicas on a device now
	table        []int32 // partition p: table[p*width : (p+1)*width]
	frozen       []bool  // partitions that must not move in this step
	isFresh      bool    // no replica is placed yet, so moves cost nothing
	rng          *rand.Rand

	// The numbers of replicas per zone and node of the current partition; see selectPartition.
	inZone, inNode []int
}

func newLayout(
	parts, replicas int, devices []Device, overload float64, rng *rand.Rand, counts map[blobref.DeviceID]int,
) *layout {
	l := &layout{
		parts: parts, devices: devices, rng: rng,
		zoneOf: make([]int32, len(devices)), nodeOf: make([]int32, len(devices)),
		count: make([]int, len(devices)), frozen: make([]bool, parts),
	}
	root, zones, nodes, leaves := tree(devices, counts)
	l.width = min(replicas, root.cap)
	l.leaf, l.zone, l.node = leaves, zones, nodes
	for i, t := range leaves {
		l.nodeOf[i] = int32(t.parent.index)
		l.zoneOf[i] = int32(t.parent.parent.index)
	}
	setTargets(root, leaves, parts, l.width, overload)
	l.table = make([]int32, parts*l.width)
	for i := range l.table {
		l.table[i] = none
	}
	l.inZone, l.inNode = make([]int, len(zones)), make([]int, len(nodes))
	return l
}

// row returns the slots of a partition.
func (l *layout) row(p int) []int32 { return l.table[p*l.width : (p+1)*l.width : (p+1)*l.width] }

// over returns how many replicas a device holds beyond its target. The result is negative if it holds too few.
func (l *layout) over(d int32) int { return l.count[d] - l.leaf[d].target }

// set puts device d into a slot of a partition.
func (l *layout) set(row []int32, slot int, d int32) {
	if old := row[slot]; old != none {
		l.count[old]--
	}
	row[slot] = d
	if d != none {
		l.count[d]++
	}
}

// selectPartition makes a partition the current one by counting its replicas per zone and node. deselectPartition
// resets the counts.
func (l *layout) selectPartition(row []int32) {
	for _, d := range row {
		if d != none {
			l.inZone[l.zoneOf[d]]++
			l.inNode[l.nodeOf[d]]++
		}
	}
}

func (l *layout) deselectPartition(row []int32) {
	for _, d := range row {
		if d != none {
			l.inZone[l.zoneOf[d]] = 0
			l.inNode[l.nodeOf[d]] = 0
		}
	}
}

// The penalty for a zone outweighs the penalties for any number of nodes.
const zonePenalty = 2 * MaxReplicas

// penaltyOf returns the penalty for n replicas in a tier: 1 for each missing or excess replica.
func penaltyOf(t *tier, n int) int { return max(0, n-t.upper) + max(0, t.lower-n) }

// delta returns how the penalty of the current partition changes if device b replaces device a. If a is none, b is
// added; if b is none, a is dropped.
func (l *layout) delta(a, b int32) int {
	zone := func(z int32, by int) int {
		n := l.inZone[z]
		return zonePenalty * (penaltyOf(l.zone[z], n+by) - penaltyOf(l.zone[z], n))
	}
	node := func(m int32, by int) int {
		n := l.inNode[m]
		return penaltyOf(l.node[m], n+by) - penaltyOf(l.node[m], n)
	}
	d := 0
	switch {
	case a == none:
		d = zone(l.zoneOf[b], +1) + node(l.nodeOf[b], +1)
	case b == none:
		d = zone(l.zoneOf[a], -1) + node(l.nodeOf[a], -1)
	default:
		if za, zb := l.zoneOf[a], l.zoneOf[b]; za != zb {
			d += zone(za, -1) + zone(zb, +1)
		}
		if na, nb := l.nodeOf[a], l.nodeOf[b]; na != nb {
			d += node(na, -1) + node(nb, +1)
		}
	}
	return d
}

// penalty returns the penalty of the current partition. Few tiers must have a replica in every partition, so iterating
// over all of them is cheap.
func (l *layout) penalty() int {
	sum := 0
	for i, t := range l.zone {
		sum += zonePenalty * penaltyOf(t, l.inZone[i])
	}
	for i, t := range l.node {
		sum += penaltyOf(t, l.inNode[i])
	}
	return sum
}

func has(row []int32, d int32) bool {
	for _, x := range row {
		if x == d {
			return true
		}
	}
	return false
}

// fresh fills an empty table by systematic sampling. The devices are laid out on a line, each as long as its target, in
// an order that keeps zones and nodes together and is shuffled for each partition. A comb with a random offset, whose
// teeth are one replica apart, picks the devices. So each tier gets the floor or the ceiling of its share, and the
// dispersion is optimal. The counts are right on average, and balance corrects the rest.
func (l *layout) fresh() {
	l.isFresh = true
	root := l.zone[0].parent
	for p := range l.parts {
		row := l.row(p)
		tooth, pos, slot := l.rng.IntN(l.parts), 0, 0
		var walk func(t *tier)
		walk = func(t *tier) {
			if pos+t.target <= tooth || slot == len(row) { // no tooth falls into this tier
				pos += t.target
				return
			}
			if len(t.children) == 0 {
				l.set(row, slot, int32(t.index))
				slot++
				tooth += l.parts
				pos += t.target
				return
			}
			c := t.children
			l.rng.Shuffle(len(c), func(i, j int) { c[i], c[j] = c[j], c[i] })
			for _, c := range c {
				walk(c)
			}
		}
		walk(root)
		l.rng.Shuffle(len(row), func(i, j int) { row[i], row[j] = row[j], row[i] })
	}
}

// load copies the table of the previous ring, without failed and removed devices and without replicas beyond the width.
// It freezes the partitions that have a time in moved, and those that drop a replica, so that a partition undergoes one
// change at a time.
func (l *layout) load(prev *Ring, moved []uint32) {
	index := make(map[blobref.DeviceID]int32, len(l.devices))
	for i := range l.devices {
		if l.devices[i].State != Failed {
			index[l.devices[i].ID] = int32(i)
		}
	}
	kept := make([]int32, 0, MaxReplicas)
	for p := range l.parts {
		l.frozen[p] = moved[l.first+p] != 0
		kept = kept[:0]
		for _, id := range prev.Devices(blobref.Partition(l.first + p)) {
			d, ok := index[id]
			if !ok {
				d = none
			}
			kept = append(kept, d)
		}
		row := l.row(p)
		// Keep every replica in its slot: fill the row with the first replicas, and put the others into the empty
		// slots.
		n := copy(row, kept)
		for _, d := range kept[n:] {
			if i := slotOf(row, none); d != none && i >= 0 {
				row[i], d = d, none
			}
			if d != none {
				l.dropWorstReplica(row, d)
				l.frozen[p] = true
			}
		}
		for _, d := range row {
			if d != none {
				l.count[d]++
			}
		}
	}
}

// dropWorstReplica drops the worst of the replicas in row and d after the replica count was lowered. It prefers a
// replica on a draining device, then one that harms the dispersion, then one on a device above its target.
func (l *layout) dropWorstReplica(row []int32, d int32) {
	all := append(append(make([]int32, 0, MaxReplicas+1), row...), d)
	l.selectPartition(all)
	defer l.deselectPartition(all)
	worst, worstKey := 0, [3]int{}
	for i, x := range all {
		key := [3]int{0, -l.delta(x, none), l.leaf[x].current - l.leaf[x].target}
		if !l.devices[x].AcceptsData() {
			key[0] = 1
		}
		if i == 0 || greater(key, worstKey) {
			worst, worstKey = i, key
		}
	}
	l.leaf[all[worst]].current--
	if worst < len(row) {
		row[worst] = d
	}
}

func greater(a, b [3]int) bool {
	for i := range a {
		if a[i] != b[i] {
			return a[i] > b[i]
		}
	}
	return false
}

func slotOf(row []int32, d int32) int {
	for i, x := range row {
		if x == d {
			return i
		}
	}
	return -1
}

// reassign puts device d into partitions whose blobs it has, while it is below its target. It takes an empty slot, or
// else that of the device which is furthest above its target. The minimum time between moves (Config.Window) does not
// apply, because few blobs move.
func (l *layout) reassign(d int32, held []Held) {
	for _, h := range held {
		p := int(h.Partition) - l.first
		if !h.Fragment.IsZero() || l.over(d) >= 0 || p < 0 || p >= l.parts || has(l.row(p), d) {
			continue
		}
		row := l.row(p)
		l.selectPartition(row)
		slot := slotOf(row, none)
		if slot >= 0 && l.delta(none, d) > 0 {
			slot = -1
		} else if slot < 0 {
			for i, a := range row {
				if l.delta(a, d) <= 0 && l.over(a) > 0 && (slot < 0 || l.over(a) > l.over(row[slot])) {
					slot = i
				}
			}
		}
		l.deselectPartition(row)
		if slot >= 0 {
			l.set(row, slot, d)
			l.frozen[p] = true
		}
	}
}

// replaceGone fills each empty slot with the device that gives the best dispersion; among equal devices, with the one
// that is furthest below its target. A partition that was filled is frozen for this step.
func (l *layout) replaceGone() {
	for _, p := range l.rng.Perm(l.parts) {
		row := l.row(p)
		for slot, old := range row {
			if old != none {
				continue
			}
			l.selectPartition(row)
			best, bestDelta := int32(none), 0
			for d := range l.devices {
				d := int32(d)
				if !l.devices[d].AcceptsData() || has(row, d) {
					continue
				}
				delta := l.delta(none, d)
				if best == none || delta < bestDelta || delta == bestDelta && l.over(d) < l.over(best) {
					best, bestDelta = d, delta
				}
			}
			l.deselectPartition(row)
			l.set(row, slot, best)
			l.frozen[p] = true
		}
	}
}

// ids returns the table with the real IDs of the devices.
func (l *layout) ids() []blobref.DeviceID {
	t := make([]blobref.DeviceID, len(l.table))
	for i, d := range l.table {
		t[i] = l.devices[d].ID
	}
	return t
}

// pending returns the number of replicas that must still move to reach the targets.
func (l *layout) pending() int {
	n := 0
	for d := range l.devices {
		n += max(0, l.over(int32(d)))
	}
	crowded := 0
	for p := range l.parts {
		row := l.row(p)
		l.selectPartition(row)
		if l.penalty() > 0 {
			crowded++
		}
		l.deselectPartition(row)
	}
	return max(n, crowded)
}
