package compute

import (
	"context"
	"errors"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/chunk"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Blocks is an open disk and those of its blocks that are to be stored, as chunk.Store.Import takes them.
type Blocks struct {
	Disk interface {
		io.ReaderAt
		io.Closer
	}
	List iter.Seq2[int64, bool]
}

// errEnded means that a snapshot was deleted or has failed while it was being stored.
var errEnded = errors.New("compute: the snapshot is no longer pending")

// StoreSnapshot stores the blocks of a pending snapshot and completes it. parent, which may be empty, is an earlier
// snapshot of the same volume. If that still exists, open is told that the blocks changed since then are enough. A nil open
// stands for a disk of zeros. After an error, call it again: errors that would stay make the snapshot fail instead.
func (s *Service) StoreSnapshot(ctx context.Context, id, parent string, open func(changed bool) (Blocks, error)) error {
	return s.fillSnapshot(ctx, id, func(_ *Snapshot, key chunk.Key) error { return s.importBlocks(ctx, id, parent, key, open) })
}

func (s *Service) importBlocks(ctx context.Context, id, parent string, key chunk.Key, open func(changed bool) (Blocks, error)) error {
	err := s.chunks.Create(ctx, id, parent)
	if errors.Is(err, chunk.ErrNoMap) {
		if err = s.chunks.Delete(ctx, id); err == nil { // it may have some of the parent's blocks
			parent, err = "", s.chunks.Create(ctx, id, "")
		}
	}
	if err != nil || open == nil {
		return err
	}
	blocks, err := open(parent != "")
	if err != nil {
		return err
	}
	told := time.Now()
	err = s.chunks.Import(ctx, id, key, blocks.Disk, blocks.List, func(percent int) error {
		if time.Since(told) < time.Second {
			return nil
		}
		told = time.Now()
		return s.changePending(ctx, id, func(_ *change, p *Snapshot) error {
			p.Progress = min(percent, 99)
			return nil
		})
	})
	if err == nil && parent != "" {
		err = s.chunks.Repair(ctx, id, key, blocks.Disk)
	}
	return errors.Join(err, blocks.Disk.Close())
}

// fillSnapshot calls fill, which makes the map of a pending snapshot, and records the result.
func (s *Service) fillSnapshot(ctx context.Context, id string, fill func(*Snapshot, chunk.Key) error) error {
	var p *Snapshot
	err := s.view(ctx, func(v kv.View) (err error) {
		p, _, err = getSnapshot(v, id)
		return err
	})
	if err != nil || p.State != SnapshotPending {
		return ignoreAbsent(err)
	}
	key, err := s.chunkKey(ctx, p.content())
	if err == nil {
		err = fill(p, key)
	}
	if err == nil || errors.Is(err, chunk.ErrSealed) { // the latter: an earlier try got that far
		err = s.completeSnapshot(ctx, id)
	}
	if problem := Problem(err); problem != "" {
		s.log.Error("a snapshot has failed", "snapshot", id, "err", err)
		return s.FailSnapshot(ctx, id, problem)
	}
	if errors.Is(err, errEnded) {
		return s.freeChunks(ctx)
	}
	return err
}

// changePending changes a pending snapshot, or returns errEnded.
func (s *Service) changePending(ctx context.Context, id string, f func(*change, *Snapshot) error) error {
	return s.transact(ctx, "compute.changePending", func(v kv.View, b *kv.Batch) error {
		p, rev, err := getSnapshot(v, id)
		if errors.Is(err, kv.ErrNotFound) || err == nil && p.State != SnapshotPending {
			return errEnded
		}
		if err != nil {
			return err
		}
		c := s.begin(v, b, p.Account)
		if err := f(c, p); err != nil {
			return err
		}
		if p.State != SnapshotPending {
			if p.State == SnapshotError || p.From.Snapshot != "" {
				c.putOnce([]byte(rowFree), nil)
			}
			p.From, p.Disk = Content{}, Blob{}
			err = errors.Join(c.leavePending(p), c.settleImage(p))
		}
		c.putSnapshot(p, rev)
		return err
	})
}

func (s *Service) completeSnapshot(ctx context.Context, id string) error {
	size, err := s.chunks.Seal(ctx, id)
	if err != nil {
		return err
	}
	return s.changePending(ctx, id, func(c *change, p *Snapshot) error {
		p.State, p.Progress, p.Completed, p.Bytes = SnapshotCompleted, 100, millis(c.now), size
		return nil
	})
}

// FailSnapshot records that a snapshot cannot be completed, if it is pending.
func (s *Service) FailSnapshot(ctx context.Context, id, problem string) error {
	err := s.changePending(ctx, id, func(_ *change, p *Snapshot) error {
		p.State, p.Message = SnapshotError, problem
		return nil
	})
	if errors.Is(err, errEnded) {
		return nil
	}
	return err
}

// runCopies makes the pending copies of snapshots, one after the other.
func (s *Service) runCopies(ctx context.Context) error {
	var all []string
	err := s.view(ctx, func(v kv.View) error {
		return scan(v, rowCopy, func(row []byte, _ *assignment) error {
			all = append(all, string(row[len(rowCopy):]))
			return nil
		})
	})
	for _, id := range all {
		err = errors.Join(err, s.fillSnapshot(ctx, id, func(p *Snapshot, key chunk.Key) error { return s.copyBlocks(ctx, p, key) }))
	}
	return err
}

func (s *Service) copyBlocks(ctx context.Context, p *Snapshot, key chunk.Key) error {
	switch {
	case p.From.Snapshot != "":
		fromKey, err := s.chunkKey(ctx, &p.From)
		if err != nil {
			return err
		}
		return s.chunks.Copy(ctx, p.ID, key, p.From.Snapshot, fromKey)
	case p.Disk.Key == "": // of an image that is only a kernel
		return s.chunks.Create(ctx, p.ID, "")
	}
	body, _, err := s.cfg.Objects.Get(ctx, p.Disk.Key)
	if err != nil {
		return err
	}
	path, err := s.writeTemp(ctx, p.ID, body)
	if err = errors.Join(err, body.Close()); err == nil {
		err = s.importFile(ctx, p.ID, key, path)
	}
	return errors.Join(err, removeFile(path))
}

// importFile makes the map of a snapshot from a local disk image that machines can run from.
func (s *Service) importFile(ctx context.Context, id string, key chunk.Key, path string) error {
	return s.importBlocks(ctx, id, "", key, func(bool) (Blocks, error) {
		blocks, err := s.cfg.Inspector.Open(ctx, path)
		if err != nil && ctx.Err() == nil {
			err = badDisk("read", err)
		}
		return blocks, err
	})
}

// freeChunks deletes the maps that no snapshot, copy or volume needs, and their chunks. It also ends the snapshots of
// StartSnapshot whose time is up.
func (s *Service) freeChunks(ctx context.Context) error {
	all, err := s.chunks.Maps(ctx) // first: a map is made after the row of its snapshot
	if err != nil {
		return err
	}
	needed := map[string]bool{}
	var late []string
	err = s.view(ctx, func(v kv.View) error {
		err := scan(v, rowSnapshot, func(_ []byte, p *Snapshot) error {
			if p.State != SnapshotError {
				needed[p.ID], needed[p.From.Snapshot] = true, true
			}
			if p.timedOut(time.Now()) {
				late = append(late, p.ID)
			}
			return nil
		})
		if err != nil || !slices.ContainsFunc(all, func(id string) bool { return !needed[id] }) {
			return err
		}
		return scan(v, rowVolume, func(_ []byte, d *Volume) error {
			if d.Creating || d.Filling || d.Overlay {
				needed[d.From.Snapshot] = true
			}
			return nil
		})
	})
	if err != nil {
		return err
	}
	for _, id := range late {
		err = errors.Join(err, s.FailSnapshot(ctx, id, "The snapshot was not completed within its timeout."))
	}
	for _, id := range all {
		if !needed[id] {
			err = errors.Join(err, s.chunks.Delete(ctx, id))
		}
	}
	return errors.Join(err, s.chunks.Collect(ctx))
}
