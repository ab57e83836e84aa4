package volumemirror

import (
	"context"
	"maps"
	"time"
)

// CheckInterval is the time between two calls of [Set.Check]. A region stays dirty for one to two intervals after its
// last write, so that writes to a busy region do not wait for the bitmap.
const CheckInterval = 5 * time.Second

// Check notices a failure of either copy even if nothing is written, and clears bits of the write-intent bitmap.
func (s *Set) Check(ctx context.Context) error {
	m, dirty := s.mirror.Load(), false
	var wait func() ([]byte, error)
	if err := s.locked(ctx, func() error {
		if _, err := s.localSizes(); err != nil {
			return err
		}
		dirty, wait = len(s.local.dirty) > 0, m.start(message{op: opPing})
		return nil
	}); err != nil {
		return err
	}
	if _, err := wait(); err != nil || !dirty || !m.inSync() {
		return err
	}
	return s.checkpoint(ctx, m)
}

func (s *Set) localSizes() (all sizes, err error) {
	err = s.onDisk(func() error {
		all, err = s.local.check()
		return err
	})
	return all, err
}

// whileConnected runs f under the lock, unless the connection to m has ended.
func (s *Set) whileConnected(ctx context.Context, m *mirror, f func() error) error {
	return s.locked(ctx, func() error {
		if err := m.err(); err != nil {
			return err
		}
		return f()
	})
}

// checkpoint flushes two equal copies, and clears the bits of the blocks that were not written since the previous
// checkpoint began. bitmap.go explains its steps. Writes continue while it waits for a flush or for the mirror.
func (s *Set) checkpoint(ctx context.Context, m *mirror) error {
	s.checkpointing.Lock()
	defer s.checkpointing.Unlock()
	local := s.local
	next := bitmap{rebuild: uint64(m.Rebuild)}
	addRecent := func() {
		for at, blocks := range local.recent {
			next.dirty[at] |= blocks
		}
	}
	if err := s.whileConnected(ctx, m, func() (err error) {
		next.dirty, local.recent = local.recent, regions{}
		// A whole file is too much to compare after a restart, and would not be checked for truncation.
		maps.DeleteFunc(next.dirty, func(at region, _ uint64) bool { return at.index == wholeFile })
		s.changes++ // the mirror may have repairs to flush
		next.sizes, err = s.localSizes()
		return err
	}); err != nil {
		return err
	}
	if err := s.Flush(ctx); err != nil {
		return err
	}
	var wait func() ([]byte, error)
	if err := s.whileConnected(ctx, m, func() error {
		begun := local.bitmap
		begun.begun = max(begun.begun, m.was.begun) + 1
		if err := s.onDisk(func() error { return local.saveBitmap(begun) }); err != nil {
			return err
		}
		next.begun, next.completed = begun.begun, begun.begun
		addRecent()
		wait = m.start(message{op: opCheckpoint, data: next.append(nil)})
		return nil
	}); err != nil {
		return err
	}
	if _, err := wait(); err != nil {
		return err
	}
	return s.whileConnected(ctx, m, func() error {
		addRecent()
		return s.onDisk(func() error { return local.saveBitmap(next) })
	})
}
