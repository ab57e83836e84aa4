package spool

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	usedPrefix = "qu"
	headPrefix = "qh"
	rowPrefix  = "qr"

	schema controlstore.Schema = 1
)

// Row kinds. The package comment shows the key layout.
const (
	stateRow  = 'm'
	bodyRow   = 'b'
	lineRow   = 'l'
	timerRow  = 't'
	groupRow  = 'g'
	memoRow   = 'k'
	expiryRow = 'e'
)

func (id ID) key(kind byte, numbers ...int64) string {
	key := append(append(append(make([]byte, 0, 64), rowPrefix...), id...), kind)
	for _, n := range numbers {
		key = keys.AppendUint64(key, uint64(n))
	}
	return string(key)
}

func below(prefix string) kv.ScanOptions {
	return kv.ScanOptions{Lower: []byte(prefix), Upper: keys.PrefixEnd([]byte(prefix))}
}

// span is the positions from First up to, but not including, End.
type span struct{ First, End int64 }

// head is a spool's summary row: its message counts, and the live ranges of message numbers, ready queue positions
// (Line) and deduplication records (Memos). It is stored with the spool's ARN. All times in rows are Unix milliseconds.
type head struct {
	Depth
	Numbers, Line, Memos span
	Due                  int64 // lower bound on the earliest visibility timer
	Lookahead            int64 // how far beyond the present the next scan of timers goes
	Bytes                int64
	Dropped              bool
}

// state is a message's metadata row. It is stored together with the message's group and origin.
type state struct {
	Receipt
	ID                      uuid.UUID
	Size                    int64
	Sent, Arrived           int64 // these differ for a dead letter
	FirstReceived, Received int64 // Received is 0 before the first receive from this spool
	HiddenUntil             int64 // 0 for a visible message
	Position                int64 // position in the ready queue, or 0
	Previous, Next          int64 // the numbers of its neighbours in a FIFO group, or 0
}

// encode serializes a row value: the schema version, a fixed-size struct, and then the strings.
func encode(fixed any, texts ...string) []byte {
	value, _ := binary.Append(append(make([]byte, 0, 160), byte(schema)), binary.BigEndian, fixed) // the size is fixed
	for _, text := range texts {
		value = keys.AppendString(value, text)
	}
	return value
}

func decode(value []byte, fixed any, texts ...*string) error {
	value, err := schema.Open(value)
	if err != nil {
		return err
	}
	n, err := binary.Decode(value, binary.BigEndian, fixed)
	d := keys.Decode(value[n:])
	for _, text := range texts {
		*text = d.String()
	}
	if err = cmp.Or(err, d.End()); err != nil {
		return fmt.Errorf("%w: %w", controlstore.ErrMalformed, err)
	}
	return nil
}

// transaction is an attempt at a commit for several requests. Its reads see its writes. It keeps the first error and
// continues as if rows were absent; the whole attempt is then discarded.
type transaction struct {
	view   kv.View
	clock  kv.Time
	now    int64             // for timers and memos, which must also expire during clock skew
	writes map[string][]byte // nil deletes the row
	size   int               // approximate bytes read and written
	spools map[ID]*spool
	grown  int64 // the change of the account's bytes
	err    error
}

func (tx *transaction) fail(err error) { tx.err = cmp.Or(tx.err, err) }

// get returns a row, which has no data if it is absent.
func (tx *transaction) get(key string) kv.Value {
	if value, ok := tx.writes[key]; ok || tx.err != nil {
		return kv.Value{Data: value}
	}
	value, err := tx.view.Get([]byte(key))
	if !errors.Is(err, kv.ErrNotFound) {
		tx.fail(err)
	}
	tx.size += rowCost + len(value.Data)
	return value
}

// rowCost is added to transaction.size per row, so that the size limit also bounds the row count.
const rowCost = 256

// read decodes a row, and reports whether the row exists.
func (tx *transaction) read(key string, fixed any, texts ...*string) bool {
	value := tx.get(key).Data
	if value != nil {
		tx.fail(decode(value, fixed, texts...))
	}
	return value != nil && tx.err == nil
}

// scan calls visit with the keys in the view from lower up to upper, until visit returns false. The decoder is
// positioned at the key's numeric suffix.
func (tx *transaction) scan(lower, upper string, visit func(*keys.Decoder) bool) {
	it := tx.view.Scan(kv.ScanOptions{Lower: []byte(lower), Upper: []byte(upper)})
	for ok := it.First(); ok && tx.err == nil; ok = it.Next() {
		if !visit(new(keys.Decode(it.Key()[len(lower)-8:]))) {
			break
		}
	}
	tx.fail(it.Close())
}

// open returns a spool, which need not have rows yet.
func (tx *transaction) open(spec Spec) *spool {
	s := tx.spools[spec.ID]
	if s == nil {
		s = &spool{tx: tx, earliest: math.MaxInt64}
		row := tx.get(headPrefix + string(spec.ID))
		s.revision = row.Revision
		if row.Data != nil {
			tx.fail(decode(row.Data, &s.head, new(string)))
			s.stored = s.head
		} else {
			first := tx.now << 20 // so that sequence numbers keep rising when a purge replaces the queue's spool
			// Positions start at 1, because 0 means that a message is not in the ready queue.
			s.Numbers, s.Line = span{first, first}, span{1, 1}
		}
		tx.spools[spec.ID] = s
	}
	s.Spec = spec
	return s
}

// batch returns the batch to commit, and the ARNs of the spools in which a message may be due earlier than before.
func (tx *transaction) batch(owner string) (b *kv.Batch, ready []string) {
	b = new(kv.Batch)
	b.Add([]byte(usedPrefix+owner), tx.grown)
	for id, s := range tx.spools {
		key := []byte(headPrefix + id)
		b.IfRevision(key, s.revision)
		// Any write must bump the head's revision, on which concurrent commits are conditional.
		if s.written || s.head != s.stored {
			b.Put(key, encode(&s.head, s.ARN))
		}
		if s.wakeWaiters {
			ready = append(ready, s.ARN)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(tx.writes)) {
		if value := tx.writes[key]; value != nil {
			b.Put([]byte(key), value)
		} else {
			b.Delete([]byte(key))
		}
	}
	return b, ready
}
