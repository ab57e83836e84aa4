package kv

import (
	"bytes"
	"fmt"
	"slices"
)

// CondKind is the kind of a condition.
type CondKind uint8

// The kinds of conditions.
const (
	CondAbsent   CondKind = iota + 1 // the key does not exist
	CondExists                       // the key exists, with any revision
	CondRevision                     // the key has the revision Revision
	CondValue                        // the data of the key equals Value
	// the key's counter, including this batch's additions, is at most Limit; used for quotas
	CondAtMost
)

// String returns the name of the kind.
func (k CondKind) String() string {
	switch k {
	case CondAbsent:
		return "absent"
	case CondExists:
		return "exists"
	case CondRevision:
		return "revision"
	case CondValue:
		return "value"
	case CondAtMost:
		return "at most"
	}
	return fmt.Sprintf("CondKind(%d)", uint8(k))
}

// Cond is a condition of a batch.
type Cond struct {
	Kind     CondKind
	Key      []byte
	Revision Index
	Value    []byte
	Limit    int64
}

// OpKind is the kind of an operation.
type OpKind uint8

// The operation kinds.
const (
	OpPut         OpKind = iota + 1 // set the key to Value
	OpDelete                        // delete the key; no error if it does not exist
	OpAdd                           // add Delta to the counter of the key; commutative, so it needs no condition
	OpDeleteRange                   // delete all keys in [Key, Value)
)

// Op is an operation of a batch. At most one operation of a batch may change a key; this includes ranges.
type Op struct {
	Kind  OpKind
	Key   []byte
	Value []byte
	Delta int64
}

// Batch is a set of conditions and operations that are committed together. The zero value is an empty batch. It retains
// the slices that its methods get, so they must not be modified before Commit has returned.
type Batch struct {
	Conds []Cond
	Ops   []Op
	size  int
}

// BatchOf returns a batch with these conditions and operations.
func BatchOf(conds []Cond, ops []Op) Batch {
	b := Batch{Conds: conds, Ops: ops}
	for i := range conds {
		b.size += len(conds[i].Key) + len(conds[i].Value)
	}
	for i := range ops {
		b.size += len(ops[i].Key) + len(ops[i].Value)
	}
	return b
}

// IfAbsent adds the condition that key does not exist.
func (b *Batch) IfAbsent(key []byte) { b.cond(Cond{Kind: CondAbsent, Key: key}) }

// IfExists adds the condition that key exists.
func (b *Batch) IfExists(key []byte) { b.cond(Cond{Kind: CondExists, Key: key}) }

// IfRevision adds the condition that key was last written by commit r. If r is 0, the key must not exist.
func (b *Batch) IfRevision(key []byte, r Index) {
	if r == 0 {
		b.IfAbsent(key)
		return
	}
	b.cond(Cond{Kind: CondRevision, Key: key, Revision: r})
}

// IfValue adds the condition that the data of key equals v.
func (b *Batch) IfValue(key, v []byte) { b.cond(Cond{Kind: CondValue, Key: key, Value: v}) }

// IfCounterAtMost adds the condition that the counter of key is at most limit after the additions of this batch.
func (b *Batch) IfCounterAtMost(key []byte, limit int64) {
	b.cond(Cond{Kind: CondAtMost, Key: key, Limit: limit})
}

// Put sets key to value.
func (b *Batch) Put(key, value []byte) { b.op(Op{Kind: OpPut, Key: key, Value: value}) }

// Delete removes key.
func (b *Batch) Delete(key []byte) { b.op(Op{Kind: OpDelete, Key: key}) }

// DeleteRange deletes all keys in [lower, upper).
func (b *Batch) DeleteRange(lower, upper []byte) {
	b.op(Op{Kind: OpDeleteRange, Key: lower, Value: upper})
}

// Add adds delta to the counter of key. Several additions to one key are combined. DecodeCounter decodes the value.
func (b *Batch) Add(key []byte, delta int64) {
	if delta == 0 {
		return
	}
	for i := range b.Ops {
		if o := &b.Ops[i]; o.Kind == OpAdd && bytes.Equal(o.Key, key) {
			o.Delta += delta
			return
		}
	}
	b.op(Op{Kind: OpAdd, Key: key, Delta: delta})
}

// Grow reserves capacity for n more conditions and n more operations.
func (b *Batch) Grow(n int) { b.Conds, b.Ops = slices.Grow(b.Conds, n), slices.Grow(b.Ops, n) }

// Reset makes the batch empty for reuse. It must not be called if Commit has returned ErrUnknownOutcome.
func (b *Batch) Reset() {
	clear(b.Conds)
	clear(b.Ops)
	b.Conds, b.Ops, b.size = b.Conds[:0], b.Ops[:0], 0
}

// Len returns the number of bytes of all keys and values.
func (b *Batch) Len() int { return b.size }

func (b *Batch) cond(c Cond) {
	b.size += len(c.Key) + len(c.Value)
	b.Conds = append(b.Conds, c)
}

func (b *Batch) op(o Op) {
	b.size += len(o.Key) + len(o.Value)
	b.Ops = append(b.Ops, o)
}

// Validate returns an error if the batch exceeds a limit or is invalid in any engine.
func (b *Batch) Validate() error {
	if len(b.Conds)+len(b.Ops) > MaxBatchSize || b.size > MaxBatchLen {
		return fmt.Errorf("%w: batch of %d operations, %d bytes", ErrTooLarge, len(b.Conds)+len(b.Ops), b.size)
	}
	for i := range b.Conds {
		c := &b.Conds[i]
		if err := checkKey(c.Key); err != nil {
			return err
		}
		if c.Kind < CondAbsent || c.Kind > CondAtMost {
			return fmt.Errorf("%w: condition of %v", ErrInvalid, c.Kind)
		}
	}
	for i := range b.Ops {
		if err := b.Ops[i].check(); err != nil {
			return err
		}
	}
	return b.checkOverlap()
}

func checkKey(key []byte) error {
	if len(key) == 0 {
		return fmt.Errorf("%w: empty key", ErrInvalid)
	}
	if len(key) > MaxKeyLen {
		return fmt.Errorf("%w: key of %d bytes", ErrTooLarge, len(key))
	}
	return nil
}

func (o *Op) check() error {
	switch o.Kind {
	case OpPut:
		if len(o.Value) > MaxValueLen {
			return fmt.Errorf("%w: value of %d bytes", ErrTooLarge, len(o.Value))
		}
	case OpDeleteRange:
		if err := checkKey(o.Value); err != nil {
			return err
		}
		if bytes.Compare(o.Key, o.Value) >= 0 {
			return fmt.Errorf("%w: range from %q to %q", ErrInvalid, o.Key, o.Value)
		}
	case OpDelete, OpAdd:
	default:
		return fmt.Errorf("%w: operation of kind %d", ErrInvalid, o.Kind)
	}
	return checkKey(o.Key)
}

// fewOps is the number of operations up to which comparing all pairs is faster than sorting.
const fewOps = 16

// checkOverlap returns an error if two operations change the same key. Their order would matter, and an addition would
// depend on earlier changes in the same batch.
func (b *Batch) checkOverlap() error {
	if len(b.Ops) <= fewOps {
		for i := range b.Ops {
			for j := range i {
				if b.Ops[i].overlaps(&b.Ops[j]) {
					return overlapError(&b.Ops[i])
				}
			}
		}
		return nil
	}
	order := make([]*Op, len(b.Ops))
	for i := range b.Ops {
		order[i] = &b.Ops[i]
	}
	slices.SortFunc(order, func(x, y *Op) int { return bytes.Compare(x.Key, y.Key) })
	for i := 1; i < len(order); i++ { // the operations are sorted, so comparing neighbors is enough
		if order[i].overlaps(order[i-1]) {
			return overlapError(order[i])
		}
	}
	return nil
}

// overlaps reports whether two operations change the same key.
func (o *Op) overlaps(p *Op) bool {
	switch {
	case o.Kind != OpDeleteRange && p.Kind != OpDeleteRange:
		return bytes.Equal(o.Key, p.Key)
	case o.Kind != OpDeleteRange:
		return bytes.Compare(o.Key, p.Key) >= 0 && bytes.Compare(o.Key, p.Value) < 0
	case p.Kind != OpDeleteRange:
		return p.overlaps(o)
	default:
		return bytes.Compare(o.Key, p.Value) < 0 && bytes.Compare(p.Key, o.Value) < 0
	}
}

func overlapError(o *Op) error {
	return fmt.Errorf("%w: two operations touch the key %q", ErrInvalid, o.Key)
}
