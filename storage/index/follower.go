package index

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// A page ends with the row that reaches one of these limits.
const pageRows, pageBytes = 1000, 1 << 20

// row is a row to write or, if its revision is 0, to delete.
type row struct {
	key      string
	value    []byte
	revision kv.Index
}

// page holds all of a shard's rows in [from, end), as of the commit in its index field.
type page struct {
	rows      []row
	from, end string
	index     kv.Index
}

// readPage returns the first page of the rows in [from, end).
func readPage(ctx context.Context, store kv.Store, shard kv.Shard, from, end string) (page, error) {
	view, err := store.View(ctx, shard)
	if err != nil {
		return page{}, err
	}
	p, size := page{from: from, end: end, index: view.Index()}, 0
	it := view.Scan(kv.ScanOptions{Lower: []byte(from), Upper: []byte(end), Expect: pageRows + 1})
	for ok := it.First(); ok; ok = it.Next() {
		if len(p.rows) == pageRows || size >= pageBytes {
			p.end = string(it.Key())
			break
		}
		p.rows = append(p.rows, row{string(it.Key()), bytes.Clone(it.Value()), it.Revision()})
		size += len(it.Key()) + len(it.Value())
	}
	return p, errors.Join(it.Close(), view.Close())
}

// headOf returns the index of the last commit of a shard.
func headOf(ctx context.Context, store kv.Store, shard kv.Shard) (kv.Index, error) {
	view, err := store.View(ctx, shard)
	if err != nil {
		return 0, err
	}
	index := view.Index()
	return index, view.Close()
}

// retryWhileUnavailable repeats read while the error is kv.ErrUnavailable, for about as long as timeout.
func retryWhileUnavailable[T any](ctx context.Context, timeout time.Duration, read func() (T, error)) (T, error) {
	for begun := time.Now(); ; {
		result, err := read()
		if !errors.Is(err, kv.ErrUnavailable) || time.Since(begun) >= timeout || !peer.Sleep(ctx, time.Second/4) {
			return result, err
		}
	}
}

// follower copies a shard that is being written. A view of a database lives only for seconds, so the follower reads
// each page in a view of its own, and replays the commits in between. After each step, the copy has exactly the rows
// before f.cursor, as of commit f.applied. After an error the follower must not be used again.
type follower struct {
	source  kv.Store
	shard   kv.Shard
	commit  func(ctx context.Context, b *kv.Batch, revisions []kv.Index) error // writes a batch to the copy
	watcher kv.Watcher
	timeout time.Duration // how long to retry while the source is unavailable

	cursor  string
	applied kv.Index
}

// start starts to watch the shard. If start succeeds, the caller must close f.watcher.
func (f *follower) start(ctx context.Context) (err error) {
	f.cursor = firstKey
	for range 10 { // the first watch of a shard may be refused: see kv.Store
		f.watcher, err = retryWhileUnavailable(ctx, f.timeout, func() (_ kv.Watcher, err error) {
			if f.applied, err = headOf(ctx, f.source, f.shard); err != nil {
				return nil, err
			}
			return f.source.Watch(ctx, f.shard, f.applied)
		})
		if !errors.Is(err, kv.ErrCompacted) {
			break
		}
	}
	return err
}

// nextPage returns the page at the cursor, which the caller must write.
func (f *follower) nextPage(ctx context.Context) (page, error) {
	p, err := retryWhileUnavailable(ctx, f.timeout, func() (page, error) {
		return readPage(ctx, f.source, f.shard, f.cursor, endKey)
	})
	if err == nil {
		err = f.replay(ctx, p.index)
	}
	f.cursor = p.end
	return p, err
}

// replay applies the commits up to an index.
func (f *follower) replay(ctx context.Context, to kv.Index) error {
	if to < f.applied {
		return ErrOlder
	}
	for f.applied < to {
		changes, size := make(map[string]row), 0
		change := func(key, value []byte, revision kv.Index) {
			// Rows at or after the cursor will arrive with a later page.
			if k := string(key); firstKey <= k && k < f.cursor {
				changes[k], size = row{k, value, revision}, size+len(key)+len(value)
			}
		}
		for f.applied < to && len(changes) < pageRows && size < pageBytes {
			e, err := retryWhileUnavailable(ctx, f.timeout, func() (kv.Event, error) { return f.watcher.Next(ctx) })
			if err != nil {
				return err
			}
			for _, key := range e.Deletes {
				change(key, nil, 0)
			}
			for _, put := range slices.Concat(e.Puts, e.Counters) {
				change(put.Key, put.Value, e.Index)
			}
			f.applied = e.Index
		}
		if err := f.write(ctx, slices.Collect(maps.Values(changes))); err != nil {
			return err
		}
	}
	return nil
}

// write writes rows to the copy in batches. The keys must be distinct.
func (f *follower) write(ctx context.Context, rows []row) error {
	slices.SortFunc(rows, func(a, b row) int { return strings.Compare(a.key, b.key) })
	for len(rows) > 0 {
		b, revisions := new(kv.Batch), []kv.Index(nil)
		for ; len(rows) > 0 && len(b.Ops) < pageRows && b.Len() < pageBytes; rows = rows[1:] {
			revisions = append(revisions, rows[0].revision)
			if rows[0].revision == 0 {
				b.Delete([]byte(rows[0].key))
			} else {
				b.Put([]byte(rows[0].key), rows[0].value)
			}
		}
		if err := f.commit(ctx, b, revisions); err != nil {
			return err
		}
	}
	return nil
}

// The limits of a backlog.
const backlogEvents, backlogBytes = 1 << 16, 128 << 20

// backlog is a watcher that reads ahead. The embedded store keeps the commits of about a second under load, and a
// database may stall for longer.
type backlog struct {
	events chan kv.Event
	bytes  atomic.Int64
	err    error // valid once events is closed
	stop   context.CancelFunc
	done   sync.WaitGroup
}

func newBacklog(ctx context.Context, w kv.Watcher) *backlog {
	// The initial err is what Next reports if the backlog overflows.
	b := &backlog{events: make(chan kv.Event, backlogEvents), err: kv.ErrCompacted}
	ctx, b.stop = context.WithCancel(ctx)
	b.done.Go(func() {
		defer w.Close()
		defer close(b.events)
		for len(b.events) < backlogEvents && b.bytes.Load() < backlogBytes {
			e, err := w.Next(ctx)
			if err != nil {
				b.err = err
				return
			}
			b.bytes.Add(sizeOf(e))
			b.events <- e
		}
	})
	return b
}

// Next returns the next buffered event. It ignores its context and uses the one passed to newBacklog.
func (b *backlog) Next(context.Context) (kv.Event, error) {
	e, ok := <-b.events
	if !ok {
		return e, b.err
	}
	b.bytes.Add(-sizeOf(e))
	return e, nil
}

func (b *backlog) Close() {
	b.stop()
	b.done.Wait()
}

func sizeOf(e kv.Event) (n int64) {
	for _, put := range e.Puts {
		n += int64(len(put.Key) + len(put.Value))
	}
	for _, key := range e.Deletes {
		n += int64(len(key))
	}
	return n
}
