package volumemirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"syscall"
	"time"
)

// DiskTimeout is how long the local disk may take for one operation before the mirror is to take over. A caller that
// waits for [Files.Serve] or [Set.Close] to return before it opens a set should apply the same limit.
const DiskTimeout = 30 * time.Second

// ErrOutdated means that the local copy may lack flushed writes that the mirror has.
var ErrOutdated = errors.New("volumemirror: the local copy is older than the mirror")

// Open reads the write-intent bitmap, and checks the local files. Call it first. If the mirror is recorded as in sync,
// try [Set.Connect] next: only the mirror can tell whether the local copy was rolled back.
func (s *Set) Open(ctx context.Context) error {
	return s.locked(ctx, func() error {
		return s.onDisk(func() error {
			if err := s.local.loadBitmap(); err != nil {
				return err
			}
			have, err := s.local.list()
			for name, want := range s.local.sizes {
				if err == nil && s.local.truncated(name, have[name]) {
					return truncatedError(name, have[name], want)
				}
			}
			return err
		})
	})
}

// Read fills p from a local file, with zeros beyond its end.
func (s *Set) Read(name string, p []byte, offset int64) error {
	return s.onDisk(func() error {
		f, err := s.local.file(name, 0)
		if err != nil {
			return err
		}
		if _, err = f.read(p, offset); isDiskFault(err) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.markUnreadable(name, offset, len(p))
		}
		return err
	})
}

// markUnreadable tries to have a bad sector rewritten once the mirror has taken over. The caller holds s.mu.
func (s *Set) markUnreadable(name string, offset int64, length int) {
	if !s.Closed() && s.trusted.Load() {
		_ = s.local.markDirty(maps.Collect(regionsOf(name, offset, int64(length))), true)
	}
}

// Failure returns the fault of the local copy that has closed the set, or nil.
func (s *Set) Failure() error {
	if err := s.failure.Load(); err != nil {
		return *err
	}
	return nil
}

func (s *Set) fail(err error) {
	if !s.Closed() {
		s.failure.CompareAndSwap(nil, &err)
		s.closed.Store(true)
		s.mirror.Load().disconnect(err)
	}
}

// onDisk runs an operation on the local copy, and closes the set if that copy has failed. Otherwise the next change
// would record the mirror, which is the only good copy, as stale.
func (s *Set) onDisk(f func() error) error {
	watchdog := time.AfterFunc(DiskTimeout, func() {
		if s.trusted.Load() {
			s.fail(fmt.Errorf("volumemirror: the disk has not responded for %v", DiskTimeout))
		}
	})
	err := f()
	watchdog.Stop()
	switch {
	case err == nil && s.Closed(): // another host may be overwriting what was read
		return ErrClosed
	case err == nil:
	// With a stale mirror, a disk with a bad sector is still the best copy. But after a failed flush, the next flush
	// would succeed without the data.
	case errors.Is(err, ErrTruncated), errors.Is(err, ErrOutdated), errors.Is(err, errFlush),
		s.trusted.Load() && isDiskFault(err):
		s.fail(err)
	}
	return err
}

// isDiskFault reports whether err indicates a failed disk or file system, as opposed to resource exhaustion or a bad
// request.
func isDiskFault(err error) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	switch errno {
	case syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EFBIG, syscall.EINVAL,
		syscall.ENOENT, syscall.EOPNOTSUPP:
		return false
	}
	return ok
}

// proveLocal shows that the local disk works, by a durable write: a dead disk still lists its files from the kernel's
// cache.
func (s *Set) proveLocal() error {
	if _, err := s.local.check(); err != nil || s.local.bitmapFile == nil {
		return err
	}
	if err := s.local.countFlush(s.local.flushes); err != nil {
		return err
	}
	return s.local.bitmapFile.SyncData()
}
