package health

import (
	"fmt"
	"math"
	"slices"

	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
)

// NodeUnreachable is the value in Verdict.Nodes for a node that does not respond.
const NodeUnreachable = "unreachable"

// replicas aggregates the replicas of all shards on one node.
type replicas struct {
	states                 map[replicated.ReplicaState]int
	outdated               bool
	behind, received, size uint64
}

func (a *assessment) replicasOn(id string) replicas {
	sum := replicas{states: make(map[replicated.ReplicaState]int)}
	for _, shard := range a.Shards {
		for _, r := range shard.Replicas {
			if r.Node == id {
				sum.states[r.State]++
				sum.outdated = sum.outdated || r.Outdated
				sum.behind, sum.received, sum.size = sum.behind+r.Behind, sum.received+r.Received, sum.size+r.Size
			}
		}
	}
	return sum
}

func (r replicas) progress() string {
	text := fmt.Sprintf("%d entries behind", r.behind)
	if r.size > 0 {
		text += fmt.Sprintf(", %d of about %d MiB received", r.received>>20, r.size>>20)
	}
	return text
}

// askedForReports reports whether the other nodes were asked for health reports. A starting server surveys only the
// shard replicas.
func (a *assessment) askedForReports() bool { return a.Surveyed && a.Reports != nil }

// unreachable reports whether another node has not responded in any way.
func (a *assessment) unreachable(m membership.NodeInfo) bool {
	_, reported := a.Reports[m.ID]
	r := a.replicasOn(m.ID)
	// The node missed its pings, or is compute-only and was asked for a report.
	silent := slices.Contains(a.Unreachable, m.ID) || m.ComputeOnly && a.askedForReports() && !a.HostsNotQueried
	// A health report or any reachable shard replica proves that the node is up.
	responds := reported || r.states[replicated.ReplicaUnreachable] < len(a.Shards) && len(r.states) > 0
	return m.ID != a.Self && !responds && silent
}

// stopped reports whether a shard does not work because too few of its voters respond.
func (a *assessment) stopped(shard replicated.ShardHealth) bool {
	// Tolerates is negative for a shard that is not working.
	if shard.Tolerates() >= 0 {
		return false
	}
	voters := Voters(shard)
	responding := slices.DeleteFunc(slices.Clone(voters), func(id string) bool {
		return a.Roster.Find(id) == nil || a.unreachable(*a.Roster.Find(id))
	})
	return len(responding) <= len(voters)/2
}

// majority reports shards that have lost their Raft majority. These are listed before node problems, whose remedies
// need a majority.
func (a *assessment) majority() {
	const fix = "start the nodes that do not respond, with --cluster-peers if they have new addresses; if they are " +
		"permanently lost, see aureole cluster recover --help"
	stopped := countFunc(a.Shards, a.stopped)
	switch {
	case stopped > 0:
		a.noMajority = true
		a.add(KindMajority, fix, "%d of %d shards have no majority", stopped, len(a.Shards))
	case a.Unreadable == "" || a.Removed:
		return
	// Without a survey of the shards, infer the loss of the majority from pings.
	case !a.Surveyed && a.Roster != nil &&
		2*countFunc(a.Roster.StorageNodes(), a.unreachable) >= len(a.Roster.Voters(kv.Control)):
		a.noMajority = true
		a.add(KindMajority, fix, "no majority of the nodes responds")
	default:
		a.add(KindMajority, "wait while this node catches up; if this persists, solve the other problems",
			"this node cannot read all shards (%s)", a.Unreadable)
	}
	a.unready(a.Unreadable != "")
}

func countFunc[T any](all []T, is func(T) bool) (n int) {
	for _, v := range all {
		if is(v) {
			n++
		}
	}
	return n
}

// nodes finds the nodes that cannot be relied on.
func (a *assessment) nodes() {
	for _, m := range a.Roster.Current() {
		a.node(m)
		if m.State == membership.Draining {
			a.add(KindDraining, fmt.Sprintf("when it is empty, run aureole cluster remove %s; "+
				"aureole cluster promote %[1]s undoes the drain", m.Name), "node %s is draining", m.Name)
		}
		if a.Reports[m.ID].MayBootstrap {
			a.add(KindOther, "restart it with --node-name "+m.Name+", and keep that setting",
				"node %s may start as a second, empty region if it loses its data directory", m.Name)
		}
	}
	a.links()
}

// node reports the gravest problem of a node.
func (a *assessment) node(m membership.NodeInfo) {
	report, reported := a.Reports[m.ID]
	r, self := a.replicasOn(m.ID), m.ID == a.Self
	replace := fmt.Sprintf("stop it, run aureole cluster remove --force %s, and join with empty directories", m.Name)
	found := func(kind Kind, state, fix string) {
		a.Nodes[m.ID] = state
		a.add(kind, fix, "node %s is %s", m.Name, state)
	}
	switch {
	case a.unreachable(m):
		a.Nodes[m.ID] = NodeUnreachable
		fix := "start it, or check its log and the network"
		if !a.noMajority {
			fix += "; if it is permanently lost, run aureole cluster remove --force " + m.Name
		}
		a.add(KindUnreachable, fix, "node %s at %s does not respond", m.Name, m.Address)
	case r.states[replicated.ReplicaDamaged] > 0:
		found(KindStore, "fetching its damaged metadata store again", "wait; check its disk")
		a.unready(self)
	case r.outdated || report.Failure == Outdated:
		found(KindBehind, "catching up from an older copy of its directory", "wait; "+r.progress())
	case report.Failure != "":
		a.Nodes[m.ID] = report.Failure
		a.add(KindStore, "check its disk, then restart it; if that does not help, "+replace,
			"the metadata store of node %s rejects writes: %s", m.Name, report.Failure)
		a.unready(self)
	case m.ComputeOnly: // its store has only a copy of the roster
	case report.DamagedFiles > 0:
		found(KindStore, fmt.Sprintf("using a metadata store with %d damaged files", report.DamagedFiles),
			"it fetches the metadata store again automatically once the other nodes have a majority; if that does "+
				"not happen, "+replace)
		a.unready(self && len(a.Roster.StorageNodes()) > 1)
	case report.Full:
		found(KindFull, "out of space for its metadata store", "delete objects, or free space on its metadata disks")
		// Reads and deletes still work, so the node leaves a load balancer only if other nodes can do more.
		a.unready(self && a.Ring != nil && a.spareWriters(a.writers(func(id string) bool { return id != m.ID })) >= 0)
	case r.states[replicated.ReplicaStalled] > 0:
		found(KindStore, "waiting for its disk", "check whether that disk hangs or is full")
	case r.states[replicated.ReplicaCatchingUp] > 0:
		found(KindBehind, "catching up", "wait; "+r.progress())
	case r.states[replicated.ReplicaUnreachable] > 0:
		found(KindBehind, "responding to pings only", "check its log: it may be starting, or overloaded")
	case a.askedForReports() && !self && (!reported || m.State == membership.Joining):
		found(KindBehind, "starting", "wait, or check its log")
	}
}

// links finds nodes that respond to this node, but not to each other. They are of no use to each other when a third
// node fails, so one of each pair is not relied on.
func (a *assessment) links() {
	storing := a.Roster.StorageNodes()
	for i, m := range storing {
		for _, other := range storing[:i] {
			if a.Shards == nil || a.Nodes[m.ID] != "" || a.Nodes[other.ID] != "" {
				continue
			}
			if slices.Contains(a.Reports[m.ID].Unreachable, other.ID) ||
				slices.Contains(a.Reports[other.ID].Unreachable, m.ID) {
				a.Nodes[m.ID] = "cut off from " + other.Name
				a.add(KindUnreachable, fmt.Sprintf("check the network and the firewalls between %s and %s",
					other.Address, m.Address), "the nodes %s and %s cannot reach each other", other.Name, m.Name)
			}
		}
	}
}

// isReliable reports whether a node can be relied on.
func (a *assessment) isReliable(id string) bool {
	return a.Roster == nil || a.Roster.Find(id) != nil && a.Nodes[id] == ""
}

func (a *assessment) unreliableStorageNodes() int {
	return len(slices.DeleteFunc(a.Roster.StorageNodes(), func(m membership.NodeInfo) bool {
		return a.isReliable(m.ID)
	}))
}

// shards returns how many more nodes can fail while every shard keeps a Raft majority. Voters are reassigned
// automatically, so the number must hold for both the current and the desired voters.
func (a *assessment) shards() (spare int) {
	spare = math.MaxInt
	electing := 0
	for i, shard := range a.Shards {
		if shard.Tolerates() < 0 && !a.stopped(shard) { // a majority responds, so an election should resolve this
			electing++
		}
		spare = min(spare, shard.Tolerates())
		for _, ids := range [][]string{Voters(shard), a.Roster.Voters(kv.Shard(i))} {
			majority := len(ids)/2 + 1
			spare = min(spare, len(slices.DeleteFunc(ids, func(id string) bool { return !a.isReliable(id) }))-majority)
		}
	}
	if electing > 0 {
		a.add(KindLeader, "wait; if this persists, solve the other problems, and check the load and the network",
			"%d of %d shards have no leader, or too few voters that are up to date", electing, len(a.Shards))
	}
	return spare
}

// Voters returns the node IDs of a shard's Raft voters.
func Voters(shard replicated.ShardHealth) (ids []string) {
	for _, r := range shard.Replicas {
		if r.Voter {
			ids = append(ids, r.Node)
		}
	}
	return ids
}

// PendingVotes returns the number of Raft voters that are still to be added or removed.
func PendingVotes(roster *membership.Roster, shards []replicated.ShardHealth) (n int) {
	for i, shard := range shards {
		n += Differences(Voters(shard), roster.Voters(kv.Shard(i)))
	}
	return n
}

// Differences returns the number of ids that are in only one of two lists.
func Differences(a, b []string) int {
	return len(slices.DeleteFunc(slices.Concat(a, b), func(id string) bool {
		return slices.Contains(a, id) && slices.Contains(b, id)
	}))
}
