package volumemirror

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	responseTimeout = 20 * time.Second // for the mirror to respond to a request
	recordLimit     = 5 * time.Second  // timeout for updating the caller's sync record; see Set
	// after the record could not be changed, changes fail at once for this long, so that a queue drains quickly
	recordPause = time.Second
)

// ErrClosed is the error of a Set that was closed, or whose local copy has failed.
var ErrClosed = errors.New("volumemirror: closed")

// Set applies changes to local files and to their mirror on another node. The caller keeps a durable record of whether
// the mirror is "in sync" or "stale". It is safe for concurrent use, and makes one change at a time.
type Set struct {
	files   Files
	stale   func(context.Context) error
	closed  atomic.Bool
	failure atomic.Pointer[error]

	mu       sync.Mutex
	link     *peer.Conn // connection to the mirror; nil if disconnected
	equal    bool       // the mirror at link was compared in full
	trusted  bool       // the record may say "in sync"
	refused  error      // why the record could not be changed
	retry    time.Time  // when changing the record is retried
	frame    peer.Message
	unsynced int  // bytes that Sync has sent since its last flush
	diverged bool // the last Sync has left differences that no change explains

	logPath string // path of the write-intent log; empty until Track is called
	epoch   uint32
	log     *intentLog // nil until the mirror of this epoch has been in sync
}

// NewSet returns a set that is not connected. stale records that the mirror is stale. stale must fail if the mirror has
// taken over, and must keep earlier attempts to record "in sync" from taking effect later.
func NewSet(files Files, stale func(context.Context) error) *Set {
	return &Set{files: files, stale: stale, trusted: true}
}

// Write writes at most 32 MiB to a file.
func (s *Set) Write(ctx context.Context, name string, p []byte, offset int64) error {
	return s.change(ctx, request{op: opWrite, name: name, offset: offset, data: p})
}

// Zero punches a hole in a file.
func (s *Set) Zero(ctx context.Context, name string, offset, length int64) error {
	return s.change(ctx, request{op: opZero, name: name, offset: offset, length: length})
}

// Flush makes the changes of a file durable.
func (s *Set) Flush(ctx context.Context, name string) error {
	return s.change(ctx, request{op: opFlush, name: name})
}

// Put creates a file of at most 32 MiB, atomically and durably.
func (s *Set) Put(ctx context.Context, name string, data []byte) error {
	return s.change(ctx, request{op: opPut, name: name, data: data})
}

// Remove removes a file, durably. It is not an error if there is none.
func (s *Set) Remove(ctx context.Context, name string) error {
	return s.change(ctx, request{op: opRemove, name: name})
}

// InSync waits for the change in progress, and reports whether a mirror is connected, is in sync and responds. Call
// it regularly: it also empties the write-intent log.
func (s *Set) InSync() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.equal {
		return false
	}
	_, err := s.call(request{op: opPing})
	if err == nil && s.log != nil && len(s.log.dirty) > 0 && s.flushMirror() == nil {
		_ = s.checkpoint() // a disk failure disconnects the mirror, and after any other error the log is still valid
	}
	return s.equal
}

// Close waits for the change that is under way, and makes all others fail. The record is left unchanged.
func (s *Set) Close() {
	s.closed.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disconnect()
}

// Closed reports whether the set is closed. The files may then be changed by others.
func (s *Set) Closed() bool { return s.closed.Load() }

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

// change changes the mirror first, so that no local read returns data that a mirror in sync lacks. The two flushes run
// in parallel.
func (s *Set) change(ctx context.Context, r request) error {
	return s.locked(ctx, func() error {
		if r.op == opFlush {
			return s.flushBoth(ctx, r)
		}
		if err := s.log.record(r); err != nil {
			return s.checkLocal(err)
		}
		if err := s.forward(ctx, r); err != nil {
			return err
		}
		_, err := s.files.do(r)
		if err != nil {
			s.disconnect() // the files and the mirror differ
		}
		return s.checkLocal(err)
	})
}

// flushBoth flushes the local file and the mirror in parallel. If the mirror fails, it records the mirror as stale only
// after the local flush has succeeded.
func (s *Set) flushBoth(ctx context.Context, r request) error {
	var mirror sync.WaitGroup
	if s.link != nil {
		mirror.Go(func() { _, _ = s.call(r) }) // an error clears s.equal
	}
	_, err := s.files.do(r)
	mirror.Wait()
	if err != nil || s.equal {
		return s.checkLocal(err)
	}
	return s.markStale(ctx)
}

// forward returns nil once the mirror has a change or is recorded as stale.
func (s *Set) forward(ctx context.Context, r request) error {
	// A mirror that Sync is still repairing is stale, but gets the change too.
	if !s.equal {
		if err := s.markStale(ctx); err != nil || s.link == nil {
			return err
		}
	}
	if _, err := s.call(r); err != nil {
		return s.markStale(ctx)
	}
	return nil
}

// markStale ensures that the mirror is recorded as stale.
func (s *Set) markStale(ctx context.Context) error {
	if !s.trusted {
		return nil
	}
	if time.Now().Before(s.retry) {
		return s.refused
	}
	if s.logPath != "" {
		// Prove that the local disk works before giving up the mirror.
		if _, err := s.flushLocal(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, recordLimit)
	defer cancel()
	if err := s.stale(ctx); err != nil {
		s.refused, s.retry = fmt.Errorf("volumemirror: record the mirror as stale: %w", err),
			time.Now().Add(recordPause)
		return s.refused
	}
	s.trusted = false
	return nil
}

// call sends a request to the mirror, and disconnects the mirror after an error.
func (s *Set) call(r request) (response []byte, err error) {
	defer s.link.Expect(responseTimeout)()
	s.frame = r.append(s.frame[:0])
	if err = s.link.Send(s.frame); err == nil {
		response, err = s.link.Receive(nil)
	}
	if cap(s.frame) > 2*extentSize {
		s.frame = nil
	}
	if err != nil {
		s.disconnect()
	}
	return response, err
}

func (s *Set) disconnect() {
	if s.link != nil {
		s.link.Close()
	}
	s.link, s.equal = nil, false
}
