package blob

import (
	"sync"
)

// entry is a region (a blob's bytes in a segment file) that has been written but is not yet in the index.
type entry struct {
	name
	place place

	// move is set for a copy made by compaction. It is committed only if the blob is still at the place that it was
	// copied from.
	move   bool
	from   place
	source *segment // segment of from; nil if it was removed

	err  error
	wake chan bool // receives true if the caller must lead the next round, false if its entry is done
}

// group implements group commit: writers share the syncs of a segment. The first writer that waits leads a round: it
// syncs the segment, adds the entries of all waiting writers to the index in one batch, and wakes the writers. Then a
// writer that has begun to wait in the meantime leads the next round.
type group struct {
	mu      sync.Mutex
	waiting []*entry
	spare   []*entry // empty slice of an earlier round, for reuse
	leading bool
}

// commit makes the written regions of s durable and visible. It sets the err of each entry.
func (d *Device) commit(s *segment, entries ...*entry) {
	g := &s.grow.group
	g.mu.Lock()
	g.waiting = append(g.waiting, entries...)
	lead := !g.leading
	g.leading = true
	g.mu.Unlock()

	// It is enough to wait for the last entry, because all entries of a call are in the same round.
	last := entries[len(entries)-1]
	if !lead {
		lead = <-last.wake
		if !lead {
			return
		}
	}
	d.leadRound(s, g, last)
}

// leadRound commits all waiting entries, including those of the caller, and wakes the writer that leads the next round.
func (d *Device) leadRound(s *segment, g *group, own *entry) {
	g.mu.Lock()
	round := g.waiting
	g.waiting, g.spare = g.spare[:0], nil
	g.mu.Unlock()

	err := d.failed()
	if err == nil {
		if serr := s.grow.file.SyncData(); serr != nil {
			err = d.fail("sync segment", serr)
		}
	}
	if err == nil {
		d.syncs.Add(1)
		err = indexOf(d).commit(s, round)
	}
	if err != nil {
		for _, e := range round {
			e.err = err
		}
	}
	offs := make([]int64, 0, len(round))
	for _, e := range round {
		offs = append(offs, e.place.off)
	}
	if err != nil {
		// Mark the regions as no longer in flight. On success, the index commit has done so.
		s.grow.complete(offs...)
	}
	for i, e := range round {
		if e.wake != nil && e != own {
			e.wake <- false
		}
		round[i] = nil
	}

	g.mu.Lock()
	g.spare = round[:0]
	var next *entry
	for _, e := range g.waiting {
		// An entry without a channel has no goroutine waiting on it, so it cannot lead.
		if e.wake != nil {
			next = e
			break
		}
	}
	g.leading = next != nil
	g.mu.Unlock()
	if next != nil {
		next.wake <- true
	} else {
		d.sealIfDone(s)
	}
}
