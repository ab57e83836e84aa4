package replicated

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"time"

	"github.com/hashicorp/raft"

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
		g.failDiverged(c.index)
	}
	return g.st.Err()
}

func (g *group) failDiverged(index uint64) {
	g.st.fail(damageError{fmt.Errorf("%w (shard %d, up to entry %d)", ErrDiverged, g.shard, index)})
}

// checksum returns the checksum of a committed entry, or nothing if the log no longer has it.
func (g *group) checksum(ctx context.Context, index uint64) ([]byte, error) {
	if index > g.lastCommitted().index {
		return nil, errors.New("this node has not applied the entry")
	}
	e, err := g.log.read(ctx, index)
	if err != nil || e.Type != raft.LogCommand { // it may be the placeholder of a snapshot
		return nil, ctx.Err()
	}
	return peer.Message{}.Uint(e.Term, uint64(crc32.ChecksumIEEE(e.Data))), nil
}

// verifyHistory compares the last entry from before this node's start with those of the voters. A rolled-back node also
// forgets its votes, so the two histories may have the same terms, which checkHistory cannot tell apart.
func (g *group) verifyHistory() {
	ctx, cancel := context.WithTimeout(g.st.lifetime, 2*g.st.cfg.Election)
	defer cancel()
	own, err := g.checksum(ctx, g.unverified)
	voters, differing, unknown := g.voters(), 0, 0
	for _, id := range voters {
		if id == g.st.id || len(own) == 0 {
			continue
		}
		if d := g.call(ctx, id, g.request(opChecksum).Uint(g.unverified)); d.Err != nil {
			unknown++
		} else if len(d.Rest) > 0 && !bytes.Equal(d.Rest, own) {
			differing++
		}
	}
	if differing > len(voters)/2 {
		g.failDiverged(g.unverified)
	} else if err == nil && differing+unknown <= len(voters)/2 {
		g.unverified = 0
	}
}

func (g *group) loadCommitted() error {
	value, err := g.log.Get([]byte(keyCommitted))
	d := peer.Decoder{Rest: value}
	g.lastApplied = entryID{d.Uint(), d.Uint()}
	g.savedCommitted, g.unverified = g.lastApplied, g.lastApplied.index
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
