package compute

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// runImports runs the active imports one after the other, because the disk is what limits them. An import that a crash
// interrupted is still active and starts from the beginning.
func (s *Service) runImports(ctx context.Context) error {
	for {
		var next *Import
		err := s.view(ctx, func(v kv.View) error {
			next = nil
			return scan(v, rowImport, func(_ []byte, t *Import) error {
				if t.Status == ImportActive && (next == nil || t.Created < next.Created) {
					next = t
				}
				return nil
			})
		})
		if err != nil || next == nil {
			return err
		}
		if err := s.runImport(ctx, next); err != nil {
			return err
		}
	}
}

// runImport runs one import. It returns an error only if the failure is not the import's own fault, so that it can be
// tried again.
func (s *Service) runImport(ctx context.Context, t *Import) error {
	img, format, err := s.fetchImport(ctx, t)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	switch k := errs.KindOf(err); {
	case err == nil:
	case k == errs.Unavailable || k == errs.Canceled || k == errs.NoSpace:
		return err
	}
	failure := err
	return s.transact(ctx, "compute.runImport", func(v kv.View, b *kv.Batch) error {
		row := importRow(t.Account, t.ID)
		val, err := v.Get(row)
		if err != nil {
			return ignoreAbsent(err)
		}
		now := new(Import)
		if err := schema.Decode(val.Data, now); err != nil {
			return err
		}
		if now.Status != ImportActive { // cancelled in the meantime
			return nil
		}
		var disks []Mapping
		if failure == nil && img != nil {
			if disks, failure = s.begin(v, b, t.Account).mapAll(requestsOf(img.Disks)); failure != nil {
				*b = kv.Batch{}
			}
		}
		b.IfRevision(row, val.Revision)
		if failure != nil {
			return s.failImport(v, b, now, failure)
		}
		now.end(ImportCompleted, "", time.Now())
		now.Format = format
		b.Put(row, schema.Encode(now))
		if img == nil {
			return nil
		}
		present, rev, err := getImage(v, img.ID)
		if err != nil {
			return err
		}
		present.State, present.SizeGiB, present.Source = ImageAvailable, img.SizeGiB, img.Source
		if len(disks) > 0 {
			present.Disks, present.Snapshot, present.SizeGiB = disks, disks[0].Snapshot, disks[0].SizeGiB
		}
		b.IfRevision(imageRow(img.ID), rev)
		b.Put(imageRow(img.ID), schema.Encode(present))
		return nil
	})
}

// failImport records that an import failed. An image of RegisterImage stays, in state failed; an image of ImportImage is
// removed.
func (s *Service) failImport(v kv.View, b *kv.Batch, t *Import, failure error) error {
	s.log.Warn("an image cannot be imported", "task", t.ID, "image", t.Image, "err", failure)
	msg := "ClientError: the image cannot be read."
	var e *errs.E
	if errors.As(failure, &e) && e.Msg != "" {
		msg = "ClientError: " + e.Msg
	}
	t.end(ImportDeleted, msg, time.Now())
	b.Put(importRow(t.Account, t.ID), schema.Encode(t))
	if !t.Register {
		return s.dropPending(v, b, t)
	}
	img, rev, err := getImage(v, t.Image)
	if err != nil {
		return ignoreAbsent(err)
	}
	img.State, img.Reason = ImageFailed, Reason{Code: "Client.ImportFailed", Message: msg}
	b.IfRevision(imageRow(img.ID), rev)
	b.Put(imageRow(img.ID), schema.Encode(img))
	return s.dropImported(v, b, t)
}

// fetchImport copies and converts the object. It returns the finished image, if any, and the original format of the disk.
func (s *Service) fetchImport(ctx context.Context, t *Import) (img *Image, format string, err error) {
	// The permissions are those that the principal has now, not those at the time of the request.
	who, err := s.cfg.IAM.LastingPrincipal(ctx, t.Principal)
	if err != nil {
		return nil, "", err
	}
	u := &unpacked{name: t.ID, most: 1}
	defer func() { err = errors.Join(err, u.remove()) }()
	if t.Snapshot == "" {
		if img, err = s.Image(ctx, t.Account, t.Image); err != nil {
			return nil, "", err
		}
		u.name, u.boot = img.ID, img.Source.bootFiles()
		if !t.Register || len(t.Stored) > 0 {
			u.most = maxDisks
		}
	}
	read := &meter{every: meterStep, tell: func(percent int) { s.setProgress(ctx, t, percent) }}
	for _, l := range t.Locations() {
		read.size += l.Size
	}
	for _, l := range t.Locations() {
		body, _, err := s.cfg.Objects.Open(ctx, who, l.Bucket, l.Key)
		if err != nil {
			return nil, "", err
		}
		read.r = body
		if err := errors.Join(s.unpack(ctx, u, read), body.Close()); err != nil {
			return nil, "", err
		}
	}
	read.tell(ImportFetched)
	settings, err := s.Settings(ctx, t.Account)
	switch {
	case err != nil:
	case len(u.boot) > 0:
		err = badArchive("its kernel or its initrd is missing")
	case img == nil:
		format, err = s.convertSnapshot(ctx, t, t.Snapshot, u.disks[0])
	case len(u.disks) > 1 || len(t.Stored) > 0 || len(t.Made) > 0 || settings.Encrypt && !t.Register: // only snapshots are encrypted
		format, err = s.convertSet(ctx, who, t, img, u.disks)
	default:
		format, err = s.convertDisk(ctx, img, u.disks[0], func(path string) error {
			read.tell(ImportConverted)
			return s.storeDisk(ctx, img)(path)
		})
	}
	return img, format, err
}

// meterStep is the number of bytes between two reports of progress.
const meterStep = 64 << 20

// meter is a reader that reports the progress of reading as a share of the whole import.
type meter struct {
	r                       io.Reader
	size, read, told, every int64
	tell                    func(percent int)
}

func (m *meter) Read(p []byte) (int, error) {
	n, err := m.r.Read(p)
	if m.read += int64(n); m.read-m.told >= m.every && m.size > 0 {
		m.told = m.read
		m.tell(int(ImportFetched * m.read / m.size))
	}
	return n, err
}

// setProgress stores the progress of an import. It ignores failures, since the progress is only shown to users.
func (s *Service) setProgress(ctx context.Context, t *Import, percent int) {
	err := s.transact(ctx, "compute.setProgress", func(v kv.View, b *kv.Batch) error {
		row := importRow(t.Account, t.ID)
		val, err := v.Get(row)
		if err != nil {
			return ignoreAbsent(err)
		}
		now := new(Import)
		if err := schema.Decode(val.Data, now); err != nil || now.Status != ImportActive {
			return err
		}
		now.Progress = percent
		b.IfRevision(row, val.Revision)
		b.Put(row, schema.Encode(now))
		return nil
	})
	if err != nil {
		s.log.Debug("progress of an import is not shown", "task", t.ID, "err", err)
	}
}
