package mysql

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// watchedMark ends the value of the head of a shard whose commits store events.
	watchedMark = ", watched"
	// keptEvents is the number of event rows of a shard. A new event overwrites the oldest.
	keptEvents    = 64
	maxEventBytes = 1 << 20
	pollInterval  = 50 * time.Millisecond
)

func eventKey(index kv.Index) string { return eventClass + string([]byte{byte(index % keptEvents)}) }

// Watch implements kv.Store by polling. From the first call on, the shard keeps its last 64 events. A batch of more
// than 1 MiB, or with a range of 1,024 keys or more, ends the watchers with kv.ErrCompacted.
func (s *Store) Watch(ctx context.Context, n kv.Shard, from kv.Index) (kv.Watcher, error) {
	sh, err := s.shard(ctx, n)
	if err != nil {
		return nil, err
	}
	var available bool
	err = sh.transact(ctx, writing, func(ctx context.Context, tx *transaction) error {
		values, err := tx.read(ctx, eventKey(from+1))
		available = from == tx.head || values[eventKey(from+1)].Revision == from+1
		if err != nil || tx.watched {
			return err
		}
		tx.watched = true
		return tx.write(ctx, nil)
	})
	if err != nil {
		return nil, err
	}
	if !available {
		return nil, kv.ErrCompacted
	}
	s.watchers.Add(1)
	return &watcher{shard: sh, next: from + 1, closed: make(chan struct{})}, nil
}

// logEvent stores the event of a batch that is about to be applied, unless the event is too large.
func (c *changes) logEvent(ctx context.Context, b *kv.Batch) error {
	event, size := kv.Event{Index: c.tx.head}, 0
	for _, o := range b.Ops {
		size += len(o.Key) + len(o.Value)
		switch o.Kind {
		case kv.OpPut:
			event.Puts = append(event.Puts, kv.KV{Key: o.Key, Value: o.Value})
		case kv.OpAdd:
			sum, _, _ := c.sum(o.Key, o.Delta)
			event.Counters = append(event.Counters, kv.KV{Key: o.Key, Value: kv.EncodeCounter(sum)})
		case kv.OpDelete:
			event.Deletes = append(event.Deletes, o.Key)
		case kv.OpDeleteRange:
			if err := c.flush(ctx); err != nil {
				return err
			}
			rows, err := c.tx.query(ctx, 0, "k >= ? AND k < ? ORDER BY k LIMIT ?",
				[]byte(dataKey(o.Key)), []byte(dataKey(o.Value)), statementRows)
			if err != nil || len(rows) == statementRows {
				return err
			}
			for _, r := range rows {
				event.Deletes, size = append(event.Deletes, []byte(r.key[len(dataClass):])), size+len(r.key)
			}
		}
		if size > maxEventBytes {
			return nil
		}
	}
	data, err := json.Marshal(event)
	c.put(eventKey(event.Index), data, event.Index)
	return err
}

type watcher struct {
	*shard
	next   kv.Index
	once   sync.Once
	closed chan struct{}
}

func (w *watcher) Next(ctx context.Context) (event kv.Event, err error) {
	for {
		select {
		case <-w.closed:
			return event, kv.ErrClosed
		default:
		}
		switch r, err := w.store.read(ctx, w.number, eventKey(w.next)); {
		case err != nil:
			return event, err
		case r.Revision == w.next:
			w.next++
			err = json.Unmarshal(r.Data, &event)
			return event, err
		case r.head >= w.next:
			return event, kv.ErrCompacted
		}
		select {
		case <-ctx.Done():
		case <-time.After(pollInterval):
		}
	}
}

func (w *watcher) Close() {
	w.once.Do(func() {
		close(w.closed)
		w.store.watchers.Add(-1)
	})
}
