package health

import (
	"maps"
	"slices"
	"strings"

	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/index"
)

// indexes reports the nodes that cannot use the external object index database, and any unfinished index migration.
//
// Only a node with a wrong setting is unready. An outage of the database, or of one of its shards, would otherwise take
// all nodes out of a load balancer, and with them EC2, IAM and the buckets of the other shards.
func (a *assessment) indexes() {
	nodes := make(map[string][]string) // ids by failure
	for _, id := range slices.Sorted(maps.Keys(a.Reports)) {
		if failure := a.Reports[id].Index.Failure; failure != "" {
			nodes[failure] = append(nodes[failure], id)
		}
	}
	for _, failure := range slices.Sorted(maps.Keys(nodes)) {
		ids, where := nodes[failure], ""
		if a.Roster != nil {
			var names []string
			for _, id := range ids {
				names = append(names, a.name(id))
			}
			where = " on " + strings.Join(slices.Sorted(slices.Values(names)), ", ")
		}
		st := a.Reports[ids[0]].Index
		a.add(KindIndex, indexFix(st), "the index database cannot be used%s (%s)", where, failure)
		a.unready(st.Wrong && slices.Contains(ids, a.Self))
	}
	switch own := a.Reports[a.Self].Index; {
	case own.State == membership.IndexMoving:
		a.add(KindOther, "run aureole index move, unless that command is running",
			"%d of %d index shards have moved to the database, and backups are refused", own.Moved, own.Total)
	case own.State == membership.IndexEmbedded && own.Configured && own.Failure == "":
		a.add(KindOther, "when all nodes have the setting, run aureole index move",
			"--index-store is set, but the index is still embedded")
	}
}

func indexFix(st index.Status) string {
	switch {
	case st.Older:
		return "use the current database; if that is lost, restore a backup, or see aureole index accept-loss --help"
	case st.Partial:
		return "import the whole dump; if rows are lost, restore a backup, or see aureole index accept-loss --help"
	case st.Wrong:
		return "restart with --index-store, the database of this cluster and its password; if an import was " +
			"interrupted, repeat it; if the database is lost, restore a backup"
	}
	return "check --index-store, the database and the network; S3 responds with 503 meanwhile"
}
