package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// An iterator fetches few rows at first, and more as it continues.
const firstRows, mostRows = 16, 4096

// view is a snapshot on a server. It is accessed either by ID over the multiplexed connection, or over a dedicated
// connection.
type view struct {
	st      *Store
	index   kv.Index
	server  string
	id      uint64
	cancel  context.CancelFunc // closes conn
	release func()             // frees the view's concurrency slot; see pace

	mu   sync.Mutex
	conn *peer.Conn
	err  error // why conn has ended
}

// View implements kv.Store.
func (st *Store) View(ctx context.Context, s kv.Shard) (kv.View, error) {
	if f := st.follower(s); f != nil && kv.StaleAllowed(ctx) {
		v, err := f.View(ctx)
		if err != nil {
			return nil, err
		}
		return &staleView{View: v, f: f, ctx: ctx}, nil
	}
	v, err := st.view(ctx, s)
	if err != nil {
		return nil, err
	}
	return v, nil
}

func (st *Store) view(ctx context.Context, s kv.Shard) (*view, error) {
	v := &view{st: st, release: st.pace(ctx, s, st.viewing)}
	if err := st.retry(ctx, s,
		func(ctx context.Context, server string) error { return v.open(ctx, server, s) }); err != nil {
		v.release()
		return nil, err
	}
	if f := st.follower(s); f != nil {
		// Later stale reads from the local copy must not be older than this view.
		f.observe(v.index)
	}
	st.views.Add(1)
	return v, nil
}

func (v *view) open(ctx context.Context, server string, s kv.Shard) (err error) {
	// A node that follows a share (see kv.Share) uses the multiplexed connection.
	if v.st.share.Load() != nil {
		d, err := decodeResponse(v.st.call(ctx, server, request(opOpen, s)))
		if err != nil {
			return err
		}
		v.index, v.id, v.server, v.cancel = kv.Index(d.Uint()), d.Uint(), server, func() {}
		return d.Err
	}
	life, cancel := context.WithCancel(v.st.lifetime) // the view outlives ctx
	stop := context.AfterFunc(ctx, cancel)
	var response []byte
	c, err := v.st.cfg.Node.Open(life, server, method, request(opView, s))
	if err == nil {
		response, err = c.Receive(nil)
		if !stop() {
			err = ctx.Err()
		}
	}
	d, err := decodeResponse(response, err)
	if err == nil {
		v.index, v.conn, v.cancel = kv.Index(d.Uint()), c, cancel
		err = d.Err
	}
	if err != nil {
		cancel()
		if c != nil {
			c.Close()
		}
	}
	return err
}

// exchange sends a frame and returns the response. The caller must hold mu.
func (v *view) exchange(frame []byte) (response []byte, err error) {
	if v.err != nil {
		return nil, v.err
	}
	if response, err = v.call(frame); err != nil {
		v.err = fmt.Errorf("%w: the server of a view is lost: %v", kv.ErrUnavailable, err)
		if v.st.lifetime.Err() != nil {
			v.err = kv.ErrClosed
		}
	}
	return response, v.err
}

func (v *view) call(frame []byte) (response []byte, err error) {
	if v.conn == nil {
		ctx, cancel := context.WithTimeout(v.st.lifetime, v.st.cfg.Timeout)
		defer cancel()
		return v.st.call(ctx, v.server, append(request(opRead, kv.Control).Uint(v.id), frame...))
	}
	defer v.conn.Expect(v.st.cfg.Timeout)()
	if err = v.conn.Send(frame); err == nil {
		response, err = v.conn.Receive(nil)
	}
	if err != nil {
		v.conn.Close()
	}
	return response, err
}

func (v *view) read(frame []byte) (*peer.Decoder, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	response, err := v.exchange(frame)
	if err != nil {
		return nil, err
	}
	return decodeResponse(response, nil)
}

func (v *view) Index() kv.Index { return v.index }

func (v *view) Get(key []byte) (kv.Value, error) {
	return decodeValue(v.read(make(peer.Message, 0, 4+len(key)).Uint(opGet).Bytes(key)))
}

func (v *view) Scan(o kv.ScanOptions) kv.Iterator {
	return &iterator{v: v, bounds: kv.ScanOptions{Lower: bytes.Clone(o.Lower), Upper: bytes.Clone(o.Upper)}, at: -1}
}

// Close releases the view. It returns the error of a read that has lost the server, in case the caller mistook that
// error for a missing key.
func (v *view) Close() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	// The view is already closed, or was never opened.
	if v.cancel == nil {
		return nil
	}
	failed := v.err
	// An empty frame closes the view on the server.
	if _, err := v.exchange(nil); err == nil && v.conn != nil {
		v.conn.Release()
	}
	v.cancel()
	v.release()
	v.cancel, v.err = nil, kv.ErrClosed
	v.st.views.Add(-1)
	return failed
}

type row struct {
	key []byte
	kv.Value
}

// iterator keeps one page of rows.
type iterator struct {
	v      *view
	bounds kv.ScanOptions
	err    error

	fetched      bool
	rows         []row  // all rows in [lower, upper)
	lower, upper []byte // empty if the page reaches that bound
	at           int    // -1 is before the first row of all, len(rows) after the last
}

// fetch replaces the page by the one that begins or ends at a key.
func (it *iterator) fetch(from []byte, backward bool) bool {
	s := scan{ScanOptions: it.bounds, from: bytes.Clone(from), backward: backward, rows: firstRows}
	// Continuing from the page's edge is a sequential scan, so fetch a larger page.
	if it.fetched && len(from) > 0 && (bytes.Equal(from, it.upper) || bytes.Equal(from, it.lower)) {
		s.rows = uint64(min(max(4*len(it.rows), firstRows), mostRows))
	}
	d, err := it.v.read(s.encode())
	it.rows, it.at = nil, -1
	var rest []byte // the last key, if there are rows beyond it
	for err == nil && len(d.Rest) > 0 {
		if rest = d.Bytes(); len(rest) > 0 {
			it.rows = append(it.rows, row{rest, kv.Value{Revision: kv.Index(d.Uint()), Data: d.Bytes()}})
		}
		err = d.Err
	}
	switch {
	case backward:
		slices.Reverse(it.rows)
		it.lower, it.upper = rest, s.from
	case len(rest) > 0:
		it.lower, it.upper = s.from, append(rest, 0) // rest has no spare capacity, so append copies it
	default:
		it.lower, it.upper = s.from, nil
	}
	it.fetched, it.err = true, errors.Join(it.err, err)
	return it.err == nil
}

// search returns the number of rows of the page before a key.
func (it *iterator) search(key []byte) int {
	at, _ := slices.BinarySearchFunc(it.rows, key, func(r row, key []byte) int { return bytes.Compare(r.key, key) })
	return at
}

func (it *iterator) SeekGE(key []byte) bool {
	// has reports whether the current page can serve the seek.
	has := it.fetched && bytes.Compare(it.lower, key) <= 0 && (len(it.upper) == 0 || it.search(key) < len(it.rows))
	if it.err != nil || !has && !it.fetch(key, false) {
		return false
	}
	it.at = it.search(key)
	return it.Valid()
}

// seekBefore is SeekLT, where an empty key is after all others.
func (it *iterator) seekBefore(key []byte) bool {
	before := func() int {
		if len(key) == 0 {
			return len(it.rows)
		}
		return it.search(key)
	}
	has := it.fetched && (len(it.upper) == 0 || len(key) > 0 && bytes.Compare(key, it.upper) <= 0) &&
		(len(it.lower) == 0 || before() > 0)
	if it.err != nil || !has && !it.fetch(key, true) {
		return false
	}
	it.at = before() - 1
	return it.Valid()
}

func (it *iterator) SeekLT(key []byte) bool {
	if len(key) == 0 {
		it.at = -1
		return false
	}
	return it.seekBefore(key)
}

func (it *iterator) First() bool { return it.SeekGE(nil) }
func (it *iterator) Last() bool  { return it.seekBefore(nil) }

func (it *iterator) Next() bool {
	switch {
	case it.at < 0:
		return it.First()
	case it.at+1 >= len(it.rows) && len(it.upper) > 0:
		return it.SeekGE(it.upper)
	}
	it.at = min(it.at+1, len(it.rows))
	return it.Valid()
}

func (it *iterator) Prev() bool {
	switch {
	case !it.fetched || it.at == len(it.rows):
		return it.Last()
	case it.at == 0 && len(it.lower) > 0:
		return it.seekBefore(it.lower)
	}
	it.at = max(it.at-1, -1)
	return it.Valid()
}

func (it *iterator) Valid() bool        { return it.err == nil && it.at >= 0 && it.at < len(it.rows) }
func (it *iterator) Key() []byte        { return it.rows[it.at].key }
func (it *iterator) Value() []byte      { return it.rows[it.at].Data }
func (it *iterator) Revision() kv.Index { return it.rows[it.at].Revision }
func (it *iterator) Close() error       { return it.err }
