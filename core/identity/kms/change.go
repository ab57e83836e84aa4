package kms

import (
	"context"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// change applies fn to a key and stores the result.
func (s *Service) change(ctx context.Context, account, name string, fn func(*key) error) (Key, error) {
	var changed *key
	var shared bool // a property that the related key shares has changed
	err := s.commit(ctx, func(b *kv.Batch) error {
		k, err := s.resolve(ctx, account, name)
		if err != nil {
			return err
		}
		changed = k.clone()
		if err := fn(changed); err != nil {
			return err
		}
		changed.put(b)
		shared = k.Link != "" && changed.sharedVersion() != k.sharedVersion()
		return nil
	})
	if err != nil {
		return Key{}, err
	}
	if shared {
		s.syncNow(ctx, changed)
	}
	return s.describe(changed), nil
}

// update is like change, for a key that the caller has already looked up.
func (s *Service) update(ctx context.Context, of Key, fn func(*key) error) error {
	_, err := s.change(ctx, of.Account, of.ID, fn)
	return err
}

// commit commits the batch that plan fills. It retries if a row that plan read has changed meanwhile.
func (s *Service) commit(ctx context.Context, plan func(*kv.Batch) error) error {
	defer s.clearCache()
	return controlstore.Update(ctx, s.store, "kms.commit", func(b *kv.Batch) error {
		// Each attempt must read current rows, not cached ones.
		s.clearCache()
		return plan(b)
	})
}

// clone returns a copy of k that may be changed.
func (k *key) clone() *key {
	c := *k
	c.Aliases, c.Materials, c.Grants = slices.Clone(k.Aliases), slices.Clone(k.Materials), slices.Clone(k.Grants)
	c.Tags, c.AliasTimes = maps.Collect(maps.All(k.Tags)), maps.Collect(maps.All(k.AliasTimes)) // never nil
	return &c
}

// put adds the row of a changed key to b.
func (k *key) put(b *kv.Batch) {
	b.IfRevision(keyRow(k.id), k.revision)
	b.Put(keyRow(k.id), k.encode())
}
