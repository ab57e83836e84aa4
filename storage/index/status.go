package index

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// headsRow is the control shard row that records a recent head (last commit index) for each shard of the external
// database. It is used to detect an older copy of the database. With such a copy, newer objects would not be found, and
// their blobs would be collected as orphans.
const headsRow = cluster.IndexRow + ".heads"

const (
	checkInterval  = 2 * time.Second
	checkTimeout   = 5 * time.Second
	recordInterval = 30 * time.Second
)

// Status is a node's view of the object index. The JSON names are part of the wire format between nodes.
type Status struct {
	State cluster.IndexState `json:"state"`
	// Once a move has begun, Moved of the Total embedded index shards are in the database.
	Moved int `json:"moved,omitempty"`
	Total int `json:"total,omitempty"`

	Configured bool   `json:"configured,omitempty"` // the node was given a database
	Failure    string `json:"failure,omitempty"`    // why the node cannot use all of the database
	// Failure is due to a missing, empty or foreign database, or a rejected login.
	Wrong   bool `json:"wrong,omitempty"`
	Older   bool `json:"older,omitempty"`   // the Failure is ErrOlder
	Partial bool `json:"partial,omitempty"` // the Failure is Config.Partial
}

// Status returns the result of the last Check.
func (s *Store) Status() Status { return *s.status.Load() }

// Run checks the database periodically until ctx is done. On the coordinator it also records the heads.
func (s *Store) Run(ctx context.Context) {
	for recorded := time.Now(); s.movable && peer.Sleep(ctx, s.untilCheck()); {
		st := s.Check(ctx)
		if st.State == cluster.IndexEmbedded || st.Failure != "" || time.Since(recorded) < recordInterval {
			continue
		}
		recorded = time.Now()
		if db := s.db.Load(); db != nil && s.Coordinates(ctx) {
			if err := s.recordHeads(ctx, *db); err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("cannot record the latest commit numbers of the index database", "err", err)
			}
		}
	}
}

// untilCheck returns the delay before the next check. It limits the checks of a working database to four a second for
// the whole cluster.
func (s *Store) untilCheck() time.Duration {
	if n := s.node.Load(); n != nil && s.External() && s.Status().Failure == "" {
		return max(checkInterval, time.Duration(len(n.Roster().StorageNodes()))*time.Second/4)
	}
	return checkInterval
}

// Check examines the object index now. Without a majority of the nodes, it returns the last status.
func (s *Store) Check(ctx context.Context) Status {
	limited, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	l, err := s.location(limited)
	st := Status{State: l.State, Configured: s.cfg.Connect != nil}
	if err == nil && l.State != cluster.IndexEmbedded {
		st.Total = s.Store.Shards() - 1
		st.Moved, err = s.countMoved(limited)
	}
	if err == nil && (l.State != cluster.IndexEmbedded || s.locationLost) {
		if err := s.checkDatabase(limited); err != nil {
			is := func(target error) bool { return errors.Is(err, target) }
			st.Failure, st.Older = err.Error(), is(ErrOlder) || is(s.cfg.Older)
			st.Partial = is(s.cfg.Partial)
			st.Wrong = is(ErrNoDatabase) || is(ErrLocationLost) || slices.ContainsFunc(s.cfg.Wrong, is)
		}
	}
	if err != nil || ctx.Err() != nil {
		return s.Status()
	}
	if last := s.status.Swap(&st); st.Failure != "" && last.Failure == "" {
		s.cfg.Logger.Error("the index database cannot be used", "err", st.Failure)
	} else if st.Failure == "" && last.Failure != "" {
		s.cfg.Logger.Info("the index database can be used again")
	}
	return st
}

func (s *Store) checkDatabase(ctx context.Context) error {
	db, err := s.database(ctx)
	if err != nil {
		return err
	}
	recorded, _, err := s.recordedHeads(ctx) // read these first, since the actual heads only grow
	if err != nil {
		return err
	}
	var heads []kv.Index
	if err = db.Health(ctx); err == nil {
		heads, err = db.Heads(ctx)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = unavailableError("the index database is unreachable: no response in time")
	}
	for shard := 1; shard < Shards; shard++ { // after an outage, the database may come back as an older copy
		// If the check failed, heads is nil and every shard must be verified again before use.
		current := heads != nil && heads[shard] >= recorded[shard]
		s.verified[shard].Store(current)
		if !current && err == nil {
			err = ErrOlder
		}
	}
	return err
}

// verify returns ErrOlder unless a shard has reached its recorded head. The other shards may be unreachable.
func (s *Store) verify(ctx context.Context, db Database, shard kv.Shard) error {
	recorded, _, err := s.recordedHeads(ctx)
	if err != nil {
		return err
	}
	head, err := db.Head(ctx, shard)
	if err == nil && head < recorded[shard] {
		err = ErrOlder
	}
	s.verified[shard].Store(err == nil)
	return err
}

func (s *Store) recordedHeads(ctx context.Context) (_ []kv.Index, revision kv.Index, err error) {
	var heads [Shards]kv.Index
	v, err := s.Store.Get(ctx, kv.Control, []byte(headsRow))
	if err == nil {
		err = json.Unmarshal(v.Data, &heads)
	} else if errors.Is(err, kv.ErrNotFound) {
		err = nil
	}
	return heads[:], v.Revision, err
}

// recordHeads raises the recorded heads to those of db.
func (s *Store) recordHeads(ctx context.Context, db Database) error {
	for {
		recorded, revision, err := s.recordedHeads(ctx)
		if err != nil {
			return err
		}
		heads, err := db.Heads(ctx)
		if err != nil {
			return err
		}
		for shard := range heads {
			// The head of a deposed primary may be too high, and the shard would then be refused forever.
			if heads[shard] > recorded[shard] {
				if heads[shard], err = db.Head(ctx, kv.Shard(shard)); err != nil {
					return err
				}
			}
			heads[shard] = max(recorded[shard], heads[shard])
		}
		if slices.Equal(heads, recorded) {
			return nil
		}
		data, _ := json.Marshal(heads) // cannot fail
		b := new(kv.Batch)
		b.IfRevision([]byte(headsRow), revision)
		b.Put([]byte(headsRow), data)
		if _, err := s.Store.Commit(ctx, kv.Control, b); !errors.Is(err, kv.ErrConditionFailed) {
			return err
		}
	}
}

// AcceptLoss makes the cluster use a database that is an older or a partial copy. The blobs of the objects that the
// copy lacks become orphans. The error is ErrRefused unless the database is such a copy.
func (s *Store) AcceptLoss(ctx context.Context) error {
	st := s.Check(ctx)
	if !st.Older && !st.Partial {
		return fmt.Errorf("%w: the index is not known to have lost commits", ErrRefused)
	}
	recorded, _, err := s.recordedHeads(ctx)
	if err != nil {
		return err
	}
	l, err := s.location(ctx)
	if err != nil {
		return err
	}
	db, err := s.cfg.Connect(l.ID) // the usual client refuses heads below those that it has seen
	if err != nil {
		return err
	}
	defer db.Close()
	if st.Partial {
		if err := db.Recount(ctx); err != nil {
			return err
		}
	}
	// Caches identify rows and listings by commit index, so the index of a lost commit must never be reused.
	const unrecorded = 1 << 32
	if err := raise(ctx, db, Shards, slices.Max(recorded)+unrecorded); err != nil {
		return err
	}
	s.cfg.Logger.Warn("an older copy of the index database was accepted")
	return s.recordHeads(ctx, db)
}

// raise raises the head of each index shard before end to at least floor, and changes no row.
func raise(ctx context.Context, db Database, end kv.Shard, floor kv.Index) (err error) {
	for shard := kv.Control + 1; shard < end && err == nil; shard++ {
		b := new(kv.Batch)
		b.Delete([]byte(endKey)) // no such row exists
		err = db.Load(ctx, shard, b, []kv.Index{0}, floor)
	}
	return err
}
