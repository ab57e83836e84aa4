package volumemirror

import (
	"context"
	"errors"
	"syscall"
)

// ErrTruncated means that a local file has lost data that was durable.
var ErrTruncated = errors.New("volumemirror: a local file is truncated")

// Track keeps a write-intent log at path, which protects the mirror from corrupt local files. Call it before the first
// change and before each Sync. The epoch must grow whenever the mirror is replaced or is to be overwritten. inSync says
// whether the caller's durable record lists the mirror as in sync.
func (s *Set) Track(ctx context.Context, path string, epoch uint32, inSync bool) error {
	return s.locked(ctx, func() (err error) {
		if s.logPath != "" && epoch <= s.epoch {
			return nil
		}
		s.disconnect()
		s.logPath, s.epoch = path, epoch
		s.log, err = readIntentLog(path, epoch)
		if err == nil && s.log == nil && inSync && s.trusted { // the hosts have swapped roles, or the log is lost
			err = s.checkpoint()
		}
		if err == nil {
			_, err = s.localSizes()
		}
		if err != nil {
			s.logPath = "" // so that the next call retries
		}
		return s.checkLocal(err)
	})
}

// Failure returns the fault of the local copy that has closed the set, or nil.
func (s *Set) Failure() error {
	if err := s.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// ReadFailed reports an error that the caller got from reading a local file.
func (s *Set) ReadFailed(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.checkLocal(err) // returns err
}

// checkLocal checks the error of a local operation and returns it. It closes the set if the local copy has failed.
// Otherwise the next change would record the mirror, which is the only good copy, as stale.
func (s *Set) checkLocal(err error) error {
	// With a stale mirror, a disk with a bad sector is still the best copy. But after a failed flush, the next flush
	// would succeed without the data.
	// s.trusted means that the mirror may be recorded as in sync.
	if errors.Is(err, ErrTruncated) || errors.Is(err, errFlush) || s.trusted && isDiskFault(err) {
		s.failure.CompareAndSwap(nil, new(err))
		s.closed.Store(true)
		s.disconnect()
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

// localSizes returns the sizes of the local files, unless one is truncated.
func (s *Set) localSizes() (map[string]int64, error) {
	sizes, err := s.files.sizes()
	if err == nil {
		err = s.log.checkSizes(sizes)
	}
	return sizes, s.checkLocal(err)
}

// flushLocal makes the local files durable, and returns their sizes. It also shows that the disk works: a dead disk
// still lists its files from the kernel's cache.
func (s *Set) flushLocal() (map[string]int64, error) {
	sizes, err := s.localSizes()
	if err != nil {
		return nil, err
	}
	for name := range sizes {
		if _, err := s.files.do(request{op: opFlush, name: name}); err != nil {
			return nil, s.checkLocal(err)
		}
	}
	return sizes, nil
}

// checkpoint empties the write-intent log. All changes must be durable on the mirror.
func (s *Set) checkpoint() error {
	if s.logPath == "" {
		return nil
	}
	sizes, err := s.flushLocal()
	if err != nil {
		return err
	}
	log := s.log
	if log == nil {
		log = &intentLog{path: s.logPath}
	}
	if err := log.reset(checkpoint{Epoch: s.epoch, Sizes: sizes}); err != nil {
		return s.checkLocal(err)
	}
	s.log = log
	return nil
}
