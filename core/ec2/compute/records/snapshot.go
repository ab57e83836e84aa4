package records

import (
	"cmp"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The states of a snapshot.
const (
	SnapshotPending   = "pending"
	SnapshotCompleted = "completed"
	SnapshotError     = "error"
)

// GetSnapshot reads the row of a snapshot. It returns kv.ErrNotFound if there is none.
func GetSnapshot(r Reader, id string) (*Snapshot, kv.Index, error) {
	v, err := r.Get(SnapshotRow(id))
	if err != nil {
		return nil, 0, err
	}
	p := new(Snapshot)
	return p, v.Revision, Schema.Decode(v.Data, p)
}

// FindSnapshot returns a snapshot that an account may see, and the revision of its row.
func (s *Store) FindSnapshot(v kv.View, account, id string) (*Snapshot, kv.Index, error) {
	p, rev, err := s.visibleSnapshot(v, account, id)
	if err == nil && p == nil {
		err = errs.New(errs.NotFound, SnapshotNotFound, "The snapshot '%s' does not exist.", id).On(id)
	}
	return p, rev, err
}

// Encrypted reports whether there is a key.
func (k *SealedKey) Encrypted() bool { return k.ID != "" }

// Content returns the information needed to read the snapshot's blocks.
func (p *Snapshot) Content() *Content {
	return &Content{Snapshot: p.ID, Account: p.Account, SizeGiB: p.SizeGiB, Key: p.Key}
}

// IsImportedDisk reports whether the snapshot is a synthetic one that represents an imported image's disk. Such a
// snapshot has no row or chunks of its own.
func (p *Snapshot) IsImportedDisk() bool { return p.State == SnapshotCompleted && p.Completed == 0 }

// MovesData reports whether a pending snapshot gets its blocks by reading and writing all data of its source. Otherwise
// it has no source, or shares the chunks of its source.
func (p *Snapshot) MovesData() bool {
	return p.Remote != nil || p.Disk.Key != "" ||
		p.From.Snapshot != "" && (p.From.Account != p.Account || p.From.Key.For != p.Key.For)
}

// Lineage returns the id of the volume, or of the first snapshot, from which the snapshot descends. The snapshots of
// one lineage tend to have most blocks in common.
func (p *Snapshot) Lineage() string { return cmp.Or(p.Ancestor, p.Volume, p.ID) }

// Row returns the row that holds the snapshot.
func (p *Snapshot) Row() []byte {
	if p.IsImportedDisk() {
		return ImageRow(p.Image)
	}
	return SnapshotRow(p.ID)
}

// VisibleTo reports whether an account may see the snapshot and create volumes from it.
func (p *Snapshot) VisibleTo(r Reader, account string) (bool, error) {
	if p.Recycled {
		return false, nil
	}
	if named := p.Account == account || slices.Contains(p.Shared, account); named || !p.Public {
		return named, nil
	}
	owner, _, err := GetSettings(r, p.Account)
	return owner.BlockSnapshots != BlockAllSharing, err
}

// CheckReadable returns an error unless the snapshot is completed and not archived.
func (p *Snapshot) CheckReadable(now time.Time) error {
	switch {
	case p.State != SnapshotCompleted:
		return errs.New(errs.Conflict, WrongState, "Snapshot is in invalid state - %s", p.State).On(p.ID)
	case p.Tier.InArchive(now):
		return errs.New(errs.Conflict, WrongState, "The snapshot '%s' is archived. Restore it first.", p.ID).On(p.ID)
	}
	return nil
}

// Active reports whether the lock has not expired.
func (l *Lock) Active(now time.Time) bool { return l.Expires > Millis(now) }

// Protects reports whether the lock forbids deletion. A lock does not expire while clock skew is suspected.
func (l *Lock) Protects(now kv.Time) bool { return l.Expires != 0 && !now.Passed(Time(l.Expires)) }

// ExtendOnly reports whether the lock can only be extended. While clock skew is suspected, the cooling-off period
// counts as over, so that setting the clock back cannot reopen it.
func (l *Lock) ExtendOnly(now kv.Time) bool {
	coolsOff := l.CoolOff > 0 && now.Untrusted == nil && now.Latest.Before(l.CoolOffEnds())
	return l.Mode == ComplianceMode && l.Protects(now) && !coolsOff
}

// CoolOffEnds returns the time from which a compliance lock can only be extended.
func (l *Lock) CoolOffEnds() time.Time {
	return Time(l.Start).Add(time.Duration(l.CoolOff) * time.Hour)
}

// State returns EC2's LockState.
func (l *Lock) State(now time.Time) string {
	switch {
	case !l.Active(now):
		return "expired"
	case l.CoolOff > 0 && now.Before(l.CoolOffEnds()):
		return "compliance-cooloff"
	}
	return l.Mode
}

// InArchive reports whether the snapshot has to be restored before it can be used.
func (t *Tier) InArchive(now time.Time) bool { return t.Archived != 0 && t.Restored <= Millis(now) }

// TimedOut reports whether a snapshot created by StartSnapshot (EBS direct APIs) has received no block for longer than
// its timeout.
func (p *Snapshot) TimedOut(now time.Time) bool {
	return p.State == SnapshotPending && p.Timeout > 0 && now.After(p.deadline())
}

func (p *Snapshot) deadline() time.Time {
	// The extra minute allows for Written being updated only once a minute.
	return Time(max(p.Started, p.Written)).Add(time.Duration(p.Timeout+1) * time.Minute)
}

// SourceSnapshot returns a snapshot to use as a data source, and makes the commit fail if the snapshot is deleted
// concurrently. If img is not nil, its snapshots are accessible without a separate permission check.
func (tx *Tx) SourceSnapshot(id string, img *Image) (p *Snapshot, err error) {
	var rev kv.Index
	switch {
	case img == nil || !img.HasSnapshot(id):
		p, rev, err = tx.store.FindSnapshot(tx.View, tx.Account, id)
	case len(img.Disks) > 0:
		p, rev, err = GetSnapshot(tx.View, id)
	default:
		// An imported image's snapshot has no row of its own.
		p = img.ImportedSnapshot()
		_, rev, err = GetImage(tx.View, img.ID)
	}
	if err != nil {
		return nil, err
	}
	tx.Batch.IfRevision(p.Row(), rev)
	return p, p.CheckReadable(tx.Now)
}

// AddSnapshot writes a new snapshot, which is pending.
func (tx *Tx) AddSnapshot(p *Snapshot, tagged tags.Set) error {
	if utf8.RuneCountInString(p.Description) > MaxDescription {
		return InvalidValuef("A description can have at most %d characters.", MaxDescription)
	}
	row, maxSnapshots := SnapshotCountRow(tx.Account), tx.limit(quota.Snapshots)
	have, err := GetCounter(tx.View, row)
	if have+tx.deltas[string(row)] >= maxSnapshots {
		return errs.New(errs.Limit, SnapshotLimit, "An account can have at most %d snapshots.", maxSnapshots)
	}
	p.Account, p.State, p.Started = tx.Account, SnapshotPending, Millis(tx.Now)
	tx.AddToCounter(string(row), 1, maxSnapshots)
	tx.PutSnapshot(p, 0)
	tags.Put(tx.Batch, tx.Account, p.ID, tagged)
	return err
}

// PutSnapshot writes a snapshot that was read at revision rev.
func (tx *Tx) PutSnapshot(p *Snapshot, rev kv.Index) {
	tx.Batch.IfRevision(SnapshotRow(p.ID), rev)
	tx.Batch.Put(SnapshotRow(p.ID), Schema.Encode(p))
}

// HoldSnapshot rewrites a snapshot unchanged when a new image references it. The new revision makes a concurrent
// deletion, which has not seen the image, fail.
func (tx *Tx) HoldSnapshot(p *Snapshot, rev kv.Index) {
	tx.Batch.IfRevision(SnapshotRow(p.ID), rev)
	tx.PutOnce(SnapshotRow(p.ID), Schema.Encode(p))
}

// OwnSnapshot returns a snapshot that the account may change.
func (tx *Tx) OwnSnapshot(id string) (*Snapshot, kv.Index, error) {
	p, rev, err := tx.store.FindSnapshot(tx.View, tx.Account, id)
	switch {
	case err != nil:
	case p.Account != tx.Account:
		err = errs.New(errs.Denied, "AuthFailure", "Not authorized for snapshot:%s", id).On(id)
	case p.IsImportedDisk():
		err = SnapshotInUseError(id, p.Image)
	}
	return p, rev, err
}

// ComplianceMode is the mode of a lock that cannot be removed after its cooling-off period.
const ComplianceMode = "compliance"

// GovernanceMode is the mode of a lock that can be removed with the permission to do so.
const GovernanceMode = "governance"

const (
	// QuiesceTag, set to "true" on an instance, allows using its guest agent to freeze file systems for snapshots.
	QuiesceTag = "aureole:freeze-file-systems"
	// QuiescedTag is set on such an instance's snapshots. It records whether the file systems were frozen: true or
	// false.
	QuiescedTag = "aws:aureole:file-systems-frozen"
)

// MayQuiesce reports whether the tags of an instance have the [QuiesceTag].
func MayQuiesce(tagged tags.Set) bool {
	return slices.Contains(tagged, tags.Tag{Key: QuiesceTag, Value: "true"})
}

// MaxDescription is the maximum length of the description of a snapshot, an image or a task.
const MaxDescription = 255
