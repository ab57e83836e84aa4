package iam

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/errs"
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
	for _, p := range ev.Puts {
		if !isOwnRow(p.Key) {
			continue
		}
		// A malformed row affects only its own account, user or key.
		if err := s.mu.dir.put(p.Key, p.Value, ev.Index); err != nil {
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

// commit commits b and returns once the directory includes it. If a condition failed, it returns kv.ErrConditionFailed
// once the directory is up to date, so that the caller can decide again.
func (s *Service) commit(ctx context.Context, op string, b *kv.Batch) error {
	res, err := s.store.Commit(ctx, kv.Control, b)
	if errors.Is(err, kv.ErrConditionFailed) {
		if cerr := s.rows.CatchUp(ctx); cerr != nil {
			return controlstore.Failed(op, cerr)
		}
		return err
	}
	if err == nil {
		err = s.rows.Await(ctx, res.Index)
	}
	return controlstore.Failed(op, err)
}

// attempts is how often a change is tried if commits of other nodes conflict with it.
const attempts = 64

// retry calls plan with s.mu held and commits the batch, unless it is empty. All changes conflict with each other, so plan may
// rely on everything in the directory. Those of this node take turns; after one of another node, plan is called again.
func (s *Service) retry(ctx context.Context, op, name string, plan func(*kv.Batch) error) error {
	select {
	case s.writer <- struct{}{}:
		defer func() { <-s.writer }()
	case <-ctx.Done():
		return controlstore.Failed(op, ctx.Err())
	}
	for range attempts {
		b, err := s.plan(plan)
		if b == nil {
			return err
		}
		if err = s.commit(ctx, op, b); !errors.Is(err, kv.ErrConditionFailed) {
			return err
		}
	}
	return errs.New(errs.Conflict, "", "Too many concurrent changes; try again.").On(name)
}

// plan returns the batch that f makes, on the condition that the directory is up to date, or nil.
func (s *Service) plan(f func(*kv.Batch) error) (*kv.Batch, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	b := &kv.Batch{}
	if err := f(b); err != nil || len(b.Ops) == 0 {
		return nil, err
	}
	if v := s.mu.dir.version; v == 0 {
		b.IfAbsent([]byte(rowVersion))
	} else {
		b.IfRevision([]byte(rowVersion), v)
	}
	b.Put([]byte(rowVersion), nil)
	return b, nil
}
