package records

import (
	"cmp"
	"slices"
)

// The states below are derived from the stored fields of a volume's Mirror, Fill and Layers. They are not stored
// themselves.

// MirrorState is the state of a volume's [Mirror].
type MirrorState string

// The states of a mirror. A change of the mirror's host leads back to MirrorSyncing.
const (
	MirrorNone     MirrorState = "none"     // the volume has one host and needs no other
	MirrorUnplaced MirrorState = "unplaced" // the volume is to have a mirror, but no host was chosen
	MirrorSyncing  MirrorState = "syncing"  // MirrorHost lacks some of the data, and must not take over
	MirrorInSync   MirrorState = "in-sync"  // MirrorHost has all that was written
)

// MirrorState returns the state of the mirror.
func (m *Mirror) MirrorState() MirrorState {
	switch {
	case m.InSync:
		return MirrorInSync
	case m.MirrorHost != "":
		return MirrorSyncing
	case m.Mirrored:
		return MirrorUnplaced
	}
	return MirrorNone
}

// Protected reports whether the volume would outlive its host.
func (m *Mirror) Protected() bool { return m.Mirrored && m.MirrorState() == MirrorInSync }

// SetMirrorHost chooses the host of the mirror, or none. moving indicates that the volume is to move there once the
// mirror is in sync.
func (m *Mirror) SetMirrorHost(host string, moving bool) {
	m.Moving = moving && host != ""
	if m.MirrorHost != host {
		m.MirrorHost = host
		m.DiscardMirror()
	}
}

// DiscardMirror schedules the mirror to be overwritten with the primary copy.
func (m *Mirror) DiscardMirror() {
	m.InSync, m.Diverged, m.FailedOver = false, false, false
	m.PlacementEpoch++
	m.RebuildEpoch = m.PlacementEpoch
}

// ScrubPending reports whether the operator is waiting for a scrub of the volume.
func (m *Mirror) ScrubPending() bool { return m.ScrubsDone != m.ScrubsRequested }

// PromoteMirror makes the host of the mirror the host of the volume. A mirrored volume keeps its previous host as the
// mirror. lost indicates that the files on the previous host may lack writes. Diverged copies stay diverged.
func (d *Volume) PromoteMirror(lost bool) {
	d.Host, d.MirrorHost, d.InSync, d.Moving = d.MirrorHost, d.Host, !lost, false
	d.FailedOver = false
	d.PlacementEpoch++
	if !d.Mirrored {
		d.SetMirrorHost("", false)
	}
}

// FillState is the state of a volume's [Fill], its background initialization from a snapshot.
type FillState string

// The states of a fill.
const (
	FillNone    FillState = "none"    // the fill has not begun, has finished, or is not needed
	FillRunning FillState = "running" // the host copies blocks
	FillStalled FillState = "stalled" // a block could not be read, and the host keeps trying
)

// FillState returns the state of the fill.
func (f *Fill) FillState() FillState {
	switch {
	case !f.Filling:
		return FillNone
	case f.FillError != "":
		return FillStalled
	}
	return FillRunning
}

// AdvanceFill records the progress of a fill, and the problem, if any, that stalls it. A late report changes nothing.
func (f *Fill) AdvanceFill(percent int, problem string) {
	if f.FillState() != FillNone {
		f.FilledPercent, f.FillError = max(f.FilledPercent, percent), cmp.Or(problem, f.FillError)
	}
}

// FinishFill records that the volume has all of its blocks.
func (f *Fill) FinishFill() { f.Filling, f.FillError = false, "" }

// LayerState is the state of a volume's copy-on-write [Layers]. It says what the host must do next.
type LayerState string

// The states of the layers. A snapshot leads through them in this order, and back to LayersIdle.
const (
	LayersIdle      LayerState = "idle"
	LayersFreezing  LayerState = "freezing"  // the top layer must be frozen for the newest snapshot
	LayersUploading LayerState = "uploading" // frozen layers are to be written to the chunk store
	LayersMerging   LayerState = "merging"   // layers that no snapshot needs are to be merged
)

// LayerState returns the state of the layers.
func (l *Layers) LayerState() LayerState {
	switch {
	case l.Unfrozen() != nil:
		return LayersFreezing
	case len(l.PendingSnapshots) > 0:
		return LayersUploading
	case l.Unmerged:
		return LayersMerging
	}
	return LayersIdle
}

// Unfrozen returns the pending snapshot for which the host has not yet frozen the volume, or nil.
func (l *Layers) Unfrozen() *Freeze {
	// MarkFrozen clears Group. Only the newest snapshot can still be unfrozen.
	if n := len(l.PendingSnapshots); n > 0 && len(l.PendingSnapshots[n-1].Group) > 0 {
		return &l.PendingSnapshots[n-1]
	}
	return nil
}

// BeginSnapshot queues a snapshot, and allocates the number of the layer that will receive writes after the freeze.
func (l *Layers) BeginSnapshot(id string, f Freeze) {
	l.Layer++
	f.Snapshot, f.Layer = id, l.Layer
	l.PendingSnapshots = append(l.PendingSnapshots, f)
}

// MarkFrozen records that the volume's writes now go to the given layer. It reports false, and changes nothing, if no
// snapshot waits for that layer.
func (l *Layers) MarkFrozen(layer uint32) bool {
	f := l.Unfrozen()
	if f == nil || f.Layer != layer {
		return false
	}
	f.Group, l.Top = nil, layer
	return true
}

// EndSnapshot releases the layers of a snapshot that was completed, has failed or was deleted. It reports false, and
// changes nothing, if the snapshot is not pending.
func (l *Layers) EndSnapshot(id string, completed bool) bool {
	n := slices.IndexFunc(l.PendingSnapshots, func(f Freeze) bool { return f.Snapshot == id })
	if n < 0 {
		return false
	}
	if completed {
		l.LastSnapshot = l.PendingSnapshots[n]
	}
	l.PendingSnapshots, l.Unmerged = slices.Delete(l.PendingSnapshots, n, n+1), true
	return true
}

// HasWork reports whether the host has something to do for the volume, or has to maintain its mirror.
func (d *Volume) HasWork() bool {
	return d.Creating || d.Deleting || d.Modifying() || !d.Change.IsZero() ||
		d.MirrorState() != MirrorNone || d.FillState() != FillNone || d.LayerState() != LayersIdle
}
