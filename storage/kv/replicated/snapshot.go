package replicated

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// A snapshot is only a record that the state is durable up to an entry. A node that needs a snapshot gets the leader's
// current state. That state may be ahead of the record, and the node skips the entries in between.

// Bootstrap bootstraps a cluster: the node with the given ID becomes the only voter of all shards, with the content of
// state. log must be empty, and nobody may write to state meanwhile. If Bootstrap is interrupted, it can be repeated
// with an empty log.
//
// The logs begin with a snapshot, so every new node gets a snapshot, which includes the rows that state had before
// there was a log.
func Bootstrap(ctx context.Context, state, log *local.Store, id string) error {
	return bootstrap(ctx, state, log, 1, 0, func(kv.Shard) []string { return []string{id} })
}

// BootstrapRebuilt is Bootstrap for a node of a cluster that has lost all its replicas. Every node must get the same
// state, time and voters. Terms and positions are derived from the time, so they exceed those of any replica that
// returns from before the loss, and that replica is overwritten.
func BootstrapRebuilt(
	ctx context.Context, state, log *local.Store, at time.Time, voters func(kv.Shard) []string,
) error {
	return bootstrap(ctx, state, log, uint64(at.Unix()), uint64(at.UnixMicro()), voters)
}

func bootstrap(
	ctx context.Context, state, log *local.Store, term, minIndex uint64, voters func(kv.Shard) []string,
) error {
	for s := range kv.Shard(state.Shards()) {
		var c raft.Configuration
		for _, id := range voters(s) {
			c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
		}
		// The Raft library would send entry 1 without checking what came before.
		index := max(state.Position(s)+2, minIndex)
		text, err := json.Marshal(snapshotMeta(index, term, c, index))
		if err == nil {
			// A nil batch only advances the state's log position.
			_, err = state.Apply(ctx, s, nil, index)
		}
		if err == nil {
			b := new(kv.Batch)
			b.IfAbsent([]byte(keyTerm))
			b.Put([]byte(keyTerm), kv.EncodeCounter(int64(term)))
			b.Put([]byte(keySnapshot), text)
			b.Put(entryKey(index), placeholder(term))
			_, err = log.Commit(ctx, s, b)
		}
		if err != nil {
			return fmt.Errorf("replicated: found shard %d: %w", s, err)
		}
	}
	return state.Sync()
}

// placeholder represents the last entry of a snapshot. Only its term is used: the placeholder is the first entry of its
// log, so it is never sent.
func placeholder(term uint64) []byte {
	return appendEntry(nil, &raft.Log{Term: term, Type: raft.LogNoop})
}

func snapshotMeta(index, term uint64, c raft.Configuration, since uint64) *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version: 1, ID: fmt.Sprint(index), Index: index, Term: term, Configuration: c, ConfigurationIndex: since,
	}
}

func (l *logStore) Create(
	_ raft.SnapshotVersion, index, term uint64, c raft.Configuration, since uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	return sink{io.Discard, l, snapshotMeta(index, term, c, since)}, nil
}

func (l *logStore) List() ([]*raft.SnapshotMeta, error) {
	if meta := l.snapshot.Load(); meta.Index > 0 {
		return []*raft.SnapshotMeta{meta}, nil
	}
	return nil, nil
}

func (l *logStore) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	return l.snapshot.Load(), io.NopCloser(bytes.NewReader(nil)), nil
}

// sink implements raft.SnapshotSink.
type sink struct {
	io.Writer
	log  *logStore
	meta *raft.SnapshotMeta
}

func (s sink) ID() string    { return s.meta.ID }
func (s sink) Cancel() error { return nil }

// Close syncs the state and then records the snapshot, after which the log may be truncated.
func (s sink) Close() error {
	l, index := s.log, s.meta.Index
	if err := l.cutting.lock(l.st.lifetime); err != nil {
		return err
	}
	defer l.cutting.unlock()
	if index < l.snapshot.Load().Index || index > l.st.cfg.State.Position(l.shard) {
		return fmt.Errorf("a snapshot at entry %d is out of place", index)
	}
	text, err := json.Marshal(s.meta)
	if err = errors.Join(err, l.st.cfg.State.Sync()); err != nil {
		return err
	}
	b := new(kv.Batch)
	b.Put([]byte(keySnapshot), text)
	if !l.has(index, s.meta.Term) { // the older entries may never have been committed, so no node may get them
		l.drop(b, 0, index)
		b.Put(entryKey(index), placeholder(s.meta.Term))
	}
	if err := l.commit(b); err != nil {
		return err
	}
	l.snapshot.Store(s.meta)
	return nil
}

// errOldSnapshot makes the Raft library choose a snapshot again.
var errOldSnapshot = errors.New("there is a later snapshot")

// InstallSnapshot sends the request and the estimated size of the state. The other end responds with whether it has the
// state already; if it has not, the state follows.
func (t transport) InstallSnapshot(
	id raft.ServerID, _ raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse,
	_ io.Reader,
) error {
	<-t.started
	return t.retry(id, req.Term, func() error {
		text, err := json.Marshal(req)
		if err = errors.Join(err, t.st.Err()); err != nil {
			return err
		}
		request := t.request(opSnapshot).Bytes(text).Uint(t.st.cfg.State.Size(t.shard, nil, nil))
		c, err := t.st.cfg.Node.Open(t.st.lifetime, string(id), Method, request)
		if err != nil {
			return err
		}
		if err := t.sendSnapshot(c, string(id), req.LastLogIndex); err != nil {
			c.Close()
			return err
		}
		if text, err = c.Finish(); err != nil {
			return err
		}
		return json.Unmarshal(text, resp)
	})
}

// sendSnapshot waits until the other end is ready, and sends the state unless the other end has it.
func (g *group) sendSnapshot(c *peer.Conn, to string, index uint64) error {
	ready, err := c.Receive(nil)
	if has := (&peer.Decoder{Rest: ready}).Bool(); err != nil || has {
		return err
	}
	// Keep the log from being trimmed while the snapshot is sent.
	g.st.followers.await(to)
	if index != g.log.snapshot.Load().Index {
		return errOldSnapshot // the entries after it may have been removed while the node was unreachable
	}
	if err = sendState(c, g.st.cfg.State, g.shard); errors.Is(err, local.ErrDamaged) {
		g.st.fail(err) // another node must lead
	}
	return err
}

// sendState sends the position of a shard, its rows, and an empty frame.
func sendState(c *peer.Conn, state *local.Store, s kv.Shard) error {
	var rows peer.Message
	begin := func(position uint64) error { return c.Send(peer.Message{}.Uint(position)) }
	err := state.Export(s, begin, func(key, value []byte) (err error) {
		if len(rows) >= messageLen/4 {
			rows, err = rows[:0], c.Send(rows)
		}
		rows = rows.Bytes(key).Bytes(value)
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(c.Send(rows), c.Send(nil))
}

// serveSnapshot is the receiving end of InstallSnapshot. It imports the leader's state unless this replica is recent
// enough, and then tells the Raft library about the snapshot.
func (g *group) serveSnapshot(c *peer.Conn, d *peer.Decoder) ([]byte, error) {
	req := new(raft.InstallSnapshotRequest)
	if err := json.Unmarshal(d.Bytes(), req); err != nil {
		return nil, err
	}
	size := d.Uint()
	if err := g.importing.lock(g.st.lifetime); err != nil {
		return nil, err
	}
	defer g.importing.unlock()
	if req.Term != g.raft.CurrentTerm() { // heartbeats resolve the difference in terms
		return nil, errNotLeader
	}
	if err := g.checkHistory(req.Term, entryID{req.LastLogIndex, req.LastLogTerm}); err != nil {
		return nil, err
	}
	g.abandonProposals()
	has := g.applied.Load() >= req.LastLogIndex
	if err := c.Send(peer.Message{}.Bool(has)); err != nil {
		return nil, err
	}
	if !has {
		position, err := g.received.importState(g.st.lifetime, c, &g.st.cfg, g.shard, size)
		if err != nil {
			return nil, err
		}
		g.advance(position)
	}
	if req.LastLogIndex <= g.log.snapshot.Load().Index || g.log.has(req.LastLogIndex, req.LastLogTerm) {
		// The request is late or repeated. The Raft library would roll back to its snapshot.
		return json.Marshal(raft.InstallSnapshotResponse{Term: g.raft.CurrentTerm(), Success: true})
	}
	resp, err := g.deliver(raft.RPC{Command: req, Reader: bytes.NewReader(nil)})
	if err != nil {
		return nil, err
	}
	return json.Marshal(resp)
}

// received counts the data that a replica has received from other nodes.
type received struct {
	entryBytes, snapshotBytes, snapshots atomic.Uint64

	done, size atomic.Uint64 // bytes of the snapshot that is arriving
}

// importState imports what sendState sends, and returns its position. A state has only committed entries, so the import
// is safe even if the leader has changed.
func (r *received) importState(
	ctx context.Context, c *peer.Conn, cfg *Config, s kv.Shard, size uint64,
) (uint64, error) {
	begun := time.Now()
	r.size.Store(size)
	defer func() { r.size.Store(0); r.done.Store(0) }()
	receive := func(buf []byte) ([]byte, error) {
		defer c.Expect(cfg.Timeout)() // a leader that is cut off must not keep the next leader waiting
		frame, err := c.Receive(buf)
		r.done.Add(uint64(len(frame)))
		r.snapshotBytes.Add(uint64(len(frame)))
		return frame, err
	}
	frame, err := receive(nil)
	d := peer.Decoder{Rest: frame, Err: err}
	position := d.Uint()
	if d.Err != nil {
		return 0, d.Err
	}
	err = cfg.State.Import(ctx, s, position, func() (key, value []byte, err error) {
		if len(d.Rest) == 0 {
			if frame, err = receive(frame); err != nil {
				return nil, nil, err
			}
			d.Rest = frame
			if len(frame) == 0 {
				return nil, nil, io.EOF
			}
		}
		key, value = d.Bytes(), d.Bytes()
		return key, value, d.Err
	})
	if err != nil {
		return 0, err
	}
	r.snapshots.Add(1)
	if r.done.Load() > messageLen {
		cfg.Logger.Info("received a shard snapshot", "shard", s, "bytes", r.done.Load(), "took", time.Since(begun))
	}
	return position, nil
}
