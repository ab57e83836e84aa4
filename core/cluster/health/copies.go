package health

import (
	"maps"
	"slices"
	"strings"
)

// Copies specifies on how many disks of one server the metadata store and the keys are up to date.
type Copies struct {
	Store  int               `json:"store"`
	Keys   int               `json:"keys"`
	Wanted int               `json:"wanted"`
	Faults map[string]string `json:"faults,omitempty"` // keyed by data directory, why it lacks a copy that is wanted
}

// copies reports the disks that lack their copy of the metadata store or of the keys. If the device on such a disk has
// a problem, that problem takes the message, because its remedy also restores the copy.
func (a *assessment) copies() {
	for _, id := range slices.Sorted(maps.Keys(a.Reports)) {
		c, node, there := a.Reports[id].Copies, "", ""
		if a.Roster != nil {
			node, there = " on node "+a.name(id), " on that node"
		}
		for _, path := range slices.Sorted(maps.Keys(c.Faults)) {
			a.add(KindStore, "it returns by itself when the disk works and has space; for a new disk at that path, "+
				"run aureole ring replace "+path+there, "the copy of the store and the keys in %s%s is left out (%s)",
				path, node, c.Faults[path])
			if i := slices.IndexFunc(a.Problems, func(p Problem) bool {
				return p.Kind == KindDevice && strings.Contains(p.What, " at "+path+node+" is ")
			}); i >= 0 {
				last := len(a.Problems) - 1
				a.Problems[i].What += ", and " + a.Problems[last].What
				a.Problems = a.Problems[:last]
			}
		}
	}
}
