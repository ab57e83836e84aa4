package index

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Retry timeouts for an unavailable database. An export may take hours, so each step waits long enough to survive a
// failover. Cut waits less, because the caller can block blob deletion on other nodes for only a minute.
const exportTimeout, cutTimeout = 2 * time.Minute, 30 * time.Second

// Fold maps an index shard of the external database to a shard of an embedded store with n shards. A shard number that
// exists in both is unchanged.
func Fold(shard kv.Shard, n int) kv.Shard { return 1 + (shard-1)%kv.Shard(n-1) }

// Export copies a point-in-time snapshot of the external index database to an embedded store while the cluster stays
// online. Rows get new revisions. The methods must be called in the order Copy, Cut, Finish; and Close in any case.
type Export struct {
	store     *Store
	to        kv.Store
	db        Database
	followers []*follower
	cut       []kv.Index
}

// Export returns an export to a store whose index shards are empty. The object index must be external.
func (s *Store) Export(to kv.Store) *Export { return &Export{store: s, to: to} }

// Copy copies all rows. It delays no commit.
func (e *Export) Copy(ctx context.Context) (err error) {
	if _, err := e.store.location(ctx); err != nil {
		return err
	} else if !e.store.External() {
		return fmt.Errorf("%w: the index is not external", ErrRefused)
	}
	if failure := e.store.Check(ctx).Failure; failure != "" {
		return unavailableError(failure)
	}
	caughtUp := time.Now()
	for shard := kv.Control + 1; shard < Shards; shard++ {
		e.db, err = retryWhileUnavailable(ctx, exportTimeout, func() (Database, error) {
			return e.store.route(ctx, shard)
		})
		if err != nil {
			return err
		}
		f := &follower{source: e.db, shard: shard, timeout: exportTimeout}
		f.commit = func(ctx context.Context, b *kv.Batch, _ []kv.Index) error {
			_, err := e.to.Commit(ctx, Fold(shard, e.to.Shards()), b)
			return err
		}
		if err := f.start(ctx); err != nil {
			return err
		}
		for e.followers = append(e.followers, f); f.cursor != endKey; {
			p, err := f.nextPage(ctx)
			if err == nil {
				err = f.write(ctx, p.rows)
			}
			if err == nil && time.Since(caughtUp) > 5*time.Second { // the database keeps commits for minutes only
				err, caughtUp = e.catchUp(ctx), time.Now()
			}
			if err != nil {
				return err
			}
		}
	}
	return e.catchUp(ctx)
}

func (e *Export) awaitHeads(ctx context.Context, timeout time.Duration) ([]kv.Index, error) {
	return retryWhileUnavailable(ctx, timeout, func() ([]kv.Index, error) { return e.db.Heads(ctx) })
}

func (e *Export) catchUp(ctx context.Context) error {
	heads, err := e.awaitHeads(ctx, exportTimeout)
	if err != nil {
		return err
	}
	return e.replay(ctx, heads)
}

func (e *Export) replay(ctx context.Context, heads []kv.Index) error {
	for _, f := range e.followers {
		if err := f.replay(ctx, heads[f.shard]); err != nil {
			return fmt.Errorf("shard %d: %w", f.shard, err)
		}
	}
	return nil
}

// Cut chooses the moment of the export, and calls checkpoint at that moment to save the control shard. checkpoint may
// be called several times; only the last call is valid.
//
// Commits of all nodes wait meanwhile. Correctness does not rely on that wait: Cut reads all heads (each shard's last
// commit index) before and after checkpoint, and succeeds only if none has changed.
func (e *Export) Cut(ctx context.Context, checkpoint func() error) error {
	const cutTries = 4
	end := time.Now().Add(cutTimeout)
	for try := 1; try <= cutTries; try++ {
		still, err := e.tryCut(ctx, checkpoint)
		if errors.Is(err, kv.ErrUnavailable) && try < cutTries && time.Now().Before(end) {
			_, err = e.awaitHeads(ctx, time.Until(end))
		}
		if still || err != nil {
			return err
		}
		peer.Sleep(ctx, time.Second) // let the commits that had to wait proceed
	}
	return unavailableError("a node does not pause its commits to the index database")
}

// tryCut pauses commits, waits for the heads to stop changing, and calls checkpoint. It reports whether the heads were
// still unchanged afterwards.
func (e *Export) tryCut(ctx context.Context, checkpoint func() error) (still bool, err error) {
	end := time.Now().Add(maxPause)
	e.store.pauseNodes(ctx, maxPause)
	defer e.store.pauseNodes(context.WithoutCancel(ctx), 0)
	// called means that checkpoint has run since the heads last changed.
	for called := false; ; {
		heads, err := e.db.Heads(ctx)
		if still = slices.Equal(heads, e.cut); err != nil || still && called {
			return err == nil, err
		}
		if time.Now().After(end) {
			return false, nil
		}
		e.cut, called = heads, still
		if !still {
			peer.Sleep(ctx, 20*time.Millisecond) // let commits that had already begun finish
		} else if err := checkpoint(); err != nil {
			return false, err
		}
	}
}

// Finish applies the commits up to the cut. The target must have the saved control shard by now, in which Finish
// records that the object index is embedded. So a server that starts with the target never uses this database.
func (e *Export) Finish(ctx context.Context) error {
	if err := e.replay(ctx, e.cut); err != nil {
		return err
	}
	return Forget(ctx, e.to)
}

// Forget removes the external database settings from a copy of the metadata store. The copy must have all rows of the
// object index.
func Forget(ctx context.Context, store kv.Store) error {
	b := new(kv.Batch)
	b.Delete([]byte(cluster.IndexRow))
	b.Delete([]byte(headsRow))
	_, err := store.Commit(ctx, kv.Control, b)
	return err
}

// Close stops following the database.
func (e *Export) Close() {
	for _, f := range e.followers {
		f.watcher.Close()
	}
}
