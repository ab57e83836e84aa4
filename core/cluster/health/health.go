// Package health evaluates the health of a server and its cluster. [Assess] is the only place where that is decided:
// "aureole status", "aureole cluster status", /readyz, the readiness on the endpoint's port and the metrics all show
// its [Verdict]. The verdict has the faults that checks find, and each [Symptom] that a node has seen.
//
// The reported fault tolerance is based only on observations: a node, a replica or a device that was not seen to work
// does not count, whatever the configuration says. Every [Problem] says what is wrong and what to do.
//
// It needs an [Observation]. It does no I/O, reads no clock and keeps no state.
package health

import (
	"fmt"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/clock"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/index"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// Observation is one server's current view of the cluster.
type Observation struct {
	Self string // id of the server
	Process
	Unreadable string // why the server cannot read all shards; empty if it can
	Removed    bool   // another node has said that the server was removed from the cluster
	Stuck      bool   // the observation timed out, and holds only this server's symptoms
	Records    Records

	Roster          *membership.Roster // nil on a single server
	HostsNotQueried bool               // compute-only nodes were not asked for reports
	Unreachable     []string           // ids of the nodes that do not respond to pings
	// Keyed by id; of this server and, after a survey, of the nodes that have responded.
	Reports map[string]Report

	Ring    *ring.Ring // nil while the server starts
	Devices []blobpool.DeviceUsage

	// Shards is the result of a survey, which asks all nodes. Without it a verdict says whether this server is ready,
	// but not how many failures the cluster tolerates.
	Shards []replicated.ShardHealth
	Blobs  *Blobs // nil unless the replicas of blobs were counted since the last change or failure
}

// Records holds the instance and backup problems recorded in the metadata store.
type Records struct {
	Instances  []string // problems of the first few affected instances
	Volumes    *Volumes // nil if not known
	Unreadable string   // why that is not known
	Backups    []string // what is wrong with the scheduled backups, each with its remedy
}

// Process is the state of the server that observes.
type Process struct {
	Starting, AgentStarting, Stopping bool

	Warnings []string // warnings from this server's local components, each with its remedy
	Diverged []string // directories of metadata stores with commits that the cluster has lost
}

// Report is a node's own health report. The JSON names are part of the wire format between nodes of different versions.
type Report struct {
	Failure      string   `json:"failure,omitempty"`      // failure of its store
	Full         bool     `json:"full,omitempty"`         // its store refuses writes for lack of space
	DamagedFiles int      `json:"damagedFiles,omitempty"` // damaged files of its store
	Unreachable  []string `json:"unreachable,omitempty"`  // ids of the nodes that do not respond to it
	AuditFailure string   `json:"auditFailure,omitempty"` // why its last audit log delivery failed

	Copies Copies       `json:"copies,omitzero"`
	Index  index.Status `json:"index,omitzero"`
	Clock  clock.Status `json:"clock,omitzero"` // a compute-only node sets only Wall

	// Unconfirmed is the reason and the remedy if the region is an unconfirmed copy.
	Unconfirmed string `json:"unconfirmed,omitempty"`

	Symptoms []Symptom `json:"symptoms,omitempty"`

	// MayBootstrap means that the node's settings would let it create a new region if its directory were empty.
	MayBootstrap bool `json:"mayFoundAgain,omitempty"`

	// NeedSpace is the number of blobs in its partitions whose conversion waits for free space.
	NeedSpace int64 `json:"needSpace,omitempty"`

	// HeldOrphans is the number of orphaned blobs that the node keeps until the operator reviews them.
	HeldOrphans int64 `json:"heldOrphans,omitempty"`

	// These count the objects of the whole region.
	LostBodies       int64 `json:"lostBodies,omitempty"`
	KeylessObjects   int64 `json:"keylessObjects,omitempty"`   // their KMS key no longer exists
	UncheckedObjects int64 `json:"uncheckedObjects,omitempty"` // their remote tier did not respond to the last scrub

	// Results of the node's last scrub.
	DifferingShards int64 `json:"differingShards,omitempty"`
	Unrepairable    int64 `json:"unrepairable,omitempty"` // damaged replicas without a good one
}

// Outdated is the Report.Failure of a node that works, but whose Raft vote does not count yet. Nodes at cluster version
// 1 send the same text.
const Outdated = "started from an older copy of its directory; it does not vote until it has caught up"

// Blobs is the result of the replicator's last pass.
type Blobs struct {
	Pending int64 // replicas that are missing or misplaced
	Short   int64 // blobs that lack a replica or a fragment
	Fewest  int   // failure domains that must fail to lose the least redundant blob; 0 if an older release counted
}

// Tolerates returns how many failure domains can be lost without losing any blob. placed is that number for correctly
// placed blobs.
func (b *Blobs) Tolerates(placed int) int {
	if b.Pending > 0 || b.Short > 0 {
		return min(placed, b.Fewest-1)
	}
	return placed
}

// Kind classifies problems. The values are labels of a metric.
type Kind string

// The kinds. Each has a page in docs/problems, which lists its messages.
const (
	KindProcess     Kind = "process"      // this server is starting or stopping
	KindUnreachable Kind = "unreachable"  // a node does not respond, to this node or to another
	KindBehind      Kind = "behind"       // a node is starting or catching up
	KindStore       Kind = "store"        // a store has failed, hangs, is damaged or differs
	KindFull        Kind = "full"         // a disk is full
	KindNearlyFull  Kind = "nearly_full"  // a device has little free space
	KindMajority    Kind = "majority"     // a shard has no majority, or this server cannot reach it
	KindLeader      Kind = "leader"       // a majority of a shard responds, but has no leader or is behind
	KindDevice      Kind = "device"       // a device is missing, broken or marked failed
	KindWriteQuorum Kind = "write_quorum" // too few devices take writes
	KindReplicas    Kind = "replicas"     // blobs lack replicas, or have them all on one node
	KindLoss        Kind = "loss"         // object data is missing, or many blobs are orphaned
	KindDraining    Kind = "draining"     // a node is being drained
	KindAudit       Kind = "audit"        // audit log delivery is failing
	KindBackup      Kind = "backup"       // a scheduled backup has failed, is overdue or is damaged
	KindClock       Kind = "clock"        // the clock is untrusted, so expiration is paused
	KindCopy        Kind = "copy"         // the region is an unconfirmed copy
	KindIndex       Kind = "index"        // a node cannot use the external index
	KindRequests    Kind = "requests"     // requests fail or hang with an internal error
	KindJob         Kind = "job"          // background work keeps failing
	KindQueue       Kind = "queue"        // a queue's oldest entry is overdue
	KindInstance    Kind = "instance"     // an instance is harmed by its host or its volumes
	KindOther       Kind = "other"        // see Process.Warnings
)

// Kinds returns all kinds.
func Kinds() []Kind {
	return []Kind{
		KindProcess, KindUnreachable, KindBehind, KindStore, KindFull, KindNearlyFull, KindMajority, KindLeader,
		KindDevice, KindWriteQuorum, KindReplicas, KindLoss, KindDraining, KindAudit, KindClock, KindIndex, KindOther,
		KindRequests, KindJob, KindQueue, KindInstance, KindBackup, KindCopy,
	}
}

// Problem is a detected health problem.
type Problem struct {
	Kind    Kind   `json:"kind"`
	What    string `json:"what"`
	Fix     string `json:"fix,omitempty"`     // the remedy; empty if What already states it, or if waiting is enough
	Unready bool   `json:"unready,omitempty"` // a load balancer must not use the server that has observed it
}

func (p Problem) String() string {
	if p.Fix == "" {
		return p.What
	}
	return p.What + ": " + p.Fix
}

// Verdict is the health assessment derived from an Observation.
type Verdict struct {
	Problems []Problem
	Surveyed bool // the observation has the result of a survey; otherwise Tolerates and Exposed are 0
	// Tolerates is how many more nodes can fail, in the worst case, while all data stays readable and writable.
	Tolerates int
	Summary   string            // one or two sentences for the operator
	Nodes     map[string]string // a short reason for each unreliable node, by ID
	Exposed   int               // partitions whose replicas the ring puts on one node
	Volumes   *Volumes          // nil if not known
}

// Ready reports whether clients should be sent to the server.
func (v Verdict) Ready() bool {
	return !slices.ContainsFunc(v.Problems, func(p Problem) bool { return p.Unready })
}

// Messages returns the problems as text: those that make the server unready, and the others.
func (v Verdict) Messages() (reasons, limits []string) {
	for _, p := range v.Problems {
		if p.Unready {
			reasons = append(reasons, p.String())
		} else {
			limits = append(limits, p.String())
		}
	}
	return reasons, limits
}

// Assess returns the verdict on an observation.
func Assess(o Observation) Verdict {
	a := assessment{Observation: o, Verdict: Verdict{Surveyed: o.Shards != nil, Nodes: make(map[string]string)}}
	a.process()
	a.majority()
	if o.Roster != nil {
		a.nodes()
	}
	spare := a.shards()
	if o.Ring != nil {
		a.devices()
		spare = min(spare, a.writes(), a.reads())
		if o.Shards != nil && o.Unreadable == "" {
			a.Tolerates = max(0, spare)
		}
	}
	a.copies()
	a.conversion()
	a.indexes()
	a.unconfirmedCopy()
	a.pausedDeletions()
	a.scrubs()
	a.audits()
	for _, what := range o.Records.Backups {
		a.add(KindBackup, "", "%s", what)
	}
	for _, dir := range o.Diverged {
		a.add(KindLoss, "recover large objects with aureole admin salvage; then move that directory away "+
			"and restart the node",
			"acknowledged writes were lost because a node was rolled back; node %s has kept them in %s",
			a.name(o.Self), dir)
	}
	for _, text := range o.Warnings {
		if o.Roster != nil {
			text = "node " + a.name(o.Self) + ": " + text
		}
		a.add(KindOther, "", "%s", text)
	}
	a.symptoms()
	a.Summary = a.summary()
	a.volumes()
	return a.Verdict
}

// assessment is a verdict under construction.
type assessment struct {
	Observation
	Verdict
	noMajority bool // a shard has lost its majority, so cluster changes are impossible
}

func (a *assessment) add(kind Kind, fix, format string, args ...any) {
	a.Problems = append(a.Problems, Problem{Kind: kind, What: fmt.Sprintf(format, args...), Fix: fix})
}

// unready marks the last problem as blocking readiness, if its argument is true.
func (a *assessment) unready(is bool) { a.Problems[len(a.Problems)-1].Unready = is }

func (a *assessment) has(kinds ...Kind) bool {
	return slices.ContainsFunc(a.Problems, func(p Problem) bool { return slices.Contains(kinds, p.Kind) })
}

func (a *assessment) name(id string) string {
	if a.Roster != nil && a.Roster.Find(id) != nil {
		return a.Roster.Find(id).Name
	}
	return id
}

// process checks for problems that are local to the observing server.
func (a *assessment) process() {
	for _, state := range []struct {
		is   bool
		what string
	}{{a.Starting, "starting"}, {a.AgentStarting, "the host agent is starting"}, {a.Stopping, "stopping"}} {
		if state.is {
			a.add(KindProcess, "", "%s", state.what)
			a.unready(true)
		}
	}
	switch own := a.Reports[a.Self]; {
	case a.Roster != nil: // see nodes
	case own.Failure != "":
		a.add(KindStore, "check its disk, then restart the server", "the metadata store rejects writes: %s",
			own.Failure)
		a.unready(true)
	case own.Full:
		a.add(KindFull, "delete objects, or free space there", "the metadata disk is full, so writes are refused")
	}
	if a.Stuck {
		a.add(KindStore, "check for a hung disk (dmesg), and check the server load",
			"this server timed out checking its metadata store and its devices")
		a.unready(true)
	}
	if a.Removed {
		a.add(KindMajority, "stop it; it can join again with empty directories",
			"this node was removed from the cluster")
		a.unready(true)
	}
}

// scrubs reports what the last scrub of each node has found.
func (a *assessment) scrubs() {
	var lost, keyless, unchecked int64
	for _, id := range slices.Sorted(maps.Keys(a.Reports)) {
		r, scrub := a.Reports[id], "aureole admin scrub"
		if a.Roster != nil {
			scrub += " on node " + a.name(id)
		}
		if r.DifferingShards > 0 {
			a.add(KindStore, "replace the node that the log of node "+a.name(id)+" names, then run "+scrub,
				"the replicas of %d shards differ", r.DifferingShards)
		}
		lost, unchecked = max(lost, r.LostBodies), max(unchecked, r.UncheckedObjects)
		keyless = max(keyless, r.KeylessObjects)
		if r.Unrepairable > 0 {
			a.add(KindLoss, "to find and repair their objects, run "+scrub,
				"%d blob replicas are corrupt, and no device has a healthy copy", r.Unrepairable)
		}
	}
	// After a repair, the counts of the other nodes may lag. A compute-only node has none of its own.
	isSelf := func(n membership.NodeInfo) bool { return n.ID == a.Self }
	if a.Roster != nil && slices.ContainsFunc(a.Roster.StorageNodes(), isSelf) {
		own := a.Reports[a.Self]
		lost, keyless, unchecked = own.LostBodies, own.KeylessObjects, own.UncheckedObjects
	}
	if lost > 0 {
		a.add(KindLoss, "aureole admin losses lists them; repair them with aureole backup restore-bucket, "+
			"or give them up with aureole admin dismiss-losses", "%d objects are missing their data", lost)
	}
	if keyless > 0 {
		a.add(KindLoss, "aureole admin losses names the keys; restore them with aureole backup restore-key, "+
			"or give the objects up with aureole admin dismiss-losses",
			"%d objects are encrypted with a KMS key that no longer exists", keyless)
	}
	if unchecked > 0 {
		a.add(KindLoss, "check the tier's bucket and credentials, then run aureole admin scrub",
			"the last scrub could not read %d objects from their remote tier", unchecked)
	}
}

// audits reports the nodes that cannot deliver their audit logs.
func (a *assessment) audits() {
	for _, id := range slices.Sorted(maps.Keys(a.Reports)) {
		audit := "the audit log"
		if a.Roster != nil {
			audit += " of node " + a.name(id)
		}
		if failure := a.Reports[id].AuditFailure; failure != "" {
			a.add(KindAudit,
				"check that the root account has the bucket that --audit-bucket names, and can write to it",
				"%s is not delivered (%s)", audit, failure)
		}
	}
}

func (a *assessment) summary() string {
	switch {
	case a.Unreadable != "" || a.Removed:
		return "This node serves no requests."
	case a.has(KindMajority):
		return "Requests fail: a shard has no majority."
	case a.has(KindIndex):
		return "S3 requests fail: the index database cannot be used."
	case a.has(KindWriteQuorum):
		return "Uploads fail: too few devices accept writes."
	case a.has(KindLeader):
		return "Do not stop any node: some requests wait for a leader."
	case !a.Ready():
		return "This node is not ready."
	case a.Shards == nil:
		return ""
	case a.Tolerates > 0:
		return tolerance(a.Tolerates)
	case len(a.Roster.StorageNodes()) == 1:
		return "One node has all data, and requests fail while that node is unreachable. " +
			"Join two more without --compute-only to change that."
	case a.unreliableStorageNodes() > 0 || a.has(KindDevice, KindFull, KindReplicas, KindDraining):
		return "Do not stop any node until the problems above are solved."
	case a.Blobs == nil:
		return "Do not stop any node yet: the blob replicas are being checked and completed."
	case PendingVotes(a.Roster, a.Shards) > 0 || a.Blobs.Pending > 0:
		return fmt.Sprintf("Do not stop any node yet: %d votes and %d blob replicas are still to move.",
			PendingVotes(a.Roster, a.Shards), a.Blobs.Pending)
	}
	return "Requests fail while any node is unreachable. High availability requires three active nodes and three " +
		"replicas: see aureole cluster token and --replicas."
}
