package chunk

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The prefixes of rows; see the package comment.
const (
	rowChunk    = "chunk.c"
	rowDamage   = "chunk.d"
	rowGarbage  = "chunk.g"
	rowHead     = "chunk.h"
	rowMap      = "chunk.m"
	rowPage     = "chunk.p"
	rowPageRefs = "chunk.r"
)

// RowPrefix is the key prefix of all rows in this package.
const RowPrefix = "chunk."

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	// The rows grow with the stored bytes, and are not kept in memory.
	return table.Declaration{
		Prefixes: []string{RowPrefix}, Families: controlstore.Unowned(RowPrefix),
		Authority: table.NoAuthority(RowPrefix),
	}
}

// The states of a map, which lists the chunks of one snapshot. An open map is writable, and a sealed map is immutable.
const (
	open     = "open"
	sealed   = "sealed"
	deleting = "deleting"
)

const pageBlocks = 256

type page [pageBlocks]Hash

func chunkRow(h Hash) string     { return rowChunk + string(h[:]) }
func damageRow(h Hash) string    { return rowDamage + string(h[:]) }
func mapPrefix(id string) string { return rowMap + id + "/" }
func mapRow(id string, n int64) string {
	return string(binary.BigEndian.AppendUint64([]byte(mapPrefix(id)), uint64(n)))
}
func pageNumber(row string) int64 { return int64(binary.BigEndian.Uint64([]byte(row[len(row)-8:]))) }

// tx is an optimistic transaction that sees its own writes. It commits only if no row that it read has changed. The
// first error is sticky: later reads return nothing, and the transaction fails with that error.
type tx struct {
	v       kv.View
	b       *kv.Batch
	rows    map[string]string // empty if the row is absent
	changed map[string]bool
	err     error
}

func newTx(v kv.View, b *kv.Batch) *tx {
	return &tx{v: v, b: b, rows: map[string]string{}, changed: map[string]bool{}}
}

func (t *tx) fail(err error) { t.err = cmp.Or(t.err, err) }

func (t *tx) get(row string) string {
	if value, ok := t.rows[row]; ok || t.err != nil {
		return value
	}
	val, err := t.v.Get([]byte(row))
	if !errors.Is(err, kv.ErrNotFound) {
		t.fail(err)
	}
	t.b.IfRevision([]byte(row), val.Revision)
	t.rows[row] = string(val.Data)
	return t.rows[row]
}

// set writes a row, or deletes it if value is empty.
func (t *tx) set(row, value string) { t.rows[row], t.changed[row] = value, true }

// list returns at most limit rows of the view that have a prefix and are not less than from.
func (t *tx) list(prefix, from string, limit int) (rows []string) {
	it := t.v.Scan(kv.ScanOptions{Lower: []byte(max(prefix, from)), Upper: keys.PrefixEnd([]byte(prefix))})
	for ok := it.First(); ok && len(rows) < limit; ok = it.Next() {
		rows = append(rows, string(it.Key()))
	}
	t.fail(it.Close())
	return rows
}

// require fails unless a map is in a state.
func (t *tx) require(id, state string) {
	if t.get(rowHead+id) != state {
		t.fail(fmt.Errorf("%w: %s is not %s", ErrNoMap, id, state))
	}
}

// counted encodes a row value as a reference count followed by rest.
func counted(n int64, rest string) string { return string(kv.EncodeCounter(n)) + rest }

// count adds delta to the reference count of a row, and deletes the row at zero. It returns the new count and the rest
// of the value.
func (t *tx) count(row string, delta int64) (n int64, rest string) {
	const width = 8
	value := t.get(row)
	if len(value) < width {
		t.fail(fmt.Errorf("%w: row %q is missing", ErrDamaged, row))
		return 0, ""
	}
	n, err := kv.DecodeCounter([]byte(value[:width]))
	t.fail(err)
	n, rest = n+delta, value[width:]
	switch {
	case n == 0:
		t.set(row, "")
	case delta != 0:
		t.set(row, counted(n, rest))
	}
	return n, rest
}

// countChunks adds delta to the reference counts of chunks. The object of an unreferenced chunk becomes garbage.
func (t *tx) countChunks(delta int64, hashes ...Hash) {
	for _, h := range hashes {
		if h == (Hash{}) {
			continue
		}
		if n, object := t.count(chunkRow(h), delta); n == 0 {
			t.set(rowGarbage+object, noMap)
		}
	}
}

// object returns the name of a chunk's object, or "" if there is no such chunk.
func (t *tx) object(h Hash) string {
	value := t.get(chunkRow(h))
	return value[min(len(value), kv.CounterLen):]
}

// noMap is the value of a garbage row with no upload in progress. During an upload, the value is the map's ID.
const noMap = "/"

// A page is stored as a list of entries. Each has the position of a block in the page, as one byte, and the block's
// hash.
const entrySize = 1 + len(Hash{})

// page reads a page. An empty id means a page of zeros.
func (t *tx) page(id string) *page {
	p := new(page)
	if id == "" {
		return p
	}
	value := t.get(rowPage + id)
	if value == "" || len(value)%entrySize != 0 {
		t.fail(fmt.Errorf("%w: page %s has %d bytes", ErrDamaged, id, len(value)))
		return p
	}
	for ; value != ""; value = value[entrySize:] {
		copy(p[value[0]][:], value[1:])
	}
	return p
}

// replacePage stores p as the page in a row of a map. It adds references to the chunks that p gains, and returns the
// chunks that lose a reference. The caller subtracts those references last, since a chunk may move from one page to
// another.
func (t *tx) replacePage(row string, p *page) (released []Hash) {
	id := t.get(row)
	old := t.page(id)
	if *old == *p {
		return nil
	}
	if id != "" {
		if n, _ := t.count(rowPageRefs+id, -1); n == 0 {
			t.set(rowPage+id, "")
		} else {
			old = new(page) // the old page keeps its references, because other maps use it
		}
	}
	var value []byte
	for i, h := range p {
		if h != old[i] {
			t.countChunks(1, h)
			released = append(released, old[i])
		}
		if h != (Hash{}) {
			value = append(append(value, byte(i)), h[:]...)
		}
	}
	id = ""
	if value != nil {
		id = rand.Text()
		t.set(rowPage+id, string(value))
		t.set(rowPageRefs+id, counted(1, ""))
	}
	t.set(row, id)
	return released
}

// view calls f with a transaction that only reads.
func (s *Store) view(ctx context.Context, f func(*tx)) error {
	return controlstore.View(ctx, s.kv, "chunk.view", func(v kv.View) error {
		t := newTx(v, new(kv.Batch))
		f(t)
		return t.err
	})
}

// update calls f with a transaction and commits what f has changed. After a conflict it calls f again.
func (s *Store) update(ctx context.Context, f func(*tx)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return controlstore.UpdateView(ctx, s.kv, "chunk.update", func(v kv.View, b *kv.Batch) error {
		t := newTx(v, b)
		f(t)
		for row := range t.changed {
			if value := t.rows[row]; value != "" {
				b.Put([]byte(row), []byte(value))
			} else {
				b.Delete([]byte(row))
			}
		}
		return t.err
	})
}
