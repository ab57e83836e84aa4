package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// ErrSkipped means that a log entry was already applied. Nothing was changed.
var ErrSkipped = errors.New("fsm: entry already applied")

// Refusal explains why a batch was not applied. The engine must not return this error before the data that the decision
// depends on is durable; see Seen.
type Refusal struct {
	kv.ConditionError
	// Seen is the highest revision of the keys in the conditions up to the failed one. Keys that do not exist have no
	// revision and are not included.
	Seen kv.Index
}

// Unwrap returns the error for the caller of the metadata store.
func (e *Refusal) Unwrap() error { return &e.ConditionError }

// Machine applies the batches of a shard. It is not safe for concurrent use.
type Machine struct {
	shard kv.Shard
	rec   Record
	recK  []byte
	key   []byte  // scratch: a Pebble key
	adds  []int64 // scratch: new values of counters, in the order of the additions
}

// NewMachine returns a machine that continues from the state of the shard in r.
func NewMachine(r Reader, s kv.Shard) (*Machine, error) {
	rec, err := ReadRecord(r, s)
	if err != nil {
		return nil, err
	}
	return &Machine{shard: s, rec: rec, recK: RecordKey(s)}, nil
}

// Record returns the record of the shard after the last call of Apply.
func (m *Machine) Record() Record { return m.rec }

// Counters returns the new values of the counters after a successful Apply, in the order of the additions. They are
// valid until the next call.
func (m *Machine) Counters() []int64 { return m.adds }

// Check checks the conditions of b. For the first one that does not hold it returns a *Refusal.
func (m *Machine) Check(r Reader, b *kv.Batch) error {
	var seen kv.Index
	for i := range b.Conds {
		c := &b.Conds[i]
		holds, rev, err := m.holds(r, b, c)
		if err != nil {
			return fmt.Errorf("fsm: condition %d: %w", i, err)
		}
		seen = max(seen, rev)
		if !holds {
			return &Refusal{ConditionError: kv.ConditionError{Cond: i, Kind: c.Kind, Key: c.Key}, Seen: seen}
		}
	}
	return nil
}

// holds checks a condition. It also returns the revision of its key; 0 if the key does not exist.
func (m *Machine) holds(r Reader, b *kv.Batch, c *kv.Cond) (bool, kv.Index, error) {
	m.key = AppendKey(m.key[:0], m.shard, c.Key)
	stored, closer, err := r.Get(m.key)
	if errors.Is(err, pebble.ErrNotFound) {
		// A missing counter counts as zero.
		return c.Kind == kv.CondAbsent || c.Kind == kv.CondAtMost && atMost(0, b, c), 0, nil
	}
	if err != nil {
		return false, 0, err
	}
	defer closer.Close()
	rev, data, err := Split(stored)
	if err != nil {
		return false, 0, err
	}
	switch c.Kind {
	case kv.CondExists:
		return true, rev, nil
	case kv.CondRevision:
		return rev == c.Revision, rev, nil
	case kv.CondValue:
		return bytes.Equal(data, c.Value), rev, nil
	case kv.CondAtMost:
		v, err := kv.DecodeCounter(data)
		return err == nil && atMost(v, b, c), rev, err
	}
	// The condition is CondAbsent, and the key exists.
	return false, rev, nil
}

// atMost reports whether a counter with value v is within the limit of c after the additions of b.
func atMost(v int64, b *kv.Batch, c *kv.Cond) bool {
	sum, ok := add(v, delta(b, c.Key))
	return ok && sum <= c.Limit
}

// delta returns the total that b adds to the counter of key.
func delta(b *kv.Batch, key []byte) int64 {
	for i := range slices.Backward(b.Ops) { // additions are mostly at the end
		if o := &b.Ops[i]; o.Kind == kv.OpAdd && bytes.Equal(o.Key, key) {
			return o.Delta
		}
	}
	return 0
}

// add returns a+b; false if it overflows.
func add(a, b int64) (int64, bool) {
	if (b > 0 && a > math.MaxInt64-b) || (b < 0 && a < math.MinInt64-b) {
		return 0, false
	}
	return a + b, true
}

// Apply checks the conditions of b against r. If all hold, it writes the operations and the new record of the shard to
// w, and returns the index of the commit. b must be valid ([kv.Batch.Validate]). w must not have changes of the shard
// that r does not include.
//
// position is the position of b in the engine's log. It must be greater than 0 and increase with every entry. For an
// entry that was already applied, the error is ErrSkipped. An engine without a log passes 0. If b is refused (a
// *Refusal, or an error that is kv.ErrInvalid), w has no changes of it, but if there is a position, w has the record
// with it, because the entry is done. After any other error the caller must discard w and create a new machine.
func (m *Machine) Apply(w *pebble.Batch, r Reader, b *kv.Batch, position uint64) (kv.Index, error) {
	if position != 0 && position <= m.rec.Position {
		return 0, ErrSkipped
	}
	next := Record{Index: m.rec.Index + 1, Position: position}
	if err := m.prepare(r, b); err != nil {
		if position == 0 || !refused(err) {
			return 0, err
		}
		// A refused entry advances the log position but not the commit index.
		next.Index = m.rec.Index
		if werr := m.putRecord(w, next); werr != nil {
			return 0, werr
		}
		return 0, err
	}
	adds := m.adds
	for i := range b.Ops {
		if err := m.applyOne(w, &b.Ops[i], next.Index, &adds); err != nil {
			return 0, fmt.Errorf("fsm: write: %w", err)
		}
	}
	if err := m.putRecord(w, next); err != nil {
		return 0, err
	}
	return next.Index, nil
}

// Skip writes the record for a log entry that changes no key. For an entry that was already applied, the error is
// ErrSkipped.
func (m *Machine) Skip(w *pebble.Batch, position uint64) error {
	if position <= m.rec.Position {
		return ErrSkipped
	}
	return m.putRecord(w, Record{Index: m.rec.Index, Position: position})
}

// refused reports whether err means that the batch was refused, and not that the machine has failed.
func refused(err error) bool {
	return errors.Is(err, kv.ErrConditionFailed) || errors.Is(err, kv.ErrInvalid)
}

// prepare makes all checks that can refuse b: it checks the conditions and computes the new values of counters. Nothing
// is written before that.
func (m *Machine) prepare(r Reader, b *kv.Batch) error {
	if err := m.Check(r, b); err != nil {
		return err
	}
	m.adds = m.adds[:0]
	for i := range b.Ops {
		o := &b.Ops[i]
		if o.Kind != kv.OpAdd {
			continue
		}
		old, err := m.counter(r, o.Key)
		if err != nil {
			return err
		}
		sum, ok := add(old, o.Delta)
		if !ok {
			return fmt.Errorf("%w: counter %q overflows: %d plus %d", kv.ErrInvalid, o.Key, old, o.Delta)
		}
		m.adds = append(m.adds, sum)
	}
	return nil
}

func (m *Machine) counter(r Reader, key []byte) (int64, error) {
	m.key = AppendKey(m.key[:0], m.shard, key)
	stored, closer, err := r.Get(m.key)
	if errors.Is(err, pebble.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("fsm: read counter: %w", err)
	}
	defer closer.Close()
	_, data, err := Split(stored)
	if err != nil {
		return 0, err
	}
	return kv.DecodeCounter(data)
}

// applyOne writes an operation directly to the buffer of w.
func (m *Machine) applyOne(w *pebble.Batch, o *kv.Op, index kv.Index, adds *[]int64) error {
	switch o.Kind {
	case kv.OpPut:
		op := w.SetDeferred(PrefixLen+len(o.Key), RevisionLen+len(o.Value))
		// The append fills the batch's buffer in place.
		AppendKey(op.Key[:0], m.shard, o.Key)
		binary.BigEndian.PutUint64(op.Value, uint64(index))
		copy(op.Value[RevisionLen:], o.Value)
		return op.Finish()
	case kv.OpAdd:
		op := w.SetDeferred(PrefixLen+len(o.Key), RevisionLen+kv.CounterLen)
		AppendKey(op.Key[:0], m.shard, o.Key)
		binary.BigEndian.PutUint64(op.Value, uint64(index))
		binary.BigEndian.PutUint64(op.Value[RevisionLen:], uint64((*adds)[0]))
		*adds = (*adds)[1:]
		return op.Finish()
	case kv.OpDelete:
		op := w.DeleteDeferred(PrefixLen + len(o.Key))
		AppendKey(op.Key[:0], m.shard, o.Key)
		return op.Finish()
	case kv.OpDeleteRange:
		op := w.DeleteRangeDeferred(PrefixLen+len(o.Key), PrefixLen+len(o.Value))
		AppendKey(op.Key[:0], m.shard, o.Key)
		AppendKey(op.Value[:0], m.shard, o.Value)
		return op.Finish()
	}
	return fmt.Errorf("operation of kind %d", o.Kind) // Validate returns an error for these
}

func (m *Machine) putRecord(w *pebble.Batch, rec Record) error {
	op := w.SetDeferred(len(m.recK), recordLen)
	copy(op.Key, m.recK)
	rec.put(op.Value)
	if err := op.Finish(); err != nil {
		return fmt.Errorf("fsm: write record: %w", err)
	}
	m.rec = rec
	return nil
}
