package health

import (
	"maps"
	"slices"
)

// doubts reports the nodes that have stopped deleting, because their evidence is doubtful.
func (a *assessment) doubts() {
	for _, id := range slices.Sorted(maps.Keys(a.Reports)) {
		r, where := a.Reports[id], ""
		if a.Roster != nil {
			where = " on node " + a.name(id)
		}
		if r.HeldOrphans > 0 {
			a.add(KindLoss, "if objects are missing, restore the index and run aureole admin gc; otherwise run "+
				"aureole admin release-orphans"+where,
				"%d bodies%s have no record, which is too many to remove unasked", r.HeldOrphans, where)
		}
	}
}
