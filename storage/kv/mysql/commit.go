package mysql

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// rowOverhead is added to a batch's size for each key, which bounds the number of rows in a group commit.
const rowOverhead = 256

// Commit implements kv.Store. The batches that wait for a shard share a transaction, but each has its own index and
// result. A key above MaxKeyLen gives kv.ErrTooLarge.
func (s *Store) Commit(ctx context.Context, n kv.Shard, b *kv.Batch) (kv.Result, error) {
	return s.commit(ctx, n, batch{Batch: b})
}

// Load is Commit for rows that come from another store: the key of b.Ops[i] gets revisions[i], or the commit's index
// if revisions[i] is 0. The shard's index rises by one, and to at least floor and every revision.
func (s *Store) Load(ctx context.Context, n kv.Shard, b *kv.Batch, revisions []kv.Index, floor kv.Index) error {
	if len(revisions) != len(b.Ops) {
		return fmt.Errorf("%w: %d revisions for %d operations", kv.ErrInvalid, len(revisions), len(b.Ops))
	}
	for _, revision := range revisions {
		floor = max(floor, revision)
	}
	_, err := s.commit(ctx, n, batch{b, slices.Clone(revisions), floor})
	return err
}

// batch holds the arguments of Commit or Load.
type batch struct {
	*kv.Batch
	revisions []kv.Index
	floor     kv.Index
}

func (s *Store) commit(ctx context.Context, n kv.Shard, b batch) (kv.Result, error) {
	if err := kv.CheckCommit(ctx, b.Batch); err != nil {
		return kv.Result{}, err
	}
	sh, err := s.shard(ctx, n)
	if err != nil {
		return kv.Result{}, err
	}
	own, longestKey := cloneBatch(b.Batch)
	if longestKey > MaxKeyLen {
		return kv.Result{}, fmt.Errorf("%w: key of %d bytes", kv.ErrTooLarge, longestKey)
	}
	size := b.Len() + rowOverhead*(len(b.Conds)+len(b.Ops))
	b.Batch = own
	index, abandoned, err := sh.commits.do(ctx, b, size)
	switch {
	case abandoned:
		err = fmt.Errorf("%w: %w", kv.ErrUnknownOutcome, err)
	case err == nil:
		s.commits.Add(1)
	case errors.Is(err, kv.ErrConditionFailed):
		s.conflicts.Add(1)
	}
	return kv.Result{Index: index}, err
}

// cloneBatch copies b, because a caller that gives up may reuse its buffers while the transaction is running.
func cloneBatch(b *kv.Batch) (own *kv.Batch, longestKey int) {
	buffer := make([]byte, 0, b.Len())
	clone := func(key, value []byte) ([]byte, []byte) {
		longestKey = max(longestKey, len(key))
		start := len(buffer)
		buffer = append(append(buffer, key...), value...)
		return slices.Clip(buffer[start : start+len(key)]), slices.Clip(buffer[start+len(key):])
	}
	own = &kv.Batch{Conds: slices.Clone(b.Conds), Ops: slices.Clone(b.Ops)}
	for i, c := range own.Conds {
		own.Conds[i].Key, own.Conds[i].Value = clone(c.Key, c.Value)
	}
	for i, o := range own.Ops {
		own.Ops[i].Key, own.Ops[i].Value = clone(o.Key, o.Value)
	}
	return own, longestKey
}

// commitGroup applies a group of queued batches in one SQL transaction, and sets each request's result. A batch whose
// conditions fail is skipped without affecting the others.
func (sh *shard) commitGroup(group []*request[batch, kv.Index]) {
	var keys []string
	for _, r := range group {
		for _, c := range r.in.Conds {
			keys = append(keys, dataKey(c.Key))
		}
		for _, o := range r.in.Ops {
			// Read put keys too: only new keys increase the shard's key count.
			if o.Kind == kv.OpAdd || o.Kind == kv.OpPut {
				keys = append(keys, dataKey(o.Key))
			}
		}
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	err := sh.transact(sh.store.ctx, writing, func(ctx context.Context, tx *transaction) error {
		values, err := tx.read(ctx, keys...)
		if err != nil {
			return err
		}
		c := changes{tx: tx, values: values, stored: maps.Clone(values), dirty: map[string]bool{}}
		// logged is set while the shard has a watcher, for which events must be stored.
		if c.logged, err = tx.trimLog(ctx); err != nil {
			return err
		}
		for _, r := range group {
			if r.out, r.err = 0, c.check(r.in.Batch); r.err != nil {
				continue
			}
			if err := c.apply(ctx, r.in); err != nil {
				return err
			}
			r.out = tx.head
		}
		return c.flush(ctx)
	})
	if err == nil {
		return
	}
	for _, r := range group {
		if r.err != nil && errors.Is(err, kv.ErrUnknownOutcome) { // refused, but by rows that may not be durable
			r.err = fmt.Errorf("%w: a failed condition was not confirmed", ErrUnreachable)
		} else {
			r.out, r.err = 0, err
		}
	}
}

// changes applies the batches of a group in memory, so that each batch sees the batches before it.
type changes struct {
	tx     *transaction
	values map[string]kv.Value // the rows that were read or written, and that exist
	stored map[string]kv.Value // the rows that were read, and that the table still has
	dirty  map[string]bool     // keys that flush must write or delete
	logged bool
}

// check returns the error with which b is refused, or nil.
func (c *changes) check(b *kv.Batch) error {
	for i, cond := range b.Conds {
		holds, err := c.holds(b, cond)
		if err != nil {
			return err
		}
		if !holds {
			return &kv.ConditionError{Cond: i, Kind: cond.Kind, Key: cond.Key}
		}
	}
	for _, o := range b.Ops {
		if o.Kind != kv.OpAdd {
			continue
		}
		if _, fits, err := c.sum(o.Key, o.Delta); err != nil {
			return err
		} else if !fits {
			return fmt.Errorf("%w: counter %q overflows", kv.ErrInvalid, o.Key)
		}
	}
	return nil
}

func (c *changes) holds(b *kv.Batch, cond kv.Cond) (bool, error) {
	v, exists := c.values[dataKey(cond.Key)]
	switch cond.Kind {
	case kv.CondAbsent:
		return !exists, nil
	case kv.CondExists:
		return exists, nil
	case kv.CondRevision:
		return exists && v.Revision == cond.Revision, nil
	case kv.CondValue:
		return exists && bytes.Equal(v.Data, cond.Value), nil
	}
	// The remaining kind is kv.CondAtMost.
	var delta int64
	for _, o := range b.Ops {
		if o.Kind == kv.OpAdd && bytes.Equal(o.Key, cond.Key) {
			delta = o.Delta
		}
	}
	sum, fits, err := c.sum(cond.Key, delta)
	return fits && sum <= cond.Limit, err
}

// sum returns the counter of key plus delta. fits is false after an overflow.
func (c *changes) sum(key []byte, delta int64) (sum int64, fits bool, err error) {
	var old int64
	if v, exists := c.values[dataKey(key)]; exists {
		old, err = kv.DecodeCounter(v.Data)
	}
	sum = old + delta
	return sum, (sum > old) == (delta > 0), err
}

// apply assigns the next index to a batch that has passed check.
func (c *changes) apply(ctx context.Context, b batch) error {
	c.tx.head = max(c.tx.head+1, b.floor)
	c.tx.changed = true
	if c.logged {
		if err := c.logEvent(ctx, b.Batch); err != nil {
			return err
		}
	}
	for i, o := range b.Ops {
		revision := c.tx.head
		if b.revisions != nil && b.revisions[i] != 0 {
			revision = b.revisions[i]
		}
		key := dataKey(o.Key)
		switch o.Kind {
		case kv.OpPut:
			c.put(key, o.Value, revision)
		case kv.OpAdd:
			sum, _, _ := c.sum(o.Key, o.Delta)
			c.put(key, kv.EncodeCounter(sum), revision)
		case kv.OpDelete:
			delete(c.values, key)
			c.dirty[key] = true
		case kv.OpDeleteRange:
			if err := c.deleteRange(ctx, key, dataKey(o.Value)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *changes) put(key string, data []byte, revision kv.Index) {
	c.values[key], c.dirty[key] = kv.Value{Data: data, Revision: revision}, true
}

func (c *changes) deleteRange(ctx context.Context, lower, upper string) error {
	within := func(key string, _ kv.Value) bool { return lower <= key && key < upper }
	maps.DeleteFunc(c.values, within)
	maps.DeleteFunc(c.stored, within)
	for {
		if more, err := c.tx.deleteSome(ctx, lower, upper); err != nil || !more {
			return err
		}
	}
}

// flush sends the changes to the database.
func (c *changes) flush(ctx context.Context) error {
	if !c.tx.changed {
		return nil
	}
	rows := make([]row, 0, len(c.dirty))
	for _, key := range slices.Sorted(maps.Keys(c.dirty)) {
		// A deleted key yields revision 0, which makes tx.write delete its row.
		rows = append(rows, row{key: key, Value: c.values[key]})
		// Count new user keys. Event rows sort below dataClass.
		if key >= dataClass && c.values[key].Revision != 0 && c.stored[key].Revision == 0 {
			c.tx.keys++
		}
	}
	return c.tx.write(ctx, rows)
}
