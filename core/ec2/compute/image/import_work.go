package image

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// reconcileImport runs the import task that key (account and task ID) identifies, as long as the task is active. A task
// that a crash interrupted is still active, and starts from the beginning.
func (s *Service) reconcileImport(ctx context.Context, key string) (controller.Result, error) {
	read := func(ctx context.Context, t *records.Import) (active bool, err error) {
		_, err = records.Get(s.store.Latest(ctx), []byte(records.ImportPrefix+key), t)
		return err == nil && t.Status == records.ImportActive, records.IgnoreNotFound(err)
	}
	t := new(records.Import)
	if active, err := read(ctx, t); !active {
		return controller.Result{}, err
	}
	if controller.Suspended(ctx, t.Account, records.TaskWork(key)) {
		return controller.Result{AgainAfter: controller.SuspendedPoll}, nil
	}
	if t.Volume != nil {
		if delay := s.uploadDelay(ctx, t); delay > 0 {
			return controller.Result{AgainAfter: delay}, nil
		}
	}
	// Run the import, and cancel it if the task stops being active.
	return controller.Result{}, controller.While(ctx,
		func(ctx context.Context) (bool, error) { return read(ctx, new(records.Import)) },
		func(ctx context.Context) error { return s.runImport(ctx, t) })
}

// runImport runs one import. It returns an error only if the failure is not the import's own fault, so that it can be
// retried.
func (s *Service) runImport(ctx context.Context, t *records.Import) error {
	var img *records.Image
	var format string
	err := s.scratch.Use(ctx, t.Account, func(ctx context.Context, files *diskfile.Workspace) (err error) {
		img, format, err = s.fetchImport(ctx, t, files)
		return err
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	switch k := errs.KindOf(err); {
	case err == nil:
	case k == errs.Unavailable || k == errs.Canceled || k == errs.NoSpace:
		return err
	}
	failure := err
	return s.store.Update(ctx, "compute.runImport", func(v kv.View, b *kv.Batch) error {
		row := records.ImportRow(t.Account, t.ID)
		val, err := v.Get(row)
		if err != nil {
			return records.IgnoreNotFound(err)
		}
		now := new(records.Import)
		if err := records.Schema.Decode(val.Data, now); err != nil {
			return err
		}
		if now.Status != records.ImportActive { // cancelled in the meantime
			return nil
		}
		var disks []records.Mapping
		if failure == nil && img != nil {
			if disks, failure = mapAll(s.store.Begin(v, b, t.Account), compute.RequestsOf(img.Disks)); failure != nil {
				// Discard what mapAll added before it failed.
				*b = kv.Batch{}
			}
		}
		b.IfRevision(row, val.Revision)
		if failure != nil {
			return s.failImport(v, b, now, failure)
		}
		now.End(records.ImportCompleted, "", time.Now())
		now.Format, now.Volume = format, t.Volume
		b.Put(row, records.Schema.Encode(now))
		// The snapshot of a volume import was only temporary.
		if t.Volume != nil {
			return s.dropImported(v, b, now)
		}
		// A snapshot import has no image to update.
		if img == nil {
			return nil
		}
		present, rev, err := records.GetImage(v, img.ID)
		if err != nil {
			return err
		}
		present.State, present.SizeGiB, present.Source = records.ImageAvailable, img.SizeGiB, img.Source
		if len(disks) > 0 {
			present.Disks, present.Snapshot, present.SizeGiB = disks, disks[0].Snapshot, disks[0].SizeGiB
		}
		b.IfRevision(records.ImageRow(img.ID), rev)
		b.Put(records.ImageRow(img.ID), records.Schema.Encode(present))
		return nil
	})
}

// failImport records that an import failed. An image of RegisterImage stays, in state failed; an image of ImportImage
// is removed.
func (s *Service) failImport(v kv.View, b *kv.Batch, t *records.Import, failure error) error {
	s.log.Warn("image import failed", "task", t.ID, "image", t.Image, "err", failure)
	msg := "ClientError: the image cannot be read."
	var e *errs.E
	if errors.As(failure, &e) && e.Msg != "" {
		msg = "ClientError: " + e.Msg
	}
	t.End(records.ImportDeleted, msg, time.Now())
	b.Put(records.ImportRow(t.Account, t.ID), records.Schema.Encode(t))
	if !t.Register {
		return s.dropPending(v, b, t)
	}
	img, rev, err := records.GetImage(v, t.Image)
	if err != nil {
		return records.IgnoreNotFound(err)
	}
	img.State, img.Reason = records.ImageFailed, records.Reason{Code: "Client.ImportFailed", Message: msg}
	b.IfRevision(records.ImageRow(img.ID), rev)
	b.Put(records.ImageRow(img.ID), records.Schema.Encode(img))
	return s.dropImported(v, b, t)
}

// fetchImport copies and converts the object. It returns the finished image, if any, and the original format of the
// disk.
func (s *Service) fetchImport(
	ctx context.Context, t *records.Import, files *diskfile.Workspace,
) (img *records.Image, format string, err error) {
	// Use the principal's current permissions, which may have changed since the request.
	who, err := s.iam.DeserializePrincipal(ctx, t.Principal)
	if err != nil {
		return nil, "", err
	}
	u := &unpacked{files: files, pending: true, most: 1}
	if t.Volume != nil {
		format, err = s.fetchVolume(ctx, who, t, u)
		return nil, format, err
	}
	// The task imports an image, not a single snapshot.
	if t.Snapshot == "" {
		if img, err = s.Image(ctx, t.Account, t.Image); err != nil {
			return nil, "", err
		}
		img.Source.Disk = records.Blob{} // an earlier attempt may have set it; see announceObject
		u.image, u.boot = img.ID, img.Source.BootFiles()
		// ImportImage and the restore of a stored image accept several disks. RegisterImage accepts one.
		if !t.Register || len(t.Stored) > 0 {
			u.most = compute.MaxDisks
		}
	}
	if t.Bundle {
		format, err = s.fetchBundle(ctx, who, t, u, img)
		return img, format, err
	}
	read := &meter{every: meterStep, report: func(percent int) { s.setProgress(ctx, t, percent) }}
	for _, l := range t.Locations() {
		read.size += l.Size
	}
	for _, l := range t.Locations() {
		body, _, err := s.objects.Open(ctx, who, l.Bucket, l.Key)
		if err != nil {
			return nil, "", err
		}
		read.r = body
		if err := errors.Join(s.unpack(ctx, u, read), body.Close()); err != nil {
			return nil, "", err
		}
	}
	read.report(ImportFetched)
	settings, err := s.compute.Settings(ctx, t.Account)
	switch {
	case err != nil:
	// unpack removes each expected boot file from u.boot as it finds it.
	case len(u.boot) > 0:
		err = badArchive("its kernel or its initrd is missing")
	case img == nil:
		format, err = s.convertSnapshot(ctx, t, t.Snapshot, u.disks[0])
	// Import as snapshots if there are several disks or encryption is needed. Only snapshots can be encrypted.
	case len(u.disks) > 1 || len(t.Stored) > 0 || len(t.Snapshots) > 0 || t.KeyARN != "" ||
		settings.Encrypt && !t.Register:
		format, err = s.convertSet(ctx, who, t, img, u.disks)
	default:
		format, err = s.convertDisk(ctx, img, u.disks[0], func(path string) error {
			read.report(ImportConverted)
			return s.storeDisk(ctx, u, img)(path)
		})
	}
	return img, format, err
}

// meterStep is the number of bytes between two reports of progress.
const meterStep = 64 << 20

// meter is a reader that reports the progress of reading as a share of the whole import.
type meter struct {
	r                           io.Reader
	size, read, reported, every int64
	report                      func(percent int)
}

func (m *meter) Read(p []byte) (int, error) {
	n, err := m.r.Read(p)
	if m.read += int64(n); m.read-m.reported >= m.every && m.size > 0 {
		m.reported = m.read
		m.report(int(ImportFetched * m.read / m.size))
	}
	return n, err
}

// setProgress stores the progress of an import. It ignores failures, since the progress is only shown to users.
func (s *Service) setProgress(ctx context.Context, t *records.Import, percent int) {
	err := s.store.Update(ctx, "compute.setProgress", func(v kv.View, b *kv.Batch) error {
		row := records.ImportRow(t.Account, t.ID)
		val, err := v.Get(row)
		if err != nil {
			return records.IgnoreNotFound(err)
		}
		now := new(records.Import)
		if err := records.Schema.Decode(val.Data, now); err != nil || now.Status != records.ImportActive {
			return err
		}
		now.Progress = percent
		b.IfRevision(row, val.Revision)
		b.Put(row, records.Schema.Encode(now))
		return nil
	})
	if err != nil {
		s.log.Debug("cannot report the progress of an import", "task", t.ID, "err", err)
	}
}
