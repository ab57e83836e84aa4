package replicated

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// Method is the peer RPC method for all traffic between the store's replicas.
const Method peer.Method = 4

// Opcodes. A request consists of an opcode, the shard, and the operation's arguments.
const (
	opAppend     = 1
	opVote       = 2
	opPreVote    = 3
	opTimeoutNow = 4
	opSnapshot   = 5
	opPropose    = 6
	opRead       = 7
	opRevoke     = 8
	opProgress   = 9
	opDigest     = 10
	opPause      = 11
	opHeartbeats = 12
	opSurvey     = 13
	opFetch      = 14
	opChecksum   = 15
)

// messageLen is the size at which no further entry or row is added to a message.
const messageLen = 1 << 20

var errStalled = errors.New("the disk of this node does not respond")

func (g *group) request(op uint64) peer.Message {
	return make(peer.Message, 0, 48).Uint(op, uint64(g.shard))
}

// call returns a decoder for the response. If the call fails, the decoder holds the error.
func (g *group) call(ctx context.Context, to string, request []byte) *peer.Decoder {
	if err := g.st.Err(); err != nil {
		return &peer.Decoder{Err: err}
	}
	response, err := g.st.cfg.Node.Call(ctx, to, Method, request)
	return &peer.Decoder{Rest: response, Err: err}
}

func header(id string) raft.RPCHeader {
	b := []byte(id)
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: b, Addr: b}
}

// transport implements raft.Transport. The address of a node is its id.
type transport struct{ *group }

var _ raft.WithPreVote = transport{}

func (t transport) Consumer() <-chan raft.RPC                               { return t.inbox }
func (t transport) LocalAddr() raft.ServerAddress                           { return raft.ServerAddress(t.st.id) }
func (t transport) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }
func (t transport) DecodePeer(p []byte) raft.ServerAddress                  { return raft.ServerAddress(p) }

// SetHeartbeatHandler does nothing, because the handler would change the term concurrently with the Raft library's main
// loop. See serveAppend.
func (t transport) SetHeartbeatHandler(func(raft.RPC)) {}

func (t transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

func (t transport) AppendEntries(
	id raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	// The library may call this before raft.NewRaft has returned.
	<-t.started
	l := t.leadership(req.Term)
	if !isHeartbeat(req) {
		// knows means that req has no entries and the follower already has its commit index.
		if !t.stalled() && t.knows(string(id), req) {
			// Skip the RPC. This is safe, because a response without entries cannot advance the commit index.
			*resp = raft.AppendEntriesResponse{Term: req.Term, Success: true}
			return nil
		}
		// Nothing may commit while an earlier leader could still serve reads under its lease.
		l.awaitOldLeases()
		return t.retry(id, req.Term, func() error { return t.sendEntries(string(id), req, resp) })
	}
	if t.stalled() {
		return errStalled // so the others elect a leader that can write
	}
	// Heartbeats of all shards are batched. One that is not taken is sent by itself below.
	if taken, err := t.heartbeat(string(id), req.Term); taken || err != nil {
		*resp = raft.AppendEntriesResponse{Term: req.Term, Success: taken}
		if taken {
			l.promptHeartbeats()
		}
		return err
	}
	return t.sendEntries(string(id), req, resp)
}

// retry calls send until it succeeds or is no longer needed. After errors the Raft library would back off for up to 10
// s, during which a node that has returned could not be used.
func (t transport) retry(id raft.ServerID, term uint64, send func() error) error {
	if l := t.leadership(term); l.term == term {
		l.sending.Store(string(id), time.Now())
		defer l.sending.Delete(string(id))
	}
	for {
		err := peer.ErrUnreachable
		if t.st.cfg.Node.Up(string(id)) && !t.stalled() {
			err = send()
		}
		if err == nil || errors.Is(err, errOldSnapshot) || !t.leads(term) ||
			!slices.ContainsFunc(t.servers(), func(s raft.Server) bool { return s.ID == id }) {
			return err
		}
		peer.Sleep(t.st.lifetime, t.st.cfg.Election/5)
	}
}

// sendEntries sends a request, split into several if it is large.
func (t transport) sendEntries(to string, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	index, term, rest := req.PrevLogEntry, req.PrevLogTerm, req.Entries
	for {
		n, size := 0, 0
		for ; n < len(rest) && size < messageLen; n++ {
			size += len(rest[n].Data) + 16
		}
		buf := t.st.encoding()
		m := append(*buf, t.request(opAppend)...).Uint(req.Term, index, term, req.LeaderCommitIndex, uint64(n))
		m = slices.Grow(m, size)
		for _, e := range rest[:n] {
			m = appendEntry(m, e)
			index, term = e.Index, e.Term
		}
		d := t.call(t.st.lifetime, to, m)
		*buf = m
		if d.Err == nil {
			t.st.encodings.Put(buf)
		}
		resp.Term, resp.LastLog, resp.Success, resp.NoRetryBackoff = d.Uint(), d.Uint(), d.Bool(), d.Bool()
		if rest = rest[n:]; d.Err != nil || !resp.Success || len(rest) == 0 {
			return d.Err
		}
	}
}

func (t transport) RequestVote(
	id raft.ServerID, _ raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	return t.callJSON(id, opVote, req, resp)
}

func (t transport) RequestPreVote(
	id raft.ServerID, _ raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	// A node restored from an older disk copy may take part only in unanimous elections.
	if err := t.checkPreVote(string(id)); errors.Is(err, errOutdated) {
		return t.requestAllPreVotes(req, resp)
	} else if err != nil {
		return err
	}
	t.announce(req)
	return t.callJSON(id, opPreVote, req, resp)
}

func (t transport) TimeoutNow(
	id raft.ServerID, _ raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	return t.callJSON(id, opTimeoutNow, req, resp)
}

// callJSON sends an infrequent Raft message, such as a vote request, encoded as JSON.
func (t transport) callJSON(id raft.ServerID, op uint64, req, resp any) error {
	text, err := json.Marshal(req)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(t.st.lifetime, 2*t.st.cfg.Election)
	defer cancel()
	d := t.call(ctx, string(id), t.request(op).Bytes(text))
	if d.Err != nil {
		return d.Err
	}
	return json.Unmarshal(d.Rest, resp)
}

// progress describes how far a replica has applied the log.
type progress struct {
	term, applied uint64
	stalled       bool
}

func decodeProgress(d *peer.Decoder) progress { return progress{d.Uint(), d.Uint(), d.Bool()} }

func (g *group) progress(id string) (progress, error) {
	if id == g.st.id {
		return progress{g.raft.CurrentTerm(), g.applied.Load(), g.stalled()}, nil
	}
	ctx, cancel := context.WithTimeout(g.st.lifetime, g.st.cfg.Election)
	defer cancel()
	d := g.call(ctx, id, g.request(opProgress))
	p := decodeProgress(d)
	return p, d.Err
}
