package snapshot

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// maxPending is how many snapshots of one volume may be pending, as on EC2.
	maxPending = 5
	// freezeTimeout is how long a call waits for a host to freeze each volume, which fixes the snapshot's point in
	// time.
	freezeTimeout = 45 * time.Second
)

// CreateInput holds the parameters of CreateSnapshot, with Volume, or of CreateSnapshots, with Instance.
type CreateInput struct {
	Volume      string
	Instance    string
	NoRoot      bool
	Exclude     []string         // volumes of the instance
	CopyTags    records.TagCheck // if set, the snapshots get the tags of their volumes
	Description string
	Tags        tags.Set
}

// CreateSnapshots creates snapshots of volumes. They capture all volumes at the same instant during the call, and are
// pending until their blocks are stored.
func (s *Service) CreateSnapshots(
	ctx context.Context, who iam.Principal, in *CreateInput,
) (all []*records.Snapshot, tagged map[string]tags.Set, err error) {
	account := who.AccountID
	err = s.CommitAndFreeze(ctx, "compute.CreateSnapshots", account, func(tx *records.Tx) ([]*records.Snapshot, error) {
		group, err := in.volumes(tx)
		if err != nil {
			return nil, err
		}
		all, tagged = nil, map[string]tags.Set{}
		for _, id := range group {
			p := &records.Snapshot{ID: ids.New(ids.Snapshot), Volume: id, Description: in.Description}
			tagged[p.ID] = in.Tags
			if in.CopyTags != nil {
				if tagged[p.ID], err = tx.InheritTags(id, in.Tags, in.CopyTags); err != nil {
					return nil, err
				}
			}
			if err := s.AddFreeze(ctx, tx, who, p, records.Freeze{Group: group}, tagged[p.ID]); err != nil {
				return nil, err
			}
			all = append(all, p)
		}
		return all, nil
	})
	return all, tagged, err
}

func (in *CreateInput) volumes(tx *records.Tx) (group []string, err error) {
	if in.Instance == "" {
		return []string{in.Volume}, nil
	}
	found, err := records.FindInstances(tx.View, tx.Account, []string{in.Instance})
	if err != nil {
		return nil, err
	}
	i := found[0]
	if i.Desired == records.Terminated {
		return nil, records.InstanceStateError(i.Instance, "snapshotted")
	}
	for _, id := range in.Exclude {
		if d := i.Attachment(id); d == nil || d.Device == i.RootName {
			return nil, records.InvalidValuef("The volume '%s' is not a data volume of the instance '%s'.", id, i.ID)
		}
	}
	for _, d := range i.Disks {
		if !d.Leaving() && !slices.Contains(in.Exclude, d.Volume) && (!in.NoRoot || d.Device != i.RootName) {
			group = append(group, d.Volume)
		}
	}
	if len(group) == 0 {
		return nil, records.InvalidValuef("The request excludes every volume of the instance '%s'.",
			i.ID)
	}
	return group, nil
}

// AddFreeze adds the snapshot p of the volume p.Volume to the commit, if the caller may use the volume's key.
func (s *Service) AddFreeze(
	ctx context.Context, tx *records.Tx, who iam.Principal, p *records.Snapshot, f records.Freeze, tagged tags.Set,
) error {
	d, rev, err := records.FindVolume(tx.View, tx.Account, p.Volume)
	if err == nil {
		err = s.keys.MayUse(ctx, who, &d.Key)
	}
	if err == nil && d.Pool != "" {
		err = checkPool(tx, d)
	}
	switch {
	case err != nil:
		return err
	case !d.Usable():
		return records.VolumeStateError(d)
	case d.Moving:
		return records.VolumeMovingError(d)
	case d.MultiAttach && d.Instance != "":
		return records.Unsupportedf("The Multi-Attach volume '%s' must be detached for a snapshot.", d.ID)
	case d.LayerState() == records.LayersFreezing:
		return errs.New(errs.Limit, records.SnapshotRate,
			"The maximum per volume CreateSnapshot request rate has been exceeded. Use an increasing or variable "+
				"sleep interval between requests.")
	case len(d.PendingSnapshots) >= maxPending:
		return errs.New(errs.Limit, records.PendingSnapshotLimit,
			"Maximum allowed in-progress snapshots for a single volume exceeded.")
	}
	if d.Instance != "" {
		i, rev, err := records.GetInstance(tx.View, tx.Account, d.Instance)
		if err != nil {
			return err
		}
		// Its files may be gone already.
		if disk := i.Attachment(d.ID); i.Desired == records.Terminated && disk != nil && disk.Delete {
			return errs.New(errs.Conflict, records.WrongState,
				"The volume '%s' is being deleted with instance '%s'", d.ID, i.ID).On(d.ID)
		}
		if i.MoveTo != "" || i.Host != d.Host {
			return records.VolumeMovingError(d)
		}
		tx.Batch.IfRevision(records.InstanceRow(tx.Account, i.ID), rev)
		if i.State == records.Running && !f.WhenOff {
			ofInstance, err := tags.Of(tx.View, tx.Account, i.ID)
			if err != nil {
				return err
			}
			f.Quiesce = records.MayQuiesce(ofInstance)
		}
	}
	d.BeginSnapshot(p.ID, f)
	tx.PutVolume(d, rev)
	p.SizeGiB, p.Key = d.SizeGiB, d.Key
	return tx.AddSnapshot(p, ManagedTags(ctx, tagged))
}

// checkPool fails if Ceph cannot take a snapshot now. The attempt would also stall the guest.
func checkPool(tx *records.Tx, d *records.Volume) error {
	pool, err := records.CephPools.Get(tx.View, "", d.Pool)
	if pool == nil || pool.CheckCapacity() == nil {
		return err
	}
	return errs.New(errs.Unavailable, records.Unavailable, "The Ceph pool of the volume '%s' is %s. Try again later.",
		d.ID, pool.Health.State)
}

// CommitAndFreeze commits a change that makes snapshots of volumes, and waits until the host has frozen the volumes
// that the callback decide returns. Callers thaw their file systems when the call returns, so a snapshot that is not
// frozen by then fails.
func (s *Service) CommitAndFreeze(
	ctx context.Context, op, account string, decide func(*records.Tx) ([]*records.Snapshot, error),
) (err error) {
	if err := s.store.CheckHypervisor(); err != nil {
		return err
	}
	var all []*records.Snapshot
	volumes := records.VolumePrefix + account
	// Retry the commit while an earlier snapshot of one of the volumes is still being frozen.
	s.store.WaitUntil(ctx, volumes, freezeTimeout/3, func() (bool, error) {
		err = s.store.Update(ctx, op, func(v kv.View, b *kv.Batch) (err error) {
			tx := s.store.Begin(v, b, account)
			if all, err = decide(tx); err != nil {
				return err
			}
			return tx.Finish()
		})
		return errs.ReasonOf(err) != records.SnapshotRate, nil // another freeze of the volume is under way
	})
	if err != nil {
		return err
	}
	frozen := func() (bool, error) { return s.allFrozen(ctx, all) }
	if s.store.WaitUntil(ctx, volumes, time.Duration(len(all))*freezeTimeout, frozen) {
		return nil
	}
	const problem = "The host of the volume did not freeze it in time."
	for _, p := range all {
		err = errors.Join(err, s.FailSnapshot(ctx, p.ID, problem))
	}
	return &errs.E{Op: op, Kind: errs.Unavailable, Reason: records.Unavailable, Msg: problem, Err: err}
}

// allFrozen reports whether none of the snapshots waits for a host to freeze its volume.
func (s *Service) allFrozen(ctx context.Context, all []*records.Snapshot) (bool, error) {
	for _, p := range all {
		switch d, err := s.store.Volume(ctx, p.Account, p.Volume); {
		case errs.KindOf(err) == errs.NotFound:
		case err != nil:
			return false, err
		case d.Unfrozen() != nil && d.Unfrozen().Snapshot == p.ID:
			return false, nil
		}
	}
	return true, nil
}

// CopyInput holds the parameters of CopySnapshot.
type CopyInput struct {
	Source      string
	Offered     *Offered // set if Source is in the paired region; see [Service.RequestOffer]
	Description string
	Encryption  volumekey.Encryption
	Tags        tags.Set
}

// CopySnapshot creates a snapshot with the content of another. It is pending until it has been copied.
func (s *Service) CopySnapshot(ctx context.Context, who iam.Principal, in *CopyInput) (p *records.Snapshot, err error) {
	err = s.store.Update(ctx, "compute.CopySnapshot", func(v kv.View, b *kv.Batch) (err error) {
		tx := s.store.Begin(v, b, who.AccountID)
		if p, err = s.AddCopy(ctx, tx, who, in, ""); err != nil {
			return err
		}
		return tx.Finish()
	})
	return p, err
}

// AddCopy adds a pending copy of a snapshot to a transaction. image is the image that the copy is for, if any.
func (s *Service) AddCopy(
	ctx context.Context, tx *records.Tx, who iam.Principal, in *CopyInput, image string,
) (*records.Snapshot, error) {
	if in.Offered != nil {
		return s.addRemoteCopy(ctx, tx, who, in, image)
	}
	from, err := tx.SourceSnapshot(in.Source, nil)
	if err != nil {
		return nil, err
	}
	p := &records.Snapshot{ID: ids.New(ids.Snapshot), Image: image, Description: in.Description, SizeGiB: from.SizeGiB,
		Disk: from.Disk, Ancestor: from.Lineage()}
	if !from.IsImportedDisk() {
		p.From, p.Bytes = *from.Content(), from.Bytes
	}
	if p.Key, err = s.keys.NewKey(ctx, tx.View, who, p.ID, in.Encryption, &p.From); err != nil {
		return nil, err
	}
	if p.Key.ID == from.Key.ID && from.Account == tx.Account { // as on EC2; the two then share their chunks
		p.Key = from.Key
	}
	tx.Batch.Put(records.CopyRow(p.ID), records.Schema.Encode(&records.Assignment{Account: tx.Account}))
	return p, tx.AddSnapshot(p, in.Tags)
}
