package health

import (
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/clock"
)

// pausedDeletions reports the nodes that have paused deletion as a precaution, because of clock skew or suspiciously
// many orphaned blobs.
func (a *assessment) pausedDeletions() {
	for _, id := range slices.Sorted(maps.Keys(a.Reports)) {
		r, where := a.Reports[id], ""
		// Roster is nil on a standalone server.
		if a.Roster != nil {
			where = " on node " + a.name(id)
		}
		a.clock(id, where)
		if r.HeldOrphans > 0 {
			a.add(KindLoss, "if objects are missing, restore the index and run aureole admin gc; otherwise run "+
				"aureole admin release-orphans"+where,
				"%d blobs%s are orphaned, which is too many to delete without confirmation", r.HeldOrphans, where)
		}
	}
}

// unconfirmedCopy reports the state once, since all storage nodes share it.
func (a *assessment) unconfirmedCopy() {
	for _, id := range slices.Sorted(maps.Keys(a.Reports)) {
		if why := a.Reports[id].Unconfirmed; why != "" {
			a.add(KindCopy, "", "replication, backups, expiration and changes to external storage are paused: %s", why)
			return
		}
	}
}

// clock reports clock skew. A node becomes unready only if the other nodes' clocks outvote its own, so that the region
// stays available.
func (a *assessment) clock(id, where string) {
	c, own := a.Reports[id].Clock, a.Reports[a.Self].Clock
	shows := "it shows " + c.Wall.Format(time.RFC3339)
	if c.Wall.Sub(c.Expected).Abs() > clock.Tolerance && !c.Expected.IsZero() {
		shows += " instead of " + c.Expected.Format(time.RFC3339)
	}
	switch {
	case c.Outvoted:
		a.add(KindClock, "set that clock", "the clock%s %s (%s), so the node has paused expiration of data and locks",
			where, c.Untrusted, shows)
		a.unready(id == a.Self)
	case c.Untrusted != "":
		a.add(KindClock, "correct whichever clock is wrong; if this one is right, run aureole admin confirm-clock"+
			where,
			"the clock%s %s (%s), so expiration of data and locks is paused", where, c.Untrusted, shows)
	// A compute-only node reports only its wall time, so compare that with this node's trusted clock.
	case c.Expected.IsZero() && !c.Wall.IsZero() && own.Untrusted == "" && c.Wall.Sub(own.Wall).Abs() > clock.Tolerance:
		a.add(KindClock, "set that clock", "the clock%s %v (%s)", where, clock.ErrOutvoted, shows)
	}
}
