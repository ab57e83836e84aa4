package mysql

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// A scan begins with a small page, because a listing with a delimiter seeks often.
const (
	firstPage  = 16
	pageGrowth = 8
)

// View implements kv.Store. The view holds a connection, and may fail after 30 seconds. The caller must not act on
// what it has read unless Close returns nil.
func (s *Store) View(ctx context.Context, n kv.Shard) (kv.View, error) {
	sh, err := s.shard(ctx, n)
	if err != nil {
		return nil, err
	}
	var tx *transaction
	err = sh.retry(ctx, func(ctx context.Context, e endpoint) (err error) {
		if tx, err = sh.begin(ctx, e.viewPool, viewing); err != nil {
			return err
		}
		// Reading the shard's head row establishes the snapshot and sets tx.head.
		if _, err = tx.read(ctx); err != nil {
			discard(tx.conn)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	s.views.Add(1)
	return &view{tx: tx, index: tx.head}, nil
}

type view struct {
	index kv.Index

	mu     sync.Mutex
	tx     *transaction
	err    error // the error that ended the transaction
	closed bool
}

func (v *view) Index() kv.Index { return v.index }

// use calls f, which may use the transaction, unless the view has ended.
func (v *view) use(f func(context.Context) error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.closed {
		return kv.ErrClosed
	}
	if v.err == nil {
		if v.err = v.tx.store.withTimeout(v.tx.store.ctx, f); v.err != nil {
			discard(v.tx.conn)
		}
	}
	return v.err
}

func (v *view) Get(key []byte) (value kv.Value, err error) {
	err = v.use(func(ctx context.Context) error {
		values, err := v.tx.read(ctx, dataKey(key))
		value = values[dataKey(key)]
		return err
	})
	if err == nil && value.Revision == 0 {
		err = kv.ErrNotFound
	}
	return value, err
}

func (v *view) Scan(o kv.ScanOptions) kv.Iterator {
	it := &iterator{view: v, expect: o.Expect}
	it.lower, it.upper = dataRange(o.Lower, o.Upper)
	return it
}

// Close commits the view's transaction, which confirms that its reads came from the current primary. Further calls
// return the same result.
func (v *view) Close() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.tx.store
	if !v.closed {
		v.closed = true
		s.views.Add(-1)
		if v.err == nil {
			v.err = s.withTimeout(s.ctx, v.tx.commit)
		}
	}
	return v.err
}

// iterator reads a range page by page. Its internal keys include the row class byte.
type iterator struct {
	view         *view
	lower, upper string
	expect       int // see kv.ScanOptions
	err          error

	page     []row // all rows in [from, to), ascending
	from, to string
	at       int // position in page
}

func (it *iterator) First() bool            { return it.seekGE(it.lower) }
func (it *iterator) Last() bool             { return it.seekLT(it.upper) }
func (it *iterator) SeekGE(key []byte) bool { return it.seekGE(max(dataKey(key), it.lower)) }
func (it *iterator) SeekLT(key []byte) bool { return it.seekLT(min(dataKey(key), it.upper)) }
func (it *iterator) Valid() bool            { return it.at >= 0 && it.at < len(it.page) }
func (it *iterator) Key() []byte            { return []byte(it.page[it.at].key[len(dataClass):]) }
func (it *iterator) Value() []byte          { return it.page[it.at].Data }
func (it *iterator) Revision() kv.Index     { return it.page[it.at].Revision }
func (it *iterator) Close() error           { return it.err }

func (it *iterator) Next() bool {
	if !it.Valid() {
		return false
	}
	it.at++
	return it.Valid() || it.seekGE(it.to)
}

func (it *iterator) Prev() bool {
	if !it.Valid() {
		return false
	}
	it.at--
	return it.Valid() || it.seekLT(it.from)
}

func (it *iterator) seekGE(key string) bool {
	if key < it.from || key > it.to {
		return it.load(key, it.upper, it.expect, false)
	}
	it.at = it.search(key)
	return it.Valid() || it.load(it.to, it.upper, len(it.page)*pageGrowth, false)
}

func (it *iterator) seekLT(key string) bool {
	if key < it.from || key > it.to {
		return it.load(it.lower, key, firstPage, true)
	}
	it.at = it.search(key) - 1
	return it.Valid() || it.load(it.lower, it.from, len(it.page)*pageGrowth, true)
}

// search returns the position of the first row of the page that is not below key.
func (it *iterator) search(key string) int {
	i, _ := slices.BinarySearchFunc(it.page, key, func(r row, key string) int { return strings.Compare(r.key, key) })
	return i
}

// load reads about size rows from the start of [from, to), or from the end, and moves to the row at that edge.
func (it *iterator) load(from, to string, size int, backward bool) bool {
	it.at = -1
	if from >= to || it.err != nil {
		return false
	}
	var more bool
	it.err = it.view.use(func(ctx context.Context) (err error) {
		it.page, more, err = it.view.tx.page(ctx, from, to, min(max(size, firstPage), statementRows), backward)
		return err
	})
	it.from, it.to, it.at = from, to, 0
	last := len(it.page) - 1
	switch {
	case it.err != nil:
		it.page = nil
	case backward:
		slices.Reverse(it.page)
		it.at = last
		if more {
			it.from = it.page[0].key
		}
	case more:
		it.to = it.page[last].key + "\x00"
	}
	return it.Valid()
}

// page returns up to limit rows of [from, to), fewer if their values are large. If more is true, there is at least one
// row, and others may follow.
func (tx *transaction) page(ctx context.Context, from, to string, limit int, backward bool) (
	rows []row, more bool, err error,
) {
	order := "k"
	if backward {
		order = "k DESC"
	}
	// Each row gets an equal share of resultBytes. If the first row exceeds it, retry with fewer rows.
	for ; limit > 0; limit /= 2 {
		rows, err = tx.query(ctx, resultBytes/limit, "k >= ? AND k < ? ORDER BY "+order+" LIMIT ?",
			[]byte(from), []byte(to), limit)
		switch large := slices.IndexFunc(rows, func(r row) bool { return r.omitted }); {
		case err != nil || large < 0:
			return rows, len(rows) == limit, err
		case large > 0:
			return rows[:large], true, nil
		}
	}
	return nil, false, errOversized
}
