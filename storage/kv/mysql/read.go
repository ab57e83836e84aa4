package mysql

import (
	"bytes"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

type readResult struct {
	kv.Value // zero if the key does not exist
	head     kv.Index
}

// Get implements kv.Store. The reads that wait for a shard share a transaction.
func (s *Store) Get(ctx context.Context, n kv.Shard, key []byte) (kv.Value, error) {
	r, err := s.read(ctx, n, dataKey(key))
	if err == nil && r.Revision == 0 {
		err = kv.ErrNotFound
	}
	return r.Value, err
}

// Head returns the index of the last commit of a shard. Head is linearizable, and costs as much as Get.
func (s *Store) Head(ctx context.Context, n kv.Shard) (kv.Index, error) {
	r, err := s.read(ctx, n, headKey)
	return r.head, err
}

func (s *Store) read(ctx context.Context, n kv.Shard, key string) (readResult, error) {
	sh, err := s.shard(ctx, n)
	if err != nil {
		return readResult{}, err
	}
	r, _, err := sh.reads.do(ctx, key, len(key))
	return r, err
}

// readGroup serves a group of queued reads in one transaction.
func (sh *shard) readGroup(group []*request[string, readResult]) {
	keys := make([]string, len(group))
	for i, r := range group {
		keys[i] = r.in
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	var values map[string]kv.Value
	var head kv.Index
	err := sh.transact(sh.store.ctx, reading, func(ctx context.Context, tx *transaction) (err error) {
		values, err = tx.read(ctx, keys...)
		head = tx.head
		return err
	})
	for _, r := range group {
		r.err = err
		if err != nil {
			continue
		}
		r.out = (readResult{values[r.in], head})
		// Some requests asked for the same key.
		if len(keys) < len(group) {
			r.out.Data = bytes.Clone(r.out.Data) // each caller owns its data
		}
	}
}
