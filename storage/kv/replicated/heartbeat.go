package replicated

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// heartbeats gathers the heartbeats of all groups, so that each node gets them in one call. These calls are sent at a
// regular interval, the beat.
type heartbeats struct {
	mu   sync.Mutex
	next map[string]*heartbeatBatch // keyed by node
	last map[string]*heartbeatBatch // the last completed call, by node
}

// heartbeatBatch is one call. The request has a shard and a term for each heartbeat. The response has a byte for each
// heartbeat, and then the commit indexes and the terms of all shards.
type heartbeatBatch struct {
	count  int
	fields peer.Message
	done   chan struct{} // closed when the fields below are set

	sent      time.Time
	taken     []byte
	committed positions // empty if the call has failed
	terms     positions
	err       error
}

// heartbeat sends a heartbeat with the next beat. If the heartbeat is not accepted (taken is false), the other node has
// another term or has refused the call, and must be sent a separate message.
func (g *group) heartbeat(to string, term uint64) (taken bool, err error) {
	all := &g.st.heartbeats
	all.mu.Lock()
	b := all.next[to]
	if b == nil {
		b = &heartbeatBatch{done: make(chan struct{})}
		all.next[to] = b
	}
	at := b.count
	b.count, b.fields = at+1, b.fields.Uint(uint64(g.shard), term)
	all.mu.Unlock()
	// The first caller waits for the beat and sends the batch for all.
	if at == 0 {
		g.sendHeartbeats(to, b)
	}
	<-b.done
	if _, refused := errors.AsType[peer.RemoteError](b.err); refused {
		return false, nil
	}
	return at < len(b.taken) && b.taken[at] == 1, b.err
}

func (g *group) sendHeartbeats(to string, b *heartbeatBatch) {
	defer close(b.done)
	peer.Sleep(g.st.lifetime, peer.UntilTick(g.st.cfg.Election/4))
	all := &g.st.heartbeats
	all.mu.Lock()
	delete(all.next, to)
	all.mu.Unlock()
	g.exchange(g.st.lifetime, to, b)
	all.mu.Lock()
	defer all.mu.Unlock()
	all.last[to] = b
}

// promptHeartbeats makes the Raft library produce its next heartbeats at once. Those heartbeats then wait for the next
// beat, so the library's own timers do not wake the process. promptHeartbeats acts once for each beat, because the
// library has a short queue for such requests.
func (l *leadership) promptHeartbeats() {
	if n := time.Now().UnixNano() / int64(l.g.st.cfg.Election/4); l.prompted.Swap(n) != n {
		l.g.raft.VerifyLeader()
	}
}

// exchange sends one heartbeat call. The terms in the response extend the leader leases of all shards that this node
// leads.
func (g *group) exchange(ctx context.Context, to string, b *heartbeatBatch) {
	b.sent = time.Now()
	d := g.call(ctx, to, append(g.request(opHeartbeats).Uint(uint64(b.count)), b.fields...))
	b.taken, b.err = d.Rest, d.Err
	if len(d.Rest) > b.count {
		d.Rest = d.Rest[b.count:]
		b.committed, b.terms = decodePositions(d), decodePositions(d)
	}
	// st.groups must not be read before Open has filled it.
	select {
	case <-g.st.opened:
	default:
		return
	}
	for s, term := range b.terms[:min(len(b.terms), len(g.st.groups))] {
		if l := g.st.groups[s].leading.Load(); d.Err == nil && l != nil && term <= l.term && l.g.leads(l.term) {
			l.recordTerm(to, b.sent)
		}
	}
}

// knows reports whether a node has just reported the commit index that req would tell it, so that req need not be sent.
// While nobody writes, the Raft library repeats the commit index of each shard to each node. A node with another term
// must still get req, because the library ignores the terms in responses to heartbeats.
func (g *group) knows(id string, req *raft.AppendEntriesRequest) bool {
	if len(req.Entries) > 0 {
		return false
	}
	all := &g.st.heartbeats
	all.mu.Lock()
	defer all.mu.Unlock()
	b := all.last[id]
	return b != nil && time.Since(b.sent) < g.st.cfg.Election/3 && int(g.shard) < min(len(b.committed), len(b.terms)) &&
		b.committed[g.shard] == req.PrevLogEntry && b.terms[g.shard] == req.Term
}

func (st *Store) serveHeartbeats(leader string, d *peer.Decoder) (response peer.Message, err error) {
	for range d.Len() {
		s, term := d.Uint(), d.Uint()
		taken := d.Err == nil && s < uint64(len(st.groups)) && term == st.groups[s].raft.CurrentTerm()
		response = response.Bool(taken)
		if taken {
			st.groups[s].offer(&raft.AppendEntriesRequest{RPCHeader: header(leader), Term: term})
		}
	}
	committed, terms := make(positions, len(st.groups)), make(positions, len(st.groups))
	for s, g := range st.groups {
		committed[s], terms[s] = g.raft.CommitIndex(), g.raft.CurrentTerm()
	}
	return terms.append(committed.append(response)), d.Err
}
