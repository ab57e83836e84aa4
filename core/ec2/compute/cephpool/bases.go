package cephpool

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/hypervisor/ceph"
)

// base is the record of an RBD image with the disk of an AMI, from which volumes are cloned. A storage node imports it,
// because a host that serves one account must not decide what the instances of other accounts boot.
type base struct {
	Pool    string          `json:"pool"`
	Account string          `json:"account"` // the first account that needed the image
	Disk    records.Blob    `json:"disk,omitzero"`
	From    records.Content `json:"from,omitzero"`
	owned
	Problem  string    `json:"problem,omitempty"` // why the content cannot be read
	Clones   int       `json:"clones"`
	Released time.Time `json:"released,omitzero"` // when the last clone was removed
	Deleting bool      `json:"deleting,omitempty"`
}

const (
	baseSnapshot = "base"
	// keepBase is how long a base image without clones stays. It is a cache, so a wrong clock does no harm.
	keepBase = time.Hour
)

func (b *base) snapshot() string { return b.Image + "@" + baseSnapshot }

// useBase counts a new volume as a clone, and returns the name of its base image. It returns "" for a volume that
// needs blocks of its own. Ceph 16 cannot encrypt a clone of an unencrypted image.
func useBase(tx table.Tx, d *records.Volume) (string, error) {
	if d.Key.Encrypted() || !d.Overlay && d.Base.Key == "" {
		return "", nil
	}
	tx.Account = ""
	name := d.Pool + "/" + cmp.Or(d.From.Snapshot, fmt.Sprintf("%.16x", sha256.Sum256([]byte(d.Base.Key))))
	b, err := bases.Load(tx, name)
	if err != nil {
		return "", err
	}
	b = cmp.Or(b, &base{Pool: d.Pool, Account: d.Account, Disk: d.Base, From: d.From})
	b.Clones++
	b.Problem = "" // the content may have been repaired
	return name, bases.Put(tx, name, b)
}

func releaseBase(tx table.Tx, name string) error {
	tx.Account = ""
	b, err := bases.Load(tx, name)
	if b == nil {
		return err
	}
	b.Clones--
	b.Released = time.Now()
	return bases.Put(tx, name, b)
}

// expireBases schedules the removal of the matching base images that have no clones, and returns their number.
func expireBases(tx table.Tx, match func(*base) bool) (n int, _ error) {
	for row, err := range bases.List(tx.View, "", table.Range{}) {
		if b := row.Record; err == nil && b.Clones == 0 && match(b) {
			n++
			if !b.Deleting {
				b.Deleting = true
				err = bases.Put(tx, row.Name, b)
			}
		}
		if err != nil {
			return 0, err
		}
	}
	return n, nil
}

// updateBase changes the record of a base image, and deletes a record that has neither an image nor clones.
func (s *Service) updateBase(ctx context.Context, name string, change func(*base) error) error {
	return s.update(ctx, "", func(tx table.Tx) error {
		b, err := bases.Load(tx, name)
		if b == nil {
			return cmp.Or[error](err, errChanged)
		}
		if err := change(b); err != nil {
			return err
		}
		if b.Clones == 0 && b.Image == "" && len(b.Abandoned) == 0 {
			return bases.Delete(tx, name)
		}
		return bases.Put(tx, name, b)
	})
}

func (s *Service) accountOfBase(ctx context.Context, name string) (string, error) {
	b, err := bases.Get(s.cfg.Records.Latest(ctx), "", name)
	return cmp.Or(b, new(base)).Account, err
}

// reconcileBase imports a base image that volumes wait for, or removes one that is no longer used.
func (s *Service) reconcileBase(ctx context.Context, name string) (controller.Result, error) {
	b, err := bases.Get(s.cfg.Records.Latest(ctx), "", name)
	switch {
	case b == nil:
		return controller.Result{}, err
	case b.Deleting:
	case b.Clones == 0 && b.ID != "" && time.Since(b.Released) < keepBase:
		return controller.Result{AgainAfter: keepBase - max(time.Since(b.Released), 0)}, nil
	case b.Clones == 0:
		return retryLater(s.updateBase(ctx, name, func(b *base) error { b.Deleting = b.Clones == 0; return nil }))
	case b.ID != "" || b.Problem != "":
		return controller.Result{}, nil
	}
	p, err := s.openPool(ctx, b.Pool)
	if err != nil {
		return retryLater(err)
	}
	// save writes b's progress, unless another node has made some.
	saved := *b
	save := func() error {
		defer func() { saved = *b }()
		return s.updateBase(ctx, name, func(now *base) error {
			if now.Image != saved.Image || now.ID != saved.ID || now.Deleting != saved.Deleting {
				return errChanged
			}
			now.owned, now.Deleting, now.Problem = b.owned, b.Deleting, b.Problem
			return nil
		})
	}
	if b.Deleting {
		if err := s.removeOwned(ctx, p, &b.owned); err != nil {
			return retryLater(err)
		}
		b.owned, b.Deleting = owned{}, false
		return retryLater(save())
	}
	if err := b.beginAttempt(ctx, p, "base-"+strings.TrimPrefix(name, b.Pool+"/")); err != nil {
		return retryLater(err)
	}
	if err := save(); err != nil {
		return retryLater(err)
	}
	err = s.importBase(ctx, p, b)
	if b.Problem = records.Problem(err); err != nil && b.Problem == "" {
		controller.Sleep(ctx, recheckInterval) // this call's own commit would trigger an immediate retry
		return retryLater(err)
	}
	return retryLater(save())
}

// importBase creates the image and its snapshot, and sets b.ID.
func (s *Service) importBase(ctx context.Context, p *pool, b *base) error {
	create := func(size int64, write func(io.WriterAt) error) error {
		if err := p.client.Create(ctx, b.Image, "", size, ceph.Use{}); err != nil {
			return err
		}
		if err := p.client.Write(ctx, b.Image, write); err != nil {
			return err
		}
		if err := p.client.CreateSnapshot(ctx, b.Image, baseSnapshot); err != nil {
			return err
		}
		info, err := p.client.Info(ctx, b.Image)
		b.ID = info.ID
		return err
	}
	if b.Disk.Key == "" {
		return create(int64(b.From.SizeGiB)<<30, func(to io.WriterAt) error { return s.cfg.Restore(ctx, &b.From, to) })
	}
	return s.cfg.Scratch.Use(ctx, b.Account, func(ctx context.Context, files *diskfile.Workspace) error {
		body, _, err := s.cfg.Objects.Get(ctx, b.Disk.Key)
		if err != nil {
			return err
		}
		path, err := files.WriteTemp(ctx, "disk", body)
		if err := errors.Join(err, body.Close()); err != nil {
			return err
		}
		from, err := s.cfg.Inspector.Open(ctx, path)
		if err != nil {
			return err
		}
		defer from.Disk.Close()
		var last int64
		for last = range from.List {
		}
		// Round up to whole GiB, as the sizes of volumes are.
		return create((last*chunk.Size>>30+1)<<30, func(to io.WriterAt) error { return CopyBlocks(to, from) })
	})
}

// CopyBlocks writes the listed blocks of a disk to a disk of zeros.
func CopyBlocks(to io.WriterAt, from chunk.Source) error {
	data := make([]byte, chunk.Size)
	for block := range from.List {
		n, err := from.Disk.ReadAt(data, block*chunk.Size)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if _, err := to.WriteAt(data[:n], block*chunk.Size); err != nil {
			return err
		}
	}
	return nil
}
