package image

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	maxBucketName, maxPrefix, maxObjectTags = 63, 900, 10
	forgetBatch                             = 500 // the most rows that one commit removes
	exportPacked                            = 70  // the progress in percent once the file is ready for the upload
)

// Export starts a task that writes an image to a bucket with the caller's permissions. It fills in the status fields of
// t.
func (s *Service) Export(
	ctx context.Context, who iam.Principal, t *records.Export, token idempotency.Token, tagged tags.Set,
) error {
	if len(t.Description) > records.MaxDescription || len(t.Bucket) > maxBucketName || len(t.Prefix) > maxPrefix ||
		len(t.ObjectTags) > maxObjectTags {
		return records.InvalidValuef("A description can have at most %d characters, a bucket name %d, a prefix %d, "+
			"and an object %d tags.", records.MaxDescription, maxBucketName, maxPrefix, maxObjectTags)
	}
	t.ID, t.Account, t.Principal, t.Status, t.Created =
		t.Image, who.AccountID, s.iam.SerializePrincipal(&who), records.ImportActive,
		records.Millis(time.Now())
	// An empty Format means CreateStoreImageTask, whose task is identified by the image ID.
	if t.Format != "" {
		t.ID = ids.New(ids.ExportImageTask)
	}
	// This access check is logged for the bucket's owner. Only a missing bucket fails here: a denial is left to the
	// upload, because a policy may depend on the object's tags.
	if errs.ReasonOf(s.uploader.MayUpload(ctx, who, t.Bucket, t.Key())) == "NoSuchBucket" {
		return errs.New(errs.Invalid, "InvalidParameter", "The bucket %s does not exist.", t.Bucket)
	}
	return s.store.Update(ctx, "compute.Export", func(v kv.View, b *kv.Batch) error {
		createdIDs, repeated, err := token.Lookup(v)
		if err != nil {
			return err
		}
		if repeated {
			val, err := v.Get(records.ExportRow(t.Account, createdIDs[0]))
			return cmp.Or(err, records.Schema.Decode(val.Data, t))
		}
		if _, _, err := s.exportable(ctx, v, who, t); err != nil {
			return err
		}
		token.Record(b, t.ID)
		b.Put(records.ExportRow(t.Account, t.ID), records.Schema.Encode(t))
		if len(tagged) > 0 {
			tags.Put(b, t.Account, t.ID, tagged)
		}
		earlier := new(records.Export)
		rev, err := records.Get(v, records.ExportRow(t.Account, t.ID), earlier)
		if err == nil && earlier.Status == records.ImportActive {
			return errs.New(errs.Limit, "ResourceCountLimitExceeded", "An active task already stores the image %s.",
				t.ID)
		}
		b.IfRevision(records.ExportRow(t.Account, t.ID), rev)
		return records.IgnoreNotFound(err)
	})
}

// exportable returns the image of a task and its snapshots, if the caller may read their content.
func (s *Service) exportable(
	ctx context.Context, v kv.View, who iam.Principal, t *records.Export,
) (img *records.Image, disks []*records.Snapshot, err error) {
	if img, err = s.store.LaunchableImage(v, t.Account, t.Image); err != nil {
		return nil, nil, err
	}
	if img.Account != t.Account {
		return nil, nil, errs.New(errs.Denied, "AuthFailure", "Not authorized for image:%s", img.ID).On(img.ID)
	}
	for _, m := range img.Mappings() {
		if m.Snapshot == "" {
			continue
		}
		p, err := s.store.Begin(v, new(kv.Batch), t.Account).SourceSnapshot(m.Snapshot, img)
		if err == nil {
			err = s.keys.MayDecrypt(ctx, who, &p.Key)
		}
		if err != nil {
			return nil, nil, err
		}
		disks = append(disks, p)
	}
	if t.Format != "" && (len(disks) > 1 || disks[0].Key.Encrypted()) {
		err = errs.New(errs.Invalid, records.NotExportable,
			"An image with an encrypted snapshot or with several snapshots cannot be exported. Use "+
				"CreateStoreImageTask instead.")
	}
	return img, disks, err
}

// Exports returns the tasks of an account whose ids are of one kind, and their tags. If account and kind are both
// empty, it returns all tasks.
func (s *Service) Exports(
	ctx context.Context, account string, kind ids.Kind,
) (all []*records.Export, tagged map[string]tags.Set, err error) {
	err = s.store.View(ctx, func(v kv.View) (err error) {
		if kind == ids.ExportImageTask {
			tagged, err = tags.All(v, account, string(kind)+"-")
		}
		return errors.Join(err, records.Scan(v, records.ExportPrefix+account+string(kind), func(
			_ []byte, t *records.Export,
		) error {
			all = append(all, t)
			return nil
		}))
	})
	return all, tagged, controlstore.Failed("compute.Exports", err)
}

// CancelExport cancels an active task, and so aborts its upload. An upload that ends at the same moment may leave its
// complete object.
func (s *Service) CancelExport(ctx context.Context, account, id string) error {
	return s.changeExport(ctx, account, id, func(t *records.Export) {
		t.Status, t.Message = records.ImportDeleted, "The task was cancelled."
	})
}

// changeExport changes an active task.
func (s *Service) changeExport(ctx context.Context, account, id string, f func(*records.Export)) error {
	return s.store.Update(ctx, "compute.changeExport", func(v kv.View, b *kv.Batch) error {
		val, err := v.Get(records.ExportRow(account, id))
		if errors.Is(err, kv.ErrNotFound) {
			return ids.NotFound(ids.ExportImageTask, id)
		}
		t := new(records.Export)
		if err := cmp.Or(err, records.Schema.Decode(val.Data, t)); err != nil {
			return err
		}
		if t.Status != records.ImportActive {
			return errs.New(errs.Conflict, records.WrongState, "The task '%s' has ended.", id).On(id)
		}
		f(t)
		// Only BundleInstance tasks have an Instance.
		if t.Instance != "" {
			t.Updated = records.Millis(time.Now())
		}
		b.IfRevision(records.ExportRow(account, id), val.Revision)
		b.Put(records.ExportRow(account, id), records.Schema.Encode(t))
		return nil
	})
}

func (s *Service) forgetExports(ctx context.Context) error {
	return s.store.Update(ctx, "compute.forgetExports", func(v kv.View, b *kv.Batch) error {
		return s.store.EachDue(v, records.ExportPrefix, time.Now(), func(row []byte) (bool, error) {
			var t records.Export
			rev, err := records.Get(v, row, &t)
			if err != nil || t.Status == records.ImportActive ||
				!s.store.Time().Passed(records.Time(t.Created).Add(records.ExportVisible)) {
				return true, records.IgnoreNotFound(err)
			}
			b.IfRevision(row, rev)
			b.Delete(row)
			// A store task shares its image's ID, so those tags belong to the image.
			if t.ID != t.Image {
				tags.Delete(b, t.Account, t.ID)
			}
			return len(b.Ops) < forgetBatch, nil
		})
	})
}

// reconcileExport runs the export task that key (account and task ID) identifies, as long as the task is active. A task
// that a crash interrupted starts from the beginning.
func (s *Service) reconcileExport(ctx context.Context, key string) (controller.Result, error) {
	read := func(ctx context.Context, t *records.Export) (active bool, err error) {
		_, err = records.Get(s.store.Latest(ctx), []byte(records.ExportPrefix+key), t)
		return err == nil && t.Status == records.ImportActive, records.IgnoreNotFound(err)
	}
	t := new(records.Export)
	if active, err := read(ctx, t); !active {
		// A finished BundleInstance task leaves a temporary image.
		if err == nil && t.Instance != "" {
			err = s.dropBundleImage(ctx, t)
		}
		return controller.Result{}, err
	}
	if controller.Suspended(ctx, t.Account, records.TaskWork(key)) {
		return controller.Result{AgainAfter: controller.SuspendedPoll}, nil
	}
	if img, err := s.Image(ctx, t.Account, t.Image); err == nil && img.State == records.ImagePending {
		return controller.Result{AgainAfter: time.Second}, nil // the snapshot of a bundle task is being taken
	}
	// Run the export, and cancel it if the task stops being active.
	return controller.Result{}, controller.While(ctx,
		func(ctx context.Context) (bool, error) { return read(ctx, new(records.Export)) },
		func(ctx context.Context) error { return s.runExport(ctx, t) })
}

// runExport runs one export and records its result. It returns an error only if the export can be retried.
func (s *Service) runExport(ctx context.Context, t *records.Export) error {
	failure := s.scratch.Use(ctx, t.Account, func(ctx context.Context, files *diskfile.Workspace) error {
		return s.writeExport(ctx, t, files.Path("export"))
	})
	if ctx.Err() != nil || errs.KindOf(failure) == errs.Unavailable {
		return failure
	}
	status, message := records.ImportCompleted, ""
	if failure != nil {
		s.log.Warn("image export failed", "task", t.ID, "err", failure)
		status, message = records.ImportDeleted, cmp.Or(records.Problem(failure),
			"The image cannot be written to the bucket.")
		if e, ok := errors.AsType[*errs.E](failure); ok {
			message = cmp.Or(e.Msg, string(e.Reason), message)
		}
	}
	err := s.changeExport(ctx, t.Account, t.ID, func(t *records.Export) {
		t.Status, t.Message = status, message
		if failure == nil {
			t.Progress = 100
		}
	})
	if errs.ReasonOf(err) == records.WrongState { // cancelled in the meantime
		err = nil
	}
	return err
}

// writeExport packs an image into the file path, and uploads that file.
func (s *Service) writeExport(ctx context.Context, t *records.Export, path string) error {
	who, err := s.iam.DeserializePrincipal(ctx, t.Principal)
	if err != nil {
		return err
	}
	var img *records.Image
	var disks []*records.Snapshot
	err = s.store.View(ctx, func(v kv.View) (err error) {
		if img, disks, err = s.exportable(ctx, v, who, t); err != nil || t.Instance != "" {
			return err // a bundle refers to its kernel and RAM disk only by ID
		}
		return dropForeignBootFiles(v, img)
	})
	if err != nil {
		return err
	}
	if t.Format == "" {
		err = s.packImage(ctx, img, disks, path)
	} else {
		err = s.packDisk(ctx, img, disks[0], path, t.Format)
	}
	if err == nil {
		err = s.changeExport(ctx, t.Account, t.ID, func(t *records.Export) { t.Progress = exportPacked })
	}
	if err != nil {
		return err
	}
	return withFile(path, func(body io.Reader, size int64) error {
		if t.Instance != "" {
			return s.uploadBundle(ctx, who, t, img, body, size)
		}
		to := records.Location{Bucket: t.Bucket, Key: t.Key(), Size: size}
		return s.uploader.Upload(ctx, who, to, diskfile.ContextReader(ctx, body), t.ObjectTags)
	})
}

// packDisk writes a snapshot of an image to a file of a format.
func (s *Service) packDisk(
	ctx context.Context, img *records.Image, p *records.Snapshot, path, format string,
) (err error) {
	f, err := os.Create(path + ".source")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), diskfile.Remove(f.Name())) }()
	have := "raw"
	// An imported disk is a single object. Other snapshots are restored block by block into a raw file.
	if p.Disk.Key != "" {
		have, err = img.Source.Format, s.withBlob(ctx, p.Disk, func(body io.Reader, _ int64) error {
			_, err := io.Copy(f, diskfile.ContextReader(ctx, body))
			return err
		})
	} else if err = f.Truncate(int64(p.SizeGiB) << 30); err == nil && !p.IsImportedDisk() {
		err = s.snapshots.Restore(ctx, p.Content(), f)
	}
	if err != nil {
		return err
	}
	if err := s.inspector.Pack(ctx, f.Name(), have, path, format); err != nil {
		return diskfile.BadDiskError("converted", err)
	}
	return nil
}

func (s *Service) withBlob(ctx context.Context, b records.Blob, use func(body io.Reader, size int64) error) error {
	body, size, err := s.objects.Get(ctx, b.Key)
	if err != nil {
		return err
	}
	return errors.Join(use(body, size), body.Close())
}

func withFile(path string, use func(body io.Reader, size int64) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return use(f, info.Size())
}
