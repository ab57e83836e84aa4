package kv

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

// resubscribeAfter is how long a subscription waits after an error.
const resubscribeAfter = 200 * time.Millisecond

// If List takes longer than slowList, up to maxBacklog bytes of events are buffered for it.
const slowList, maxBacklog = 500 * time.Millisecond, 256 << 20

// Subscription lists and watches the control shard, and restarts after any error. It calls one function at a time.
type Subscription struct {
	Store  Store
	Logger *slog.Logger

	// List reads the current state. The watch has begun before, so Apply may get commits that List has seen already.
	List func(context.Context) error
	// Apply gets each commit, in order and without gaps. But see [Share].
	Apply func(context.Context, Event) error
	// Lost, if set, is called after an error. Commits are missed from then until the next call of List.
	Lost func()

	// Cache indicates that requests rely on what List and Apply keep in memory. See Shared.Track.
	Cache bool
	// Prefix, if set, says that Apply needs only the rows with that prefix.
	Prefix string

	w       Watcher
	backlog []Event // events received from w during List
	from    Index   // the commit index at which w started
	applied atomic.Uint64
}

// Applied returns the last commit that List or Apply has seen for sure.
func (s *Subscription) Applied() Index { return Index(s.applied.Load()) }

// Start starts the watch and calls List, for callers that must not proceed without the state. If it succeeds, the
// caller must call Run.
func (s *Subscription) Start(ctx context.Context) error {
	w, err := s.watch(ctx)
	if err != nil {
		return fmt.Errorf("watching the control shard: %w", err)
	}
	if err := s.list(ctx, w); err != nil {
		w.Close()
		return err
	}
	s.w = w
	s.applied.Store(uint64(s.from))
	return nil
}

// list calls List. If that takes long, list collects the events of w meanwhile, because a busy store would otherwise
// drop them, and a long List could never succeed.
func (s *Subscription) list(ctx context.Context, w Watcher) error {
	s.backlog = nil
	collecting, stop := context.WithCancel(ctx)
	collected := make(chan struct{})
	slow := time.AfterFunc(slowList, func() {
		defer close(collected)
		for size := 0; size < maxBacklog; {
			ev, err := w.Next(collecting)
			if err != nil { // the next call of Next gets the error again
				return
			}
			// Estimate 64 bytes for the event and for each deleted key.
			s.backlog, size = append(s.backlog, ev), size+64*(1+len(ev.Deletes))
			for _, p := range ev.Puts {
				size += len(p.Key) + len(p.Value)
			}
		}
	})
	err := s.List(ctx)
	stop()
	// If the timer has fired, wait until its function stops writing s.backlog.
	if !slow.Stop() {
		<-collected
	}
	return err
}

// watch opens a watcher at the control shard's current index, which it stores in s.from.
func (s *Subscription) watch(ctx context.Context) (w Watcher, err error) {
	// This node has no replica, only a partial copy of the control shard.
	if own := ShareOf(s.Store); own != nil {
		// Sync once, then retry from the copy's latest index while the watch reports ErrCompacted.
		for _, err = own.Sync(ctx); err == nil || errors.Is(err, ErrCompacted); {
			s.from = own.Index()
			if own.Covers(s.Prefix) {
				w, err = own.Watch(s.from)
			} else {
				w, err = s.Store.Watch(ctx, Control, s.from)
			}
			if err == nil {
				break
			}
		}
		return w, err
	}
	for range 10 { // the first watch of a shard may be refused: see Store.Watch
		v, err := s.Store.View(ctx, Control)
		if err != nil {
			return nil, err
		}
		s.from = v.Index()
		_ = v.Close() // nothing was read
		if w, err := s.Store.Watch(ctx, Control, s.from); !errors.Is(err, ErrCompacted) {
			return w, err
		}
	}
	return nil, ErrCompacted
}

// Run follows the shard until ctx is done or the store is closed.
func (s *Subscription) Run(ctx context.Context) {
	if shared, ok := s.Store.(Shared); ok && s.Cache {
		shared.Track(s, true)
		defer shared.Track(s, false)
	}
	for {
		err := s.follow(ctx)
		if s.Lost != nil {
			s.Lost()
		}
		if ctx.Err() != nil || errors.Is(err, ErrClosed) {
			return
		}
		if !errors.Is(err, ErrCompacted) {
			s.Logger.Warn("metadata store watch failed; listing again", "err", err)
			select {
			case <-ctx.Done():
			case <-time.After(resubscribeAfter):
			}
		}
	}
}

func (s *Subscription) follow(ctx context.Context) error {
	if s.w == nil {
		if err := s.Start(ctx); err != nil {
			return err
		}
	}
	defer func() { s.w.Close(); s.w = nil }()
	for {
		ev, err := s.next(ctx)
		if err == nil {
			err = s.Apply(ctx, ev)
		}
		if err != nil {
			return err
		}
		s.applied.Store(uint64(ev.Index))
	}
}

func (s *Subscription) next(ctx context.Context) (ev Event, _ error) {
	if len(s.backlog) == 0 {
		// Release the backing array.
		s.backlog = nil
		return s.w.Next(ctx)
	}
	ev, s.backlog = s.backlog[0], s.backlog[1:]
	return ev, nil
}
