package index

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// ownRow is the key of the row that coordinates an index shard's migration to the external database. In an embedded
// shard it holds the marker, which blocks all commits while it exists. In the database it holds the token of the mover
// that may write the shard.
const ownRow = "\x00index"

// The keys of all other rows are in [firstKey, endKey).
const firstKey, endKey = "\x01", "\xff"

// The values of a marker.
const (
	markerFrozen = "frozen" // reads continue and commits wait; any node may remove this marker
	markerMoved  = "moved"  // the shard is in the database; permanent
)

// maxFreeze is how long a commit waits for a cutover before it assumes that the migrating node has died.
const maxFreeze = 3 * time.Second

var errMarked = errors.New("index: the shard is frozen or has moved")

type marker struct {
	revision kv.Index // 0 if the shard has no marker
	moved    bool
}

func markerOf(v kv.Value, err error) (marker, error) {
	if errors.Is(err, kv.ErrNotFound) {
		return marker{}, nil
	}
	return marker{v.Revision, string(v.Data) == markerMoved}, err
}

func (s *Store) readMarker(ctx context.Context, shard kv.Shard) (marker, error) {
	m, err := markerOf(s.Store.Get(ctx, shard, []byte(ownRow)))
	if err == nil && m.moved {
		s.markMoved(shard)
	}
	return m, err
}

// markMoved records that a shard has moved, and triggers compaction of its deleted local rows.
func (s *Store) markMoved(shard kv.Shard) {
	if !s.moved[shard].Swap(true) {
		s.Freed(shard, s.Size(shard, nil, nil))
	}
}

// countMoved returns the number of embedded shards that have moved.
func (s *Store) countMoved(ctx context.Context) (n int, err error) {
	for shard := kv.Control + 1; int(shard) < s.Store.Shards(); shard++ {
		if !s.moved[shard].Load() {
			if _, err := s.readMarker(ctx, shard); err != nil {
				return n, err
			}
		}
		if s.moved[shard].Load() {
			n++
		}
	}
	return n, nil
}

// Embedded reports whether a store has all rows of the object index, and no move has begun.
func Embedded(ctx context.Context, store *cluster.Store) (bool, error) {
	s := &Store{Store: store}
	moved, err := s.countMoved(ctx)
	if err != nil {
		return false, err
	}
	l, err := s.location(ctx)
	return err == nil && moved == 0 && l.State == cluster.IndexEmbedded, err
}

// commitEmbedded commits b to an embedded shard. If the shard has a marker, the error is errMarked.
func (s *Store) commitEmbedded(ctx context.Context, shard kv.Shard, b *kv.Batch) (kv.Result, error) {
	guarded := kv.BatchOf(append([]kv.Cond{{Kind: kv.CondAbsent, Key: []byte(ownRow)}}, b.Conds...), b.Ops)
	res, err := s.Store.Commit(ctx, shard, &guarded)
	if failed, ok := errors.AsType[*kv.ConditionError](err); ok {
		// Condition 0 is the one added above; the caller's are shifted by one.
		if failed.Cond == 0 {
			return res, errMarked
		}
		return res, &kv.ConditionError{Cond: failed.Cond - 1, Kind: failed.Kind, Key: failed.Key}
	}
	return res, err
}

// awaitCutover returns when a commit to a shard with a marker should be retried.
func (s *Store) awaitCutover(ctx context.Context, shard kv.Shard) error {
	for start := time.Now(); ; {
		switch m, err := s.readMarker(ctx, shard); {
		case err != nil || m.moved || m.revision == 0:
			return err
		case time.Since(start) > maxFreeze:
			if err := s.thaw(ctx, shard, m); !errors.Is(err, kv.ErrConditionFailed) {
				return err
			}
		case !peer.Sleep(ctx, 5*time.Millisecond):
			return ctx.Err()
		}
	}
}

// thaw removes the marker of a frozen shard, so that the cutover which has set the marker fails.
func (s *Store) thaw(ctx context.Context, shard kv.Shard, m marker) error {
	b := new(kv.Batch)
	b.IfRevision([]byte(ownRow), m.revision)
	b.Delete([]byte(ownRow))
	_, err := s.Store.Commit(ctx, shard, b)
	return err
}
