package replicated

import (
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// Log retention limits.
//
// A node that lacks an entry which the leader has removed must get the whole shard. If the log is trimmed again while
// that shard is on its way, the node needs the shard once more, and under steady writes it never catches up. So the
// nodes tell each other which entries they need, and every node keeps those entries, because any node may become the
// leader:
//
//   - While all nodes keep up, a log has little more than the last Config.Kept entries.
//   - For a node that responds, a log keeps all that the node needs, also during a snapshot.
//   - For a node that is unreachable or whose disk hangs, a log keeps what the node needs for Config.KeptTime, until
//     the entries take more space than both Config.KeptBytes and the shard itself. From then on a snapshot is cheaper.
//   - The entries that are kept for other nodes never take more of the disk than is still free.

// followers records which entries the other nodes need.
type followers struct {
	mu   sync.Mutex
	byID map[string]follower
}

type follower struct {
	needs positions // the first entry that the node needs of each shard; empty if that is not known
	seen  time.Time // when the node last said so
}

func (f *followers) update(id string, change func(*follower)) follower {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byID == nil {
		f.byID = make(map[string]follower)
	}
	m := f.byID[id]
	change(&m)
	f.byID[id] = m
	return m
}

// observe records what a node has reported. A node whose disk hangs reports nothing.
func (f *followers) observe(id string, needs positions) {
	if len(needs) > 0 {
		f.update(id, func(m *follower) { *m = follower{needs, time.Now()} })
	}
}

// await keeps the entries for a node that has just returned, and may not have reported yet.
func (f *followers) await(id string) { f.update(id, func(m *follower) { m.seen = time.Now() }) }

// follower returns the log entries that a node still needs. Until the node has reported, it uses the positions that
// this node persisted earlier (see witnessed).
func (st *Store) follower(id string) follower {
	return st.followers.update(id, func(m *follower) {
		if m.seen.IsZero() {
			*m = follower{st.witnessed(id), time.Now()}
		}
	})
}

// needs returns the first entry that this node needs of each shard; nothing if its disk hangs. After a snapshot the
// state is ahead of the log, and the log must be filled nevertheless.
func (st *Store) needs() (p positions) {
	if slices.ContainsFunc(st.groups, (*group).stalled) {
		return nil
	}
	for _, g := range st.groups {
		p = append(p, min(g.applied.Load(), g.raft.LastIndex()))
	}
	return p
}

// trimLogs removes the entries that no node needs, until the store stops. The Raft library removes none.
func (st *Store) trimLogs() {
	// first entry in the log, first that any node needs, and first that this node needs.
	type plan struct{ first, needed, own uint64 }
	plans := make([]plan, len(st.groups))
	step := max(1, st.cfg.Kept/2) // fewer entries are not worth a write
	for peer.Sleep(st.lifetime, peer.UntilTick(2*st.cfg.Election)) {
		var backlog uint64
		for s, g := range st.groups {
			p, last := &plans[s], g.raft.LastIndex()
			p.own = min(g.log.snapshot.Load().Index, last-min(last, st.cfg.Kept))
			p.needed = p.own
			// p.first is from the previous round. There is too little to trim.
			if p.own < p.first+step {
				continue
			}
			p.first, _ = g.log.FirstIndex() // after an error the log is trimmed from 0
			if p.needed = g.firstNeeded(p.first, p.own); p.needed < p.own {
				backlog += g.log.size(p.needed, p.own)
			}
		}
		free, known := st.cfg.Log.Free()
		short := known && backlog > free
		if short {
			st.cfg.Logger.Warn("the disk is too full to keep the Raft entries that other nodes need; those nodes "+
				"will receive shard snapshots", "bytes", backlog, "free", free)
		}
		for s, g := range st.groups {
			p := &plans[s]
			if short {
				p.needed = p.own
			}
			if p.needed < p.first+step {
				continue
			}
			var freed uint64
			if p.needed-p.first > 8*st.cfg.Kept { // Pebble keeps up with the usual trimming by itself
				freed = g.log.size(p.first, p.needed)
			}
			if g.log.trim(p.first, p.needed) == nil { // otherwise the node has failed
				p.first = p.needed
				st.cfg.Log.Freed(g.shard, freed)
			}
		}
	}
}

// firstNeeded returns the first entry in [first, own] that the log must keep for the other nodes.
func (g *group) firstNeeded(first, own uint64) uint64 {
	cfg, needed := &g.st.cfg, own
	for _, s := range g.servers() {
		if string(s.ID) == g.st.id {
			continue
		}
		m := g.st.follower(string(s.ID))
		var from uint64
		if int(g.shard) < len(m.needs) {
			from = m.needs[g.shard]
		}
		switch silent := time.Since(m.seen); {
		// The node needs nothing more, or has been silent too long to wait for.
		case from >= needed || silent > cfg.KeptTime:
		// The node counts as responsive.
		case silent < 3*cfg.Timeout:
			needed = max(from, first)
		// The node is unreachable. Keep its entries while they are all present and within the size limit.
		case from >= first && g.log.size(from, own) <= max(cfg.KeptBytes, cfg.State.Size(g.shard, nil, nil)):
			needed = from
		}
	}
	return needed
}
