package mysql

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	pollInterval = 50 * time.Millisecond
	readAhead    = 512 // rows
)

// Watch implements kv.Store. While a shard has a watcher in any process, and for up to five minutes more, its commits
// store their events; see Config.KeptEvents. A watcher polls only during Next, which may be called again after
// kv.ErrUnavailable.
func (s *Store) Watch(ctx context.Context, n kv.Shard, from kv.Index) (kv.Watcher, error) {
	sh, err := s.shard(ctx, n)
	if err != nil {
		return nil, err
	}
	if available, err := sh.lease(ctx, from); err != nil {
		return nil, err
	} else if !available {
		return nil, kv.ErrCompacted
	}
	w := &watcher{shard: sh, next: from + 1, done: make(chan struct{})}
	w.open, w.cancel = context.WithCancel(s.ctx)
	s.watchers.Add(1)
	go w.renew()
	return w, nil
}

// lease turns on the shard's event log for another leaseDuration, and reports whether the log has the events after
// from.
func (sh *shard) lease(ctx context.Context, from kv.Index) (available bool, err error) {
	err = sh.transact(ctx, writing, func(ctx context.Context, tx *transaction) error {
		values, err := tx.read(ctx, eventKey(from+1, 0))
		if err != nil {
			return err
		}
		now, err := tx.now(ctx)
		if err != nil {
			return err
		}
		available, tx.leaseEnd = from == tx.head || len(values) > 0, now+int64(leaseDuration/time.Second)
		// Rewrite only the shard's head row, which holds leaseEnd.
		return tx.write(ctx, nil)
	})
	return available, err
}

type watcher struct {
	*shard
	open   context.Context
	cancel context.CancelFunc
	done   chan struct{}

	next  kv.Index
	part  uint32 // next row to read of event w.next; a large event spans several rows
	data  []byte // the parts of that event read so far
	ahead []row
}

func (w *watcher) renew() {
	defer close(w.done)
	defer w.store.watchers.Add(-1)
	for {
		select {
		case <-w.open.Done():
			return
		case <-time.After(leaseRenewal):
			_, _ = w.lease(w.open, 0) // if the lease ends, Next finds the gap
		}
	}
}

func (w *watcher) Next(ctx context.Context) (event kv.Event, err error) {
	// A newline ends an event's JSON.
	for !bytes.HasSuffix(w.data, []byte("\n")) {
		switch {
		case w.open.Err() != nil:
			return event, kv.ErrClosed
		case len(w.ahead) == 0:
			if err := w.poll(ctx); err != nil {
				return event, err
			}
		case w.ahead[0].key != eventKey(w.next, w.part):
			return event, kv.ErrCompacted
		default:
			w.data, w.part = append(w.data, w.ahead[0].Data...), w.part+1
			w.ahead[0], w.ahead = row{}, w.ahead[1:]
		}
	}
	if err = json.Unmarshal(w.data, &event); err == nil {
		w.next, w.part, w.data = w.next+1, 0, nil
	}
	return event, err
}

// poll reads ahead, or waits a moment if there is no new commit.
func (w *watcher) poll(ctx context.Context) error {
	var rows []row
	var head kv.Index
	err := w.transact(ctx, reading, func(ctx context.Context, tx *transaction) (err error) {
		if _, err = tx.read(ctx); err == nil {
			head = tx.head
			rows, _, err = tx.page(ctx, eventKey(w.next, w.part), dataClass, readAhead, false)
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case len(rows) > 0:
		w.ahead = rows
		return nil
	// The commit exists, but its event does not.
	case head >= w.next:
		return kv.ErrCompacted
	}
	select {
	case <-ctx.Done():
	case <-time.After(pollInterval):
	}
	return ctx.Err()
}

func (w *watcher) Close() {
	w.cancel()
	<-w.done
}
