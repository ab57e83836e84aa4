package network

import (
	"context"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// load replaces the state with the rows of a snapshot.
func (s *Service) load(it kv.Iterator, index kv.Index) error {
	// A tag is the key byte that gives a row's type. Private addresses are derived from interfaces, and counters are
	// not cached.
	st, skipped := newState(), func(tag byte) bool { return tag == tagPrivate || tag == tagCounter }
	if s.conf.CachedRecords > 0 {
		st.cache = newAccountCache(s, st)
		// The pool sizes bound the number of these rows.
		skipped = func(tag byte) bool { return tag != tagPublic && tag != tagIPv6Block }
	}
	for ok := it.First(); ok; {
		if key := it.Key(); len(key) > len(RowPrefix) && skipped(key[len(RowPrefix)]) {
			// Skip all rows with this tag.
			ok = it.SeekGE(rowKey(key[len(RowPrefix)]+1, ""))
			continue
		}
		if _, err := st.put(it.Key(), it.Value(), it.Revision()); err != nil {
			return err
		}
		ok = it.Next()
	}
	if err := it.Close(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.state = st
	s.applied(index, true)
	s.mu.journal, st.allChanged = journal{base: s.mu.version}, s.mu.version
	return nil
}

// apply applies one commit to the state.
func (s *Service) apply(ev kv.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Hosts can apply replaced groups, ACLs and route tables incrementally. further means that something else changed
	// too.
	replaced, further := s.mu.state.classify(ev)
	st, next, changed := s.mu.state, s.mu.version+1, false
	// Apply deletions first: one commit may move an address from a deleted row to another row, but never the reverse.
	for _, row := range ev.Deletes {
		// Mark before and after each change, to cover the VPCs of both the old and the new record.
		st.markChanged(row, next)
		changed = st.remove(row) || changed
		st.markChanged(row, next)
	}
	for n, p := range ev.Puts {
		st.markChanged(p.Key, next)
		ours, err := st.put(p.Key, p.Value, ev.Revision(n))
		st.markChanged(p.Key, next)
		if err != nil { // a malformed row affects only its own resource
			s.log.Error("network row is unreadable", "err", err)
		}
		changed = ours || changed
	}
	if st.cache != nil {
		st.cache.Applied(ev)
	}
	s.applied(ev.Index, changed)
	if changed {
		s.mu.journal.record(s.mu.version, replaced, further)
	}
}

// applied records that the state includes the commit index, and announces a change of the network if there was one. The
// caller holds s.mu.
func (s *Service) applied(index kv.Index, changed bool) {
	s.mu.applied = max(s.mu.applied, index)
	if changed {
		s.mu.version++
		close(s.mu.changed)
		s.mu.changed = make(chan struct{})
	}
}

// Await returns once reads include the commit index.
func (s *Service) Await(ctx context.Context, index kv.Index) error { return s.rows.Await(ctx, index) }

// CatchUp returns once reads include every commit that is durable at the time of the call.
func (s *Service) CatchUp(ctx context.Context) error { return s.rows.CatchUp(ctx) }

// change calls decide and commits what it adds to the Tx. If another commit conflicts with it, it calls decide again.
// decide runs with s.mu locked for reading, so it must not block and must not lock s.mu. When change returns, reads
// include the change.
func (s *Service) change(ctx context.Context, op, account string, decide func(*Tx) error) error {
	if err := s.Ensure(ctx, account); err != nil {
		return err
	}
	return s.commit(ctx, op, account, nil, decide)
}

// commit is like change, but does not create the default VPC. It calls prepare, unless that is nil, before each
// attempt, without the lock.
func (s *Service) commit(ctx context.Context, op, account string, prepare func() error, decide func(*Tx) error) error {
	return commitWith(ctx, s, op, account, only(account), prepare, decide)
}

// changeWithPeers is like change, for a decide function that also reads the rows of the accounts that peers returns.
func changeWithPeers(ctx context.Context, s *Service, op, account string, peers owners, decide func(*Tx) error) error {
	if err := s.Ensure(ctx, account); err != nil {
		return err
	}
	needed := func(st *state) []string { return append([]string{account}, peers(st)...) }
	return commitWith(ctx, s, op, account, needed, nil, decide)
}

func commitWith(
	ctx context.Context, s *Service, op, account string, needed owners, prepare func() error, decide func(*Tx) error,
) error {
	return controlstore.Update(ctx, s.store, op, func(b *kv.Batch) error {
		if prepare != nil {
			if err := prepare(); err != nil {
				return err
			}
		}
		tx := s.Begin(b, account)
		if err := tx.lockedWith(needed, func() error { return decide(tx) }); err != nil {
			return err
		}
		tx.Flush()
		return nil
	}, s)
}
