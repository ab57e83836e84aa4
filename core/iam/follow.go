package iam

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// load replaces the directory with the rows of a snapshot.
func (s *Service) load(it kv.Iterator, _ kv.Index) error {
	dir := newDirectory(s.sealer)
	for ok := it.First(); ok; ok = it.Next() {
		if err := dir.put(it.Key(), it.Value(), it.Revision()); err != nil {
			return err
		}
	}
	if err := it.Close(); err != nil {
		return err
	}
	dir.compile()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.generation.Add(1)
	s.mu.dir = dir
	return nil
}

// apply applies one commit to the directory.
func (s *Service) apply(ev kv.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.generation.Add(1)
	for n, p := range ev.Puts {
		if !isOwnRow(p.Key) {
			continue
		}
		// A malformed row affects only its own account, user or key.
		if err := s.mu.dir.put(p.Key, p.Value, ev.Revision(n)); err != nil {
			s.log.Error("account row is unreadable", "err", err)
		}
	}
	for _, row := range ev.Deletes {
		if isOwnRow(row) {
			s.mu.dir.remove(row)
		}
	}
	s.mu.dir.compile()
}

// update calls plan with s.mu held and commits the batch, unless the batch is empty. All changes conflict with each
// other, so plan may rely on everything in the directory. Changes on this node are serialized; after a change by
// another node, plan is called again. When update returns, the directory includes the change.
func (s *Service) update(ctx context.Context, op string, plan func(*kv.Batch) error) error {
	select {
	case s.writer <- struct{}{}:
		defer func() { <-s.writer }()
	case <-ctx.Done():
		return controlstore.Failed(op, ctx.Err())
	}
	return controlstore.Update(ctx, s.store, op, func(b *kv.Batch) error {
		s.mu.RLock()
		defer s.mu.RUnlock()
		if err := plan(b); err != nil || len(b.Ops) == 0 {
			return err
		}
		b.IfRevision([]byte(rowVersion), s.mu.dir.version)
		b.Put([]byte(rowVersion), nil)
		return nil
	}, s.rows)
}

// updateFor is like update, for a change that an account has asked for. Only one change of each account waits for the
// writer at a time, so the accounts take turns however many changes they ask for.
func (s *Service) updateFor(ctx context.Context, account, op string, plan func(*kv.Batch) error) error {
	entry, _ := s.writers.LoadOrStore(strings.Clone(account), make(chan struct{}, 1))
	turn := entry.(chan struct{})
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return controlstore.Failed(op, ctx.Err())
	}
	return s.update(ctx, op, plan)
}
