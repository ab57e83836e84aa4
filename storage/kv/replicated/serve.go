package replicated

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// serve handles a call from another node.
func (st *Store) serve(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	d := &peer.Decoder{Rest: request}
	op := d.Uint()
	g, err := st.group(ctx, kv.Shard(d.Uint()))
	if err = errors.Join(err, d.Err); err != nil {
		return nil, err
	}
	switch op {
	case opAppend:
		return g.serveAppend(c.NodeID(), d)
	case opHeartbeats:
		return st.serveHeartbeats(c.NodeID(), d)
	case opVote:
		return g.serveJSON(d, new(raft.RequestVoteRequest))
	case opPreVote:
		return g.serveJSON(d, new(raft.RequestPreVoteRequest))
	case opTimeoutNow:
		if c.NodeID() != g.leader() { // the message has no term, and may be late
			return nil, errNotLeader
		}
		return g.serveJSON(d, new(raft.TimeoutNowRequest))
	case opSnapshot:
		return g.serveSnapshot(c, d)
	case opPropose:
		return g.servePropose(ctx, d)
	case opRead:
		return g.serveRead(ctx, c.NodeID(), d), nil
	case opDigest:
		return g.serveDigest(ctx, proposalID{d.Uint(), d.Uint()})
	case opRevoke:
		// Changing the counter invalidates this node's read lease.
		g.reading.revoked.Add(1)
		return nil, nil
	case opProgress:
		return g.serveProgress(c.NodeID(), d)
	case opSurvey:
		return json.Marshal(st.report())
	case opFetch:
		return serveFetch(c, st.cfg.State, g.shard, d)
	case opChecksum:
		return g.checksum(ctx, d.Uint())
	case opPause:
		g.pause(time.Duration(d.Uint()))
		return nil, d.Err
	}
	return nil, fmt.Errorf("unknown metadata store operation %d", op)
}

// deliver passes a request to the Raft library and returns its response.
func (g *group) deliver(rpc raft.RPC) (any, error) {
	response := make(chan raft.RPCResponse, 1)
	rpc.RespChan = response
	if g.stalled() {
		return nil, errStalled
	}
	select {
	case g.inbox <- rpc:
	case <-g.st.lifetime.Done():
	}
	select {
	case r := <-response:
		// If the node has failed, the vote or entries that the response acknowledges may not be stored.
		return r.Response, errors.Join(r.Error, g.st.Err())
	case <-g.st.lifetime.Done():
		return nil, g.st.Err()
	}
}

// offer passes a request to the Raft library. The request may be dropped.
func (g *group) offer(req *raft.AppendEntriesRequest) {
	select {
	case g.inbox <- raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)}:
	default:
	}
}

// serveJSON decodes a vote, pre-vote or TimeoutNow request into req, delivers it to the Raft library, and encodes the
// response.
func (g *group) serveJSON(d *peer.Decoder, req any) ([]byte, error) {
	if err := json.Unmarshal(d.Bytes(), req); err != nil {
		return nil, err
	}
	// The Raft library refuses candidates until its own timer has declared the leader lost, so the first candidate
	// would always lose. Leases do not rely on that refusal. The library does not refuse the leader's own address, or a
	// leadership transfer.
	if leader := g.leader(); leader != "" && leader != g.st.id &&
		time.Since(g.raft.LastContact()) > g.st.cfg.Election*2/3 {
		switch r := req.(type) {
		case *raft.RequestPreVoteRequest:
			r.Addr = []byte(leader)
		case *raft.RequestVoteRequest:
			r.LeadershipTransfer = true
		}
	}
	resp, err := g.deliver(raft.RPC{Command: req})
	if err != nil {
		return nil, err
	}
	if r, ok := resp.(*raft.RequestPreVoteResponse); ok && r.Granted {
		// grants may withhold the pre-vote to avoid a split vote.
		r.Granted = g.grants(req.(*raft.RequestPreVoteRequest))
	}
	return json.Marshal(resp)
}

func (g *group) serveAppend(leader string, d *peer.Decoder) ([]byte, error) {
	req := &raft.AppendEntriesRequest{
		RPCHeader: header(leader), Term: d.Uint(), PrevLogEntry: d.Uint(), PrevLogTerm: d.Uint(),
		LeaderCommitIndex: d.Uint(),
	}
	last, size := req.PrevLogEntry, len(d.Rest)
	for range d.Len() {
		last++
		req.Entries = append(req.Entries, decodeEntry(d, last))
	}
	if d.Err == nil {
		d.Err = g.checkHistory(req.Term, entryID{req.PrevLogEntry, req.PrevLogTerm})
	}
	for i := 0; i < len(req.Entries) && d.Err == nil; i++ {
		d.Err = g.checkHistory(req.Term, entryID{req.Entries[i].Index, req.Entries[i].Term})
	}
	if d.Err != nil {
		return nil, d.Err
	}
	if len(req.Entries) > 0 {
		g.received.entryBytes.Add(uint64(size))
	}
	resp := &raft.AppendEntriesResponse{Term: req.Term, Success: true}
	if isHeartbeat(req) && req.Term == g.raft.CurrentTerm() {
		g.offer(req) // a slow sync must not look like a lost node
	} else {
		// Only entries that were compared with the leader's may be committed. The Raft library would commit up to the
		// end of its log.
		req.LeaderCommitIndex = min(req.LeaderCommitIndex, last)
		r, err := g.deliver(raft.RPC{Command: req})
		if err != nil {
			return nil, err
		}
		resp = r.(*raft.AppendEntriesResponse)
		// A commit index learned earlier may refer to the entries that have just arrived.
		g.deliverCommit()
		g.appended.notify()
	}
	return make(peer.Message, 0, 24).Uint(resp.Term, resp.LastLog).Bool(resp.Success).Bool(resp.NoRetryBackoff), nil
}
