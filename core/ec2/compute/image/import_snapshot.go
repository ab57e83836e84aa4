package image

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ImportSnapshot creates a snapshot of a disk image in S3, which is read with the caller's permissions. It returns the
// task that shows the progress. It ignores the fields of in that describe an image.
func (s *Service) ImportSnapshot(
	ctx context.Context, who iam.Principal, in ImportInput,
) (task *records.Import, err error) {
	task = &records.Import{
		ID: ids.New(ids.ImportSnapshotTask), Account: who.AccountID, Snapshot: ids.New(ids.Snapshot),
		Description: in.Description,
		Status:      records.ImportActive, Created: records.Millis(time.Now()),
		Principal: s.iam.SerializePrincipal(&who),
	}
	if task.Bucket, task.Key, err = splitLocation(in.Location); err != nil {
		return nil, err
	}
	if task.Size, err = s.readableSize(ctx, who, task.Bucket, task.Key); err != nil {
		return nil, err
	}
	err = s.store.Update(ctx, "compute.ImportSnapshot", func(v kv.View, b *kv.Batch) error {
		createdIDs, repeated, err := in.Token.Lookup(v)
		if err != nil {
			return err
		}
		if repeated {
			val, err := v.Get(records.ImportRow(who.AccountID, createdIDs[0]))
			return cmp.Or(err, records.Schema.Decode(val.Data, task))
		}
		p := &records.Snapshot{ID: task.Snapshot, Description: cmp.Or(in.Description, "Created for "+task.ID)}
		if p.Key, err = s.keys.NewKey(ctx, v, who, p.ID, in.Encryption, &records.Content{}); err != nil {
			return err
		}
		task.KeyARN = p.Key.ARN
		in.Token.Record(b, task.ID)
		b.Put(records.ImportRow(task.Account, task.ID), records.Schema.Encode(task))
		tags.Put(b, task.Account, task.ID, in.Tags)
		tx := s.store.Begin(v, b, task.Account)
		if err := tx.AddSnapshot(p, nil); err != nil {
			return err
		}
		return tx.Finish()
	})
	return task, err
}

// convertSnapshot fills an import task's snapshot from the disk image at path, and returns the image's original format.
func (s *Service) convertSnapshot(ctx context.Context, t *records.Import, id, path string) (format string, err error) {
	err = s.snapshots.Fill(ctx, id, func(_ *records.Snapshot, key chunk.Key) (err error) {
		// An earlier try may have read another version of the object.
		if err := s.snapshots.DiscardBlocks(ctx, id); err != nil {
			return err
		}
		var disk records.Image
		if format, err = s.convertDisk(ctx, &disk, path, func(path string) error {
			return s.snapshots.ImportFile(ctx, id, key, path)
		}); err != nil {
			return err
		}
		return s.snapshots.UpdatePending(ctx, id, func(_ *records.Tx, p *records.Snapshot) error {
			p.SizeGiB = disk.SizeGiB
			return nil
		})
	})
	if err != nil {
		return "", err
	}
	p, err := s.snapshots.Snapshot(ctx, t.Account, id)
	if err == nil && p.State != records.SnapshotCompleted {
		err = records.InvalidValuef("%s", p.Message)
	}
	return format, err
}

// convertSet makes snapshots of several disk images, and the mappings of img for them. It returns the format of the
// first.
func (s *Service) convertSet(
	ctx context.Context, who iam.Principal, t *records.Import, img *records.Image, paths []string,
) (format string, err error) {
	// Stored holds the mappings of a restored image. Otherwise each disk gets one, with its path as a placeholder
	// snapshot ID.
	img.Disks = t.Stored
	if len(t.Stored) == 0 {
		for n := range paths {
			img.Disks = append(img.Disks,
				records.Mapping{Device: fmt.Sprintf("/dev/sd%c", 'a'+n), Snapshot: paths[n], Delete: true})
		}
		img.Disks[0].Device = img.RootName
	}
	n := 0
	for at := range img.Disks {
		m := &img.Disks[at]
		if m.Snapshot == "" {
			continue
		}
		if n == len(paths) {
			return "", badArchive("a disk is missing")
		}
		if m.Snapshot, err = s.snapshotFor(ctx, who, t, n, m.Encrypted); err != nil {
			return "", err
		}
		had, err := s.convertSnapshot(ctx, t, m.Snapshot, paths[n])
		if err != nil {
			return "", err
		}
		format, n = cmp.Or(format, had), n+1
	}
	return format, nil
}

// snapshotFor returns the snapshot for disk n of a task, and makes it unless an earlier try has.
func (s *Service) snapshotFor(
	ctx context.Context, who iam.Principal, observed *records.Import, n int, encrypted bool,
) (id string, err error) {
	err = s.store.Update(ctx, "compute.snapshotFor", func(v kv.View, b *kv.Batch) error {
		row, t := records.ImportRow(observed.Account, observed.ID), new(records.Import)
		val, err := v.Get(row)
		switch err := cmp.Or(err, records.Schema.Decode(val.Data, t)); {
		case err != nil || t.Status != records.ImportActive:
			return cmp.Or(err, records.InvalidValuef("The task was cancelled."))
		case n < len(t.Snapshots):
			id = t.Snapshots[n]
			return nil
		}
		p := &records.Snapshot{ID: ids.New(ids.Snapshot), Description: "Created for " + cmp.Or(t.Image, t.ID)}
		e := volumekey.Encryption{On: encrypted || t.KeyARN != "", Key: t.KeyARN}
		if p.Key, err = s.keys.NewKey(ctx, v, who, p.ID, e, &records.Content{}); err != nil {
			return err
		}
		id, t.Snapshots = p.ID, append(t.Snapshots, p.ID)
		b.IfRevision(row, val.Revision)
		b.Put(row, records.Schema.Encode(t))
		tx := s.store.Begin(v, b, t.Account)
		if err := tx.AddSnapshot(p, nil); err != nil {
			return err
		}
		return tx.Finish()
	})
	return id, err
}

// dropImported removes the snapshots of a task that failed or was cancelled, unless their owner has put them to use.
func (s *Service) dropImported(v kv.View, b *kv.Batch, t *records.Import) error {
	tx := s.store.Begin(v, b, t.Account)
	all := t.Snapshots
	if t.Snapshot != "" {
		all = []string{t.Snapshot}
	}
	for _, id := range all {
		err := snapshot.Drop(tx, id, "")
		if kind := errs.KindOf(err); err != nil && kind != errs.NotFound && kind != errs.Conflict {
			return err
		}
	}
	return tx.Finish()
}
