package replicated

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// If a voter's disk is rolled back while all witnesses of its last writes are down, a majority can go on without some
// committed entries. A node that has them must then neither drop them silently nor keep a state that differs from the
// others. So each replica remembers the last entry that it knows to be committed, and compares leaders' logs with it.

// ErrDiverged means that the cluster lacks commits that this node has applied. Both of the node's stores must be
// replaced; see Refill.
var ErrDiverged = errors.New("the other nodes have continued without commits that this node has")

const keyCommitted = "Committed"

type entryID struct{ index, term uint64 }

// contradicts reports whether no log can have both entries. The terms in a log never decrease.
func (a entryID) contradicts(b entryID) bool {
	return a.index <= b.index && a.term > b.term || a.index >= b.index && a.term < b.term
}

func (g *group) lastCommitted() entryID {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lastApplied
}

// checkHistory stops the node if an entry in the log of the leader of a term contradicts a committed entry.
func (g *group) checkHistory(leaderTerm uint64, e entryID) error {
	// A deposed leader may well lack committed entries. So read the entry before the term.
	if c := g.lastCommitted(); e.index > 0 && c.index > 0 && e.contradicts(c) && leaderTerm >= g.raft.CurrentTerm() {
		g.st.fail(damageError{fmt.Errorf("%w (shard %d, up to entry %d)", ErrDiverged, g.shard, c.index)})
	}
	return g.st.Err()
}

func (g *group) loadCommitted() error {
	value, err := g.log.Get([]byte(keyCommitted))
	d := peer.Decoder{Rest: value}
	g.lastApplied = entryID{d.Uint(), d.Uint()}
	g.savedCommitted = g.lastApplied
	return err
}

// saveCommitted must not be called concurrently. It is best effort: an older record is true as well.
func (st *Store) saveCommitted() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var all sync.WaitGroup // so that the shards share a sync
	for _, g := range st.groups {
		if c := g.lastCommitted(); c != g.savedCommitted {
			all.Go(func() {
				b := new(kv.Batch)
				b.Put([]byte(keyCommitted), peer.Message{}.Uint(c.index, c.term))
				if _, err := st.cfg.Log.Commit(ctx, g.shard, b); err == nil {
					g.savedCommitted = c
				}
			})
		}
	}
	all.Wait()
}
