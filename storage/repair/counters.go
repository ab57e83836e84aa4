package repair

import "sync/atomic"

// Counters has totals since the start. Only Misplaced, AuditPosition, Lost and OrphansHeld can decrease. Fragments
// count as replicas.
type Counters struct {
	ReplicatePasses atomic.Int64
	ReplicatedBlobs atomic.Int64 // replicas created
	ReplicatedBytes atomic.Int64
	RemovedReplicas atomic.Int64 // replicas deleted because all primaries have theirs
	ReplicateFailed atomic.Int64 // replicas that could not be created
	Misplaced       atomic.Int64 // replicas that were missing or on a wrong device at the end of the last pass
	ListedBlobs     atomic.Int64 // blobs that the replicator has listed, because digests showed work or differed
	Deferred        atomic.Int64 // damage reports that have left work for a pass
	AuditPasses     atomic.Int64
	AuditPosition   atomic.Int64 // bytes that the running pass has verified
	AuditedBlobs    atomic.Int64
	AuditedBytes    atomic.Int64
	DamageReports   atomic.Int64 // reports from reads and writes
	DamageDropped   atomic.Int64 // reports that were dropped because the queue was full; the passes find the damage
	Corrupt         atomic.Int64 // damaged replicas found
	Quarantined     atomic.Int64
	Repaired        atomic.Int64 // damaged replicas that were replaced
	Unrepairable    atomic.Int64 // damaged replicas without a good replica on another device
	// Unrepairable replicas found by the last full scrub; at least 1 if one was found since.
	Lost             atomic.Int64
	CollectedEntries atomic.Int64
	CollectedBlobs   atomic.Int64
	CollectPostponed atomic.Int64 // entries whose blobs are pinned or on a device that is down
	OrphansChecked   atomic.Int64
	OrphansRemoved   atomic.Int64
	LostObjects      atomic.Int64 // objects with lost data in the whole region; set by the owner of the records
	KeylessObjects   atomic.Int64 // likewise, objects whose encryption key no longer exists
	UncheckedObjects atomic.Int64 // likewise, objects whose remote tier did not respond to the last scrub
	OrphansHeld      atomic.Int64 // blobs that wait for Repairer.ReleaseOrphans now
	CompactRuns      atomic.Int64
	CompactReclaimed atomic.Int64
	Errors           atomic.Int64 // runs that ended with an error

	progress progressMeter
}

// Progress describes the running pass of the replicator.
func (c *Counters) Progress() Progress { return c.progress.get() }
