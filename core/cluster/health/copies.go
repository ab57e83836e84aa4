package health

import (
	"maps"
	"slices"
	"strings"
)

// Copies counts the disks of one server that hold an up-to-date copy of the metadata store and of the keys.
type Copies struct {
	Store  int               `json:"store"`
	Keys   int               `json:"keys"`
	Wanted int               `json:"wanted"`
	Faults map[string]string `json:"faults,omitempty"` // why a wanted copy is missing, by data directory
}

// copies reports the disks that lack their copy of the metadata store or of the keys. If the device on such a disk has
// a problem, the message is merged into that problem, because its remedy also restores the copy.
func (a *assessment) copies() {
	for _, id := range slices.Sorted(maps.Keys(a.Reports)) {
		c, node, there := a.Reports[id].Copies, "", ""
		// Roster is nil on a standalone server.
		if a.Roster != nil {
			node, there = " on node "+a.name(id), " on that node"
		}
		for _, path := range slices.Sorted(maps.Keys(c.Faults)) {
			a.add(KindStore, "it recovers automatically when the disk works and has space; for a new disk at that "+
				"path, run aureole ring replace "+path+there,
				"the replica of the metadata store and keys in %s%s is out of service (%s)",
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
