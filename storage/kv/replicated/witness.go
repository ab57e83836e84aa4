package replicated

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// A node that is started from an older copy of its disk has forgotten entries that it acknowledged. Together with a
// node that never received those entries, it could elect a leader that lacks them. So each node records how far the
// others have applied their logs, and reminds them regularly and before each election. A node whose log is shorter than
// that record is outdated, and so is a node that knows its disk to be a copy. Until an outdated node has caught up with
// a leader, it takes part only in elections to which all voters of the shard agree.

var errOutdated = errors.New("an outdated node votes only in unanimous elections")

// Keys in the control shard of Config.Log.
const (
	keyWitness  = "Witness " // followed by the id of a node; the value is that node's positions
	keyOutdated = "Outdated" // exists while this node is outdated in any shard
)

// positions holds a Raft log index for each shard.
type positions []uint64

func (p positions) append(m peer.Message) peer.Message { return m.Uint(uint64(len(p))).Uint(p...) }

func decodePositions(d *peer.Decoder) positions {
	p := make(positions, d.Len())
	for i := range p {
		p[i] = d.Uint()
	}
	return p
}

// witnessed returns the positions that a node is known to have applied; none if the node has never reported any.
func (st *Store) witnessed(id string) positions {
	v, err := st.cfg.Log.Get(st.lifetime, kv.Control, []byte(keyWitness+id))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		st.fail(err)
	}
	return decodePositions(&peer.Decoder{Rest: v.Data})
}

// detectOutdated compares this node's logs with the positions that another node has seen it apply. Applied entries are
// never truncated, so a shorter log means that this node is outdated.
func (st *Store) detectOutdated(witness string, seen positions) {
	for s, g := range st.groups[:min(len(seen), len(st.groups))] {
		have := max(g.raft.LastIndex(), g.applied.Load())
		if have >= seen[s] {
			continue
		}
		st.recalling.Lock()
		g.requiredPosition.Store(max(g.requiredPosition.Load(), seen[s]))
		if !st.marked {
			st.cfg.Logger.Error("this node was started from an older copy of its data directory; "+
				"it does not vote until it has caught up",
				"shard", s, "entries", have, "before", seen[s], "witness", witness)
			st.markOutdated() // it may also have lost entries of other shards that no node witnessed
		}
		g.outdated.Store(true)
		st.recalling.Unlock()
	}
}

// loadOutdated finds out whether this node is outdated when it starts.
func (st *Store) loadOutdated() error {
	mark, err := st.groups[kv.Control].log.Get([]byte(keyOutdated))
	if mark != nil || st.cfg.Copied {
		st.cfg.Logger.Warn("the data directory of this node is a copy; the node does not vote until it has caught " +
			"up, unless all nodes agree")
		st.markOutdated()
	}
	return errors.Join(err, st.Err())
}

// markOutdated makes this node outdated in all shards, even after a restart.
func (st *Store) markOutdated() {
	for _, g := range st.groups {
		g.outdated.Store(true)
	}
	b := new(kv.Batch)
	b.Put([]byte(keyOutdated), []byte{1})
	st.marked = st.groups[kv.Control].log.commit(b) == nil // otherwise the node has failed
}

// unmarkOutdated removes the mark if this node has caught up in all shards.
func (st *Store) unmarkOutdated() {
	st.recalling.Lock()
	defer st.recalling.Unlock()
	if st.marked && !slices.ContainsFunc(st.groups, func(g *group) bool { return g.outdated.Load() }) {
		b := new(kv.Batch)
		b.Delete([]byte(keyOutdated))
		st.marked = st.groups[kv.Control].log.commit(b) != nil
		st.cfg.Logger.Info("this node has caught up, and votes again")
	}
}

// exchangePositions exchanges with another node the positions that each has seen the other apply. It returns what the
// other node has applied, and whether that node is outdated in this shard. The exchange is piggybacked on opProgress.
func (g *group) exchangePositions(id string) (applied positions, outdated bool, err error) {
	ctx, cancel := context.WithTimeout(g.st.lifetime, 2*g.st.cfg.Election)
	defer cancel()
	d := g.call(ctx, id, g.st.witnessed(id).append(g.request(opProgress)))
	// Skip the ordinary progress fields. Then follow: this node's positions as witnessed, the other's own, its outdated
	// flag, and the entries it needs.
	decodeProgress(d)
	if len(d.Rest) > 0 {
		g.st.detectOutdated(id, decodePositions(d))
		applied, outdated = decodePositions(d), d.Bool()
		g.st.followers.observe(id, decodePositions(d))
	}
	return applied, outdated, errors.Join(d.Err, g.st.Err())
}

func (g *group) serveProgress(caller string, d *peer.Decoder) ([]byte, error) {
	m := peer.Message{}.Uint(g.raft.CurrentTerm(), g.applied.Load()).Bool(g.stalled())
	// The caller wants only the progress, not an exchange of positions.
	if len(d.Rest) == 0 {
		return m, nil
	}
	g.st.detectOutdated(caller, decodePositions(d))
	m = g.st.witnessed(caller).append(m)
	return g.st.needs().append(g.st.applied().append(m).Bool(g.outdated.Load())), errors.Join(d.Err, g.st.Err())
}

func (st *Store) applied() (p positions) {
	for _, g := range st.groups {
		p = append(p, g.applied.Load())
	}
	return p
}

// checkPreVote returns nil if this node may ask another node for its pre-vote. Pre-votes are skipped only in a
// leadership transfer, in which the leader first gives the candidate its log. If there are only two voters, each has
// all commits, so the vote of an outdated voter does no harm.
func (g *group) checkPreVote(id string) error {
	select {
	case <-g.st.opened:
	default:
		return errNotLeader
	}
	_, outdated, err := g.exchangePositions(id)
	if g.outdated.Load() || outdated && len(g.voters()) > 2 {
		return errOutdated
	}
	return err
}

// requestAllPreVotes wins a pre-vote only if all voters grant theirs. Then this node has every entry that any voter has
// kept, whatever some voters have forgotten. So a cluster starts after all its data directories were moved, but not if
// entries are known to be lost.
func (t transport) requestAllPreVotes(req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	for _, id := range t.voters() {
		if id == t.st.id {
			continue
		}
		if _, _, err := t.exchangePositions(id); err != nil {
			return err
		}
		seen := t.st.witnessed(id)
		if req.LastLogIndex < t.requiredPosition.Load() || int(t.shard) < len(seen) &&
			req.LastLogIndex < seen[t.shard] {
			return errOutdated
		}
		if err := t.callJSON(raft.ServerID(id), opPreVote, req, resp); err != nil || !resp.Granted {
			return err
		}
	}
	return nil
}

// witness records how far the other nodes have applied their logs, and notices when this node is no longer outdated.
func (st *Store) witness() {
	control := st.groups[kv.Control]
	defer st.saveCommitted()
	for peer.Sleep(st.lifetime, peer.UntilTick(2*st.cfg.Election)) {
		var all sync.WaitGroup
		for _, s := range control.servers() {
			if id := string(s.ID); id != st.id {
				all.Go(func() {
					if applied, _, err := control.exchangePositions(id); err == nil {
						st.record(id, applied)
					}
				})
			}
		}
		for _, g := range st.groups {
			if g.unverified != 0 {
				all.Go(g.verifyHistory)
			}
			if g.outdated.Load() {
				// a vote depends on the log, and the state may be ahead of the log
				all.Go(func() {
					g.outdated.Store(g.catchUp(st.lifetime) != nil || g.applied.Load() > g.raft.LastIndex())
				})
			}
		}
		all.Go(st.saveCommitted)
		all.Wait()
		st.unmarkOutdated()
	}
}

// record persists the positions that another node has applied. Recorded positions never decrease.
func (st *Store) record(id string, applied positions) {
	before := st.witnessed(id)
	for s := range min(len(before), len(applied)) {
		applied[s] = max(applied[s], before[s])
	}
	if len(applied) > 0 && !slices.Equal(applied, before) {
		b := new(kv.Batch)
		b.Put([]byte(keyWitness+id), applied.append(nil))
		_, _ = st.cfg.Log.Commit(st.lifetime, kv.Control, b) // the next round retries
	}
}
