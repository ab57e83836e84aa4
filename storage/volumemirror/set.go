package volumemirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/lock"
)

const (
	recordTimeout = 10 * time.Second // for recording the mirror as stale
	// After the record could not be changed, changes fail at once for this long, so that a queue drains quickly.
	recordPause = time.Second
	// maxUnflushed is how many bytes may wait for a flush, so that a working disk meets the timeouts. A small write
	// counts as a block, because it may cost a seek.
	maxUnflushed = 64 << 20
	maxZero      = 4 << 30
)

// ErrClosed is the error of a Set that was closed, or whose local copy has failed.
var ErrClosed = errors.New("volumemirror: closed")

// Set applies changes to local files and to their mirror on another node. The caller keeps a durable record of whether
// the mirror is "in sync" or "stale". It is safe for concurrent use.
type Set struct {
	stale func(context.Context) error

	// These need no lock, so that they can be read while the disk hangs.
	closed  atomic.Bool
	failure atomic.Pointer[error]
	trusted atomic.Bool            // the record may say "in sync"
	mirror  atomic.Pointer[mirror] // never nil

	// The locks are taken in this order.
	checkpointing lock.Mutex
	flushing      lock.Mutex
	mu            lock.Mutex // orders the changes, and guards all below

	local            *replica
	changes, flushed uint64 // counts the changes; and those that were flushed
	unflushed        int
	verified         bool      // a mirror has shown that the local copy is not outdated
	refused          error     // why the record could not be changed
	retry            time.Time // when changing the record is retried
}

// mirror is the other copy during one connection.
type mirror struct {
	*link
	Placement
	was   *greeting   // its state when it was connected
	todo  regions     // where it may have differed then
	equal atomic.Bool // it is equal once it has applied what was sent
}

func (m *mirror) inSync() bool { return m.equal.Load() && m.err() == nil }

func (m *mirror) disconnect(why error) {
	if m.link != nil {
		m.end(why)
	}
}

// NewSet returns a set that has yet to be opened. stale records that the mirror is stale. stale must fail if the mirror
// has taken over, and must keep earlier attempts to record "in sync" from taking effect later.
func NewSet(files Files, stale func(context.Context) error) *Set {
	s := &Set{stale: stale, local: newReplica(files), changes: 1}
	s.trusted.Store(true)
	s.mirror.Store(new(mirror))
	return s
}

// Write writes each of the buffers, which have at most 32 MiB, at its offset in a file. A batch waits for the bitmap at
// most once. After an error, any part of the batch may have been written.
func (s *Set) Write(ctx context.Context, name string, offsets []int64, buffers [][]byte) error {
	changed := regions{}
	for n, p := range buffers {
		for at, blocks := range regionsOf(name, offsets[n], int64(len(p))) {
			changed[at] |= blocks
		}
	}
	return s.change(ctx, name, changed, func(f *openFile, m *mirror) error {
		written := make([]int, len(buffers))
		err := s.onDisk(func() (err error) {
			for n := 0; n < len(buffers) && err == nil; n++ {
				written[n], err = f.write(buffers[n], offsets[n])
			}
			return err
		})
		// The mirror gets exactly what the local file has got, so a full disk leaves the copies in sync.
		for n, p := range buffers {
			m.send(message{op: opWrite, name: name, offset: offsets[n], data: p[:written[n]]})
			s.unflushed += max(written[n], blockSize)
		}
		return err
	})
}

// Zero punches a hole of at most 4 GiB in a file.
func (s *Set) Zero(ctx context.Context, name string, offset, length int64) error {
	return s.change(ctx, name, maps.Collect(regionsOf(name, offset, length)), func(f *openFile, m *mirror) error {
		if err := s.onDisk(func() error { return f.zero(offset, length) }); err != nil {
			m.disconnect(err) // the copies may differ
			return err
		}
		m.send(message{op: opZero, name: name, offset: offset, length: length})
		s.unflushed += blockSize
		return nil
	})
}

func (s *Set) change(ctx context.Context, name string, changed regions, apply func(*openFile, *mirror) error) error {
	full := false
	err := s.locked(ctx, func() error {
		if err := s.requireMirrorOrStale(ctx); err != nil {
			return err
		}
		var f *openFile
		if err := s.onDisk(func() (err error) {
			if f, err = s.local.file(name, 0); err != nil {
				return err
			}
			return s.local.markDirty(changed, true)
		}); err != nil {
			return err
		}
		s.changes++
		full = s.unflushed >= maxUnflushed
		return apply(f, s.mirror.Load()) // a mirror that is being resynchronized gets the change too
	})
	if err == nil && full {
		return s.Flush(ctx)
	}
	return err
}

// Flush makes all completed changes durable. Writes continue meanwhile, and callers that wait share the next flush.
func (s *Set) Flush(ctx context.Context) error {
	s.mu.Lock()
	needed := s.changes
	s.mu.Unlock()
	s.flushing.Lock()
	defer s.flushing.Unlock()
	if s.flushed >= needed && !s.Closed() {
		return nil
	}
	return s.flushBoth(ctx)
}

// flushBoth syncs both copies in parallel. The caller holds s.flushing.
func (s *Set) flushBoth(ctx context.Context) error {
	var covered, number uint64
	var wait func() ([]byte, error)
	if err := s.locked(ctx, func() error {
		if err := s.requireMirrorOrStale(ctx); err != nil {
			return err
		}
		m := s.mirror.Load()
		if m.err() == nil {
			number = max(s.local.flushes.begun, m.was.flushes.begun) + 1
			if err := s.countFlush(flushCount{number, s.local.flushes.completed}); err != nil {
				return err
			}
		}
		covered, s.unflushed = s.changes, 0
		wait = m.start(message{op: opFlush, offset: int64(number)})
		return nil
	}); err != nil {
		return err
	}
	if err := s.onDisk(s.local.sync); err != nil {
		return err
	}
	_, missed := wait()
	return s.locked(ctx, func() (err error) {
		if missed == nil {
			err = s.countFlush(flushCount{number, number})
		} else {
			err = s.markStale(ctx)
		}
		if err == nil {
			s.flushed = covered
		}
		return err
	})
}

func (s *Set) countFlush(c flushCount) error {
	return s.onDisk(func() error { return s.local.countFlush(c) })
}

// Put creates a file of at most 32 MiB, atomically and durably.
func (s *Set) Put(ctx context.Context, name string, data []byte) error {
	return s.putOrRemove(ctx, message{op: opPut, name: name, data: data})
}

// Remove removes a file, durably. It is not an error if there is none.
func (s *Set) Remove(ctx context.Context, name string) error {
	return s.putOrRemove(ctx, message{op: opRemove, name: name})
}

// putOrRemove changes the mirror first, because a caller that finds the local change made does not repeat it.
func (s *Set) putOrRemove(ctx context.Context, request message) error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	return s.locked(ctx, func() error {
		if err := s.requireMirrorOrStale(ctx); err != nil {
			return err
		}
		if err := s.onDisk(func() error { return s.local.markWhole(request.name) }); err != nil {
			return err
		}
		m := s.mirror.Load()
		if m.call(request) != nil {
			if err := s.markStale(ctx); err != nil {
				return err
			}
		}
		err := s.onDisk(func() error { return s.local.putOrRemove(&request) })
		if err != nil {
			m.disconnect(err)
		}
		return err
	})
}

// Close makes all operations fail, and waits for the change that is under way. The files may then be changed by others.
// The record is left unchanged.
func (s *Set) Close() {
	s.closed.Store(true)
	s.Disconnect()
	s.flushing.Lock()
	defer s.flushing.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Disconnect() // Connect may have been under way
	s.local.close()
}

// Disconnect ends the connection to the mirror.
func (s *Set) Disconnect() { s.mirror.Load().disconnect(errDisconnected) }

// Closed reports whether the set was closed, or its local copy has failed.
func (s *Set) Closed() bool { return s.closed.Load() }

// Status is the state of a set's connection.
type Status struct {
	Epoch     uint32 // of the last Placement
	Connected bool
	InSync    bool   // the mirror is connected, equal, and may be recorded as in sync
	Problem   string // why the last connection has ended
}

// Status returns the state of the connection. It never waits.
func (s *Set) Status() Status {
	m := s.mirror.Load()
	if err := m.err(); err != nil {
		return Status{Epoch: m.Epoch, Problem: err.Error()}
	}
	return Status{Epoch: m.Epoch, Connected: true, InSync: m.equal.Load() && s.trusted.Load()}
}

func (s *Set) locked(ctx context.Context, f func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Closed() {
		return ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return f()
}

func (s *Set) requireMirrorOrStale(ctx context.Context) error {
	if s.mirror.Load().inSync() {
		return nil
	}
	return s.markStale(ctx)
}

// markStale ensures that the mirror is recorded as stale. The caller holds s.mu.
func (s *Set) markStale(ctx context.Context) error {
	if !s.trusted.Load() {
		return nil
	}
	if time.Now().Before(s.retry) {
		return s.refused
	}
	if err := s.onDisk(s.proveLocal); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	if err := s.stale(ctx); err != nil {
		s.refused = fmt.Errorf("volumemirror: record the mirror as stale: %w", err)
		s.retry = time.Now().Add(recordPause)
		return s.refused
	}
	s.trusted.Store(false)
	return nil
}
