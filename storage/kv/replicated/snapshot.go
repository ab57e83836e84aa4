package replicated

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// A snapshot is only a record that the state is durable up to an entry. A node that needs a snapshot gets the leader's
// current state. That state may be ahead of the record, and the node skips the entries in between.

// Found makes the node id the only voter of all shards, with the content of state. log must be empty, and nobody may
// write to state meanwhile. If Found is interrupted, it can be repeated with an empty log.
//
// The logs begin with a snapshot, so every new node gets a snapshot, which includes the rows that state had before
// there was a log.
func Found(ctx context.Context, state, log *local.Store, id string) error {
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(id), Address: raft.ServerAddress(id)}}}
	for s := range kv.Shard(state.Shards()) {
		index := state.Position(s) + 2 // the Raft library would send entry 1 without checking what came before
		text, err := json.Marshal(snapshotMeta(index, 1, alone, index))
		if err == nil {
			_, err = state.Apply(ctx, s, nil, index)
		}
		if err == nil {
			b := new(kv.Batch)
			b.IfAbsent([]byte(keyTerm))
			b.Put([]byte(keyTerm), kv.EncodeCounter(1))
			b.Put([]byte(keySnapshot), text)
			b.Put(entryKey(index), placeholder(1))
			_, err = log.Commit(ctx, s, b)
		}
		if err != nil {
			return fmt.Errorf("replicated: found shard %d: %w", s, err)
		}
	}
	return state.Sync()
}

// placeholder stands for the last entry of a snapshot. Only its term is used: the placeholder is the first entry of its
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
	if err := l.cutting.lock(l.st.life); err != nil {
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
		c, err := t.st.cfg.Node.Open(t.st.life, string(id), Method, t.request(opSnapshot).Bytes(text))
		if err != nil {
			return err
		}
		if err := t.sendState(c); err != nil {
			c.Close()
			return err
		}
		if text, err = c.Finish(); err != nil {
			return err
		}
		return json.Unmarshal(text, resp)
	})
}

// sendState waits until the other end is ready. Then it sends the position of the state, its rows, and an empty frame.
func (g *group) sendState(c *peer.Conn) error {
	if _, err := c.Receive(nil); err != nil {
		return err
	}
	var rows peer.Message
	begin := func(position uint64) error { return c.Send(peer.Message{}.Uint(position)) }
	err := g.st.cfg.State.Export(g.shard, begin, func(key, value []byte) (err error) {
		if len(rows) >= messageLen/4 {
			rows, err = rows[:0], c.Send(rows)
		}
		rows = rows.Bytes(key).Bytes(value)
		return err
	})
	if errors.Is(err, local.ErrDamaged) {
		g.st.fail(err) // another node must lead
	}
	if err != nil {
		return err
	}
	return errors.Join(c.Send(rows), c.Send(nil))
}

func (g *group) serveSnapshot(c *peer.Conn, d *peer.Decoder) ([]byte, error) {
	req := new(raft.InstallSnapshotRequest)
	if err := json.Unmarshal(d.Bytes(), req); err != nil {
		return nil, err
	}
	if err := g.importing.lock(g.st.life); err != nil {
		return nil, err
	}
	defer g.importing.unlock()
	if req.Term != g.raft.CurrentTerm() { // heartbeats resolve the difference in terms
		return nil, errNotLeader
	}
	g.abandonProposals()
	if err := g.receiveState(c); err != nil {
		return nil, err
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

// receiveState imports what sendState sends. A state has only committed entries, so the import is safe even if the
// leader has changed.
func (g *group) receiveState(c *peer.Conn) error {
	if err := c.Send(nil); err != nil {
		return err
	}
	receive := func(buf []byte) ([]byte, error) {
		defer c.Expect(g.st.cfg.Timeout)() // a leader that is cut off must not keep the next leader waiting
		return c.Receive(buf)
	}
	frame, err := receive(nil)
	d := peer.Decoder{Rest: frame, Err: err}
	position := d.Uint()
	if d.Err != nil {
		return d.Err
	}
	err = g.st.cfg.State.Import(g.st.life, g.shard, position, func() (key, value []byte, err error) {
		if len(d.Rest) == 0 {
			if frame, err = receive(frame); err != nil {
				return nil, nil, err
			}
			if d.Rest = frame; len(frame) == 0 {
				return nil, nil, io.EOF
			}
		}
		key, value = d.Bytes(), d.Bytes()
		return key, value, d.Err
	})
	if err == nil {
		g.advance(position)
	}
	return err
}
