package local

import (
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
)

// lostCommits is more than the commits that a copy may lack.
const lostCommits = 1 << 30

// Load creates a store from the rows that fill writes, which come from snapshots of another store. The directory must
// be empty. Later commits skip many indexes, so that they reuse no revision of the other store.
func Load(ctx context.Context, cfg Config, fill func(RowWriter) error) (err error) {
	store, err := Open(cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	st := store.methods.(*pebbleStore)
	l := &loader{ctx: ctx, st: st, batch: st.db.NewBatch()}
	defer l.batch.Close()
	if err := fill(l); err != nil {
		return err
	}
	if err := l.flushAbove(0); err != nil {
		return err
	}
	for s := range kv.Shard(st.Shards()) {
		rec, err := fsm.ReadRecord(st.db, s)
		if err == nil {
			err = fsm.RaiseIndex(st.db, s, rec.Index+lostCommits)
		}
		if err != nil {
			return err
		}
	}
	return st.Sync()
}

const loadBatchLen = 1 << 20

type loader struct {
	ctx   context.Context
	st    *pebbleStore
	batch *pebble.Batch
}

func (l *loader) Put(key, value []byte) error {
	return errors.Join(l.batch.Set(key, value, nil), l.flushAbove(loadBatchLen))
}

func (l *loader) Delete(key, end []byte) error {
	if len(end) == 0 {
		return errors.Join(l.batch.Delete(key, nil), l.flushAbove(loadBatchLen))
	}
	return errors.Join(l.batch.DeleteRange(key, end, nil), l.flushAbove(loadBatchLen))
}

func (l *loader) flushAbove(size int) error {
	if l.batch.Len() <= size {
		return nil
	}
	if l.st.space.low.Load() {
		return kv.ErrNoSpace
	}
	if err := errors.Join(l.st.Err(), l.st.throttle(l.ctx)); err != nil {
		return err
	}
	defer l.batch.Reset()
	return l.st.db.Apply(l.batch, pebble.NoSync)
}
