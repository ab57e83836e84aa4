package chunk

import (
	"context"
	"errors"
	"io"
	"iter"
)

// Source is an open disk and the list of its blocks that are to be stored, as [Store.Import] takes them.
type Source struct {
	Disk interface {
		io.ReaderAt
		io.Closer
	}
	List iter.Seq2[int64, bool]
}

// Upload creates the open map id and writes the blocks of a disk to it. parent, which may be empty, is the map of an
// earlier state of the same disk. If that map still exists, open is called with changedOnly set, and needs to list only
// the blocks changed since then. A nil open stands for a disk of zeros. Upload can be repeated after an error, and then
// stores only what is missing.
func (s *Store) Upload(ctx context.Context, id, parent string, k Key, progress func(percent int) error,
	open func(changedOnly bool) (Source, error),
) error {
	hasParent, err := s.Start(ctx, id, parent)
	if err != nil || open == nil {
		return err
	}
	source, err := open(hasParent)
	if err != nil {
		return err
	}
	err = s.Import(ctx, id, k, source.Disk, source.List, progress)
	// Blocks inherited from the parent may be corrupt. Rewrite the known ones from the disk.
	if err == nil && hasParent {
		err = s.Repair(ctx, id, k, source.Disk)
	}
	return errors.Join(err, source.Disk.Close())
}

// Start is like Create, but creates a map of zeros if the parent is gone.
func (s *Store) Start(ctx context.Context, id, parent string) (hasParent bool, err error) {
	if s.remote != nil {
		return s.remote.Start(ctx, id, parent)
	}
	if err := s.Create(ctx, id, parent); !errors.Is(err, ErrNoMap) {
		return parent != "", err
	}
	if err := s.Delete(ctx, id); err != nil { // the map may have some of the parent's blocks
		return false, err
	}
	return false, s.Create(ctx, id, "")
}
