package replicated

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Pause calls f while this node's state shows all shards as they were at one moment. Without Pause, each shard lags by
// a different amount, and a copy of the state could have an object without its bucket. f may be called several times;
// only the last call is valid.
//
// Commits of all nodes wait meanwhile, for at most half of Config.Timeout. Correctness does not rely on that wait:
// Pause reads the index of each shard before and after f, and succeeds only if no index has changed.
func (st *Store) Pause(ctx context.Context, f func() error) error {
	for range 4 {
		if still, err := st.tryPause(ctx, f); still || err != nil {
			return err
		}
		peer.Sleep(ctx, 2*st.cfg.Election) // let the commits that had to wait proceed
	}
	return fmt.Errorf("%w: the leaders do not pause their commits", kv.ErrUnavailable)
}

// tryPause pauses the leaders, waits for the commit indexes to stop changing, and calls f. It reports whether they were
// still unchanged afterwards.
func (st *Store) tryPause(ctx context.Context, f func() error) (still bool, err error) {
	if _, err := st.indexes(ctx); err != nil { // catch up first, so that commits do not wait for a lagging node
		return false, err
	}
	most := st.cfg.Timeout / 2
	end := time.Now().Add(most)
	st.pauseLeaders(most)
	defer st.pauseLeaders(0)
	var before []kv.Index
	// called means that f has run since the indexes last changed.
	for called := false; ; {
		now, err := st.indexes(ctx)
		if still = slices.Equal(now, before); err != nil || still && called {
			return still, err
		}
		if time.Now().After(end) {
			return false, nil
		}
		before, called = now, still
		if !still {
			peer.Sleep(ctx, retryPause) // let commits that had already begun finish
		} else if err := f(); err != nil {
			return false, err
		}
	}
}

// indexes returns the last commit of each shard.
func (st *Store) indexes(ctx context.Context) ([]kv.Index, error) {
	indexes, failures := make([]kv.Index, len(st.groups)), make([]error, len(st.groups))
	var all sync.WaitGroup
	for i, g := range st.groups {
		all.Go(func() { failures[i], indexes[i] = st.CatchUp(ctx, g.shard), st.cfg.State.Index(g.shard) })
	}
	all.Wait()
	return indexes, errors.Join(failures...)
}

// pauseLeaders asks the leaders to append nothing for d from now on.
func (st *Store) pauseLeaders(d time.Duration) {
	ctx, cancel := context.WithTimeout(st.lifetime, 2*st.cfg.Election)
	defer cancel()
	var all sync.WaitGroup
	for _, g := range st.groups {
		g.pause(d)
		if leader := g.leader(); leader != st.id {
			all.Go(func() { g.call(ctx, leader, g.request(opPause).Uint(uint64(d))) })
		}
	}
	all.Wait()
}

func (g *group) pause(d time.Duration) {
	g.resumes.Store(new(time.Now().Add(min(d, g.st.cfg.Timeout/2))))
}

func (g *group) paused() bool {
	t := g.resumes.Load()
	return t != nil && time.Until(*t) > 0
}
