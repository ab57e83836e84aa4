package replicated

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
	"github.com/aureole-cloud/aureole/storage/peer"
)

var errNoResponse = errors.New("no majority has responded in time")

// proposal is a commit of this node that waits for its log entry. The node learns the result when it applies the entry.
// If the node applies an entry of a later term first, the proposal can never take effect, and it is safe to propose the
// commit again.
type proposal struct {
	term   uint64
	done   chan outcome // receives the first outcome
	cancel context.CancelFunc
}

type outcome struct {
	index kv.Index
	err   error
}

func (p *proposal) finish(o outcome) {
	select {
	case p.done <- o:
	default:
	}
}

// Commit implements kv.Store.
func (st *Store) Commit(ctx context.Context, s kv.Shard, b *kv.Batch) (kv.Result, error) {
	if err := kv.CheckCommit(ctx, b); err != nil {
		return kv.Result{}, err
	}
	g, err := st.group(ctx, s)
	if err == nil {
		err = st.cfg.State.Admit(ctx, b)
	}
	if err != nil {
		return kv.Result{}, err
	}
	return g.commit(ctx, command{format: commandBatch, id: proposalID{rand.Uint64(), rand.Uint64()}, batch: b})
}

func (g *group) commit(ctx context.Context, c command) (kv.Result, error) {
	limited, cancel := context.WithTimeoutCause(ctx, g.st.cfg.Timeout, errNoResponse)
	defer cancel()
	for {
		if o := g.propose(limited, c); !errors.Is(o.err, errNotLeader) {
			return kv.Result{Index: o.index}, o.err
		}
		if !peer.Sleep(limited, retryPause) || g.st.Err() != nil {
			return kv.Result{}, g.unavailable(ctx)
		}
	}
}

// propose makes one attempt to commit c through the current leader. After errNotLeader the batch is not applied and
// never will be.
func (g *group) propose(ctx context.Context, c command) outcome {
	c.term = g.raft.CurrentTerm()
	leader := g.leader()
	sending, cancel := context.WithCancel(ctx)
	defer cancel()
	p := &proposal{term: c.term, done: make(chan outcome, 1), cancel: cancel}
	if leader == "" || !g.register(c.id, p) {
		return outcome{err: errNotLeader}
	}
	defer g.unregister(c.id)
	var err error
	if leader == g.st.id {
		err = g.append(sending, c.term, c.encode())
	} else {
		err = g.forward(sending, leader, c)
	}
	if errors.Is(err, errNotLeader) || errors.Is(err, peer.ErrUnreachable) {
		return outcome{err: errNotLeader}
	}
	// After any other error the entry may still commit, so wait for its outcome.
	select {
	case o := <-p.done:
		return o
	case <-ctx.Done():
		return outcome{err: fmt.Errorf("%w: shard %d: %w", kv.ErrUnknownOutcome, g.shard, context.Cause(ctx))}
	case <-g.st.lifetime.Done():
		return outcome{err: fmt.Errorf("%w: this node has stopped", kv.ErrUnknownOutcome)}
	}
}

// register adds p to the pending proposals. It returns false if the term of p is over, or a snapshot is arriving.
func (g *group) register(id proposalID, p *proposal) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p.term < g.term || len(g.importing) > 0 {
		return false
	}
	g.proposals[id] = p
	return true
}

func (g *group) unregister(id proposalID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.proposals, id)
}

// abandonProposals fails all proposals with an unknown outcome. It is called before a snapshot is imported, because the
// snapshot may include their entries.
func (g *group) abandonProposals() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.proposals {
		p.finish(outcome{err: fmt.Errorf("%w: this node has fallen behind", kv.ErrUnknownOutcome)})
	}
}

// forward asks the leader to append a command.
func (g *group) forward(ctx context.Context, leader string, c command) error {
	d := g.call(ctx, leader, g.request(opPropose).Uint(c.term).Bytes(c.encode()))
	refused, position := d.Bool(), d.Uint()
	switch {
	case d.Err != nil:
		return d.Err
	case refused:
		return errNotLeader
	}
	// Pass the leader's commit index to Raft, so that this replica applies the entry without delay.
	g.learn(&readPoint{term: c.term, position: position, leader: leader})
	return nil
}

func (g *group) servePropose(ctx context.Context, d *peer.Decoder) ([]byte, error) {
	term, data := d.Uint(), d.Bytes()
	if d.Err != nil {
		return nil, d.Err
	}
	ctx, cancel := context.WithTimeout(ctx, g.st.cfg.Timeout)
	defer cancel()
	err := g.append(ctx, term, data)
	position := g.raft.CommitIndex()
	if err != nil || !g.leads(term) {
		// 0 gives the caller no commit index to act on.
		position = 0
	}
	return peer.Message{}.Bool(errors.Is(err, errNotLeader)).Uint(position), nil
}

// append adds a command to the log, if this node leads the term, and waits until it is committed.
func (g *group) append(ctx context.Context, term uint64, data []byte) error {
	l := g.leading.Load()
	if l == nil || l.term != term || !l.ready.Load() || g.paused() {
		return errNotLeader
	}
	data, done := g.pack(data)
	defer done()
	// No read lease may be granted while the entry can still commit, even if the caller has stopped waiting.
	err := g.await(ctx, func() error {
		l.beginWrite()
		defer l.endWrite()
		return g.raft.Apply(data, g.st.cfg.Election).Error()
	})
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) ||
		errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		return errNotLeader
	}
	return err
}

// machine implements raft.FSM. As a raft.ConfigurationStore it also sees the entries that change the group's
// configuration, so the position of the state reaches every commit index after the first command of a term.
type machine struct{ *group }

func (m machine) Apply(e *raft.Log) any {
	b := m.st.batches.Get().(*kv.Batch)
	defer m.st.batches.Put(b)
	defer b.Reset()
	c, err := decodeCommand(m.packer.unpacked(e), b)
	if err != nil {
		m.st.fail(fmt.Errorf("shard %d, entry %d: %w", m.shard, e.Index, err))
	}
	if c.format == commandDigest {
		m.beginDigest(c.id, e.Index)
	}
	o := m.apply(c.batch, e.Index)
	if m.st.Err() != nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.proposals[c.id]; p != nil {
		p.finish(o)
	}
	if e.Index > m.lastApplied.index {
		m.lastApplied = entryID{e.Index, e.Term}
	}
	if e.Term > m.term {
		m.term = e.Term
		for _, p := range m.proposals {
			if p.term < e.Term {
				p.finish(outcome{err: errNotLeader})
				p.cancel()
			}
		}
	}
	return nil
}

func (m machine) StoreConfiguration(index uint64, _ raft.Configuration) { m.apply(nil, index) }

func (m machine) apply(b *kv.Batch, position uint64) outcome {
	if m.st.Err() != nil {
		return outcome{err: kv.ErrUnknownOutcome}
	}
	m.applying.start()
	defer m.applying.stop()
	index, err := m.st.cfg.State.Apply(m.st.lifetime, m.shard, b, position)
	switch {
	case err == nil, errors.Is(err, kv.ErrConditionFailed), errors.Is(err, kv.ErrInvalid):
		m.advance(position)
		return outcome{index, err}
	case !errors.Is(err, fsm.ErrSkipped):
		m.st.fail(fmt.Errorf("shard %d, entry %d: %w", m.shard, position, err))
	}
	return outcome{err: kv.ErrUnknownOutcome}
}

// advance records that the state has reached a position.
func (g *group) advance(position uint64) {
	for have := g.applied.Load(); have < position && !g.applied.CompareAndSwap(have, position); {
		have = g.applied.Load()
	}
	g.moved.notify()
}

// The snapshots that the Raft library sees have no data; see snapshot.go.
func (m machine) Snapshot() (raft.FSMSnapshot, error) { return m, m.st.Err() }
func (m machine) Persist(raft.SnapshotSink) error     { return nil }
func (m machine) Release()                            {}
func (m machine) Restore(io.ReadCloser) error         { return nil }
