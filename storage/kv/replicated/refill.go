package replicated

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Replacing a damaged store.
//
// A node that finds damage stops like a node that has crashed. Its owner sets the damaged store aside, opens an empty
// one, and calls Refill before Open. So to Raft the node is only unreachable for a while, and no code of a running node
// has to cope with a hole in its state.
//
// Raft's safety does not depend on the state store: votes and acknowledged entries are in the log. The state contains
// only committed entries. So a shard may be copied from any node, with or without a leader, provided that the copy
// reaches the beginning of this node's log.
//
// Safety does depend on the log. A node that has lost its log compensates in two ways:
//
//   - It has forgotten entries that it acknowledged. So it is marked outdated, which restricts its vote (see
//     witness.go), until a leader has filled its log.
//   - It has forgotten its votes, and could vote twice in a term or follow a leader that it has helped to replace. So
//     it first asks enough voters for their terms that it hears a member of every majority to which it may have
//     belonged. It begins in the latest of those terms, with its vote already spent.

const (
	keyVoteFor = "LastVoteCand" // named by the library
	noNode     = "-"            // not the id of a node
)

var errRefilling = errors.New("this node is replacing its damaged store")

// damageError is damage that other nodes do not have, so a client can repeat its request there.
type damageError struct{ error }

func (e damageError) Unwrap() []error { return []error{e.error, kv.ErrUnavailable} }

// onDamage stops the node if its stores can be replaced. It returns the error for the reader that has met the damage.
func (st *Store) onDamage(err error) error {
	if st.cfg.Refillable != nil && st.cfg.Refillable() {
		err = damageError{err}
		st.fail(err)
	}
	return err
}

// checkStores stops the node after a failure of a store, or after damage that a compaction or a scrub has found.
func (st *Store) checkStores() {
	for _, s := range []*local.Store{st.cfg.State, st.cfg.Log} {
		if found := s.Damaged(); len(found) > 0 {
			_ = st.onDamage(found[0])
		}
		if err := s.Err(); err != nil {
			st.fail(err)
		}
	}
}

// NeedsRefill reports whether the node has stopped because of damage. The damaged store must then be replaced by an
// empty one; see Refill.
func (st *Store) NeedsRefill() bool { return errors.As(st.Err(), new(damageError)) }

// Damage describes the corrupt data that a node has set aside.
type Damage struct {
	State   *local.Store // the earlier state, whose intact shards are copied; nil if it was kept or cannot be opened
	LostLog bool         // Config.Log is new
}

// refill is one call of Refill.
type refill struct {
	cfg      Config
	others   []string
	received []received // by shard
}

// Refill prepares the stores of a node for Open, after one or both were replaced by empty stores. others are the ids of
// the other nodes, which cfg.Node must know. Refill waits for those nodes until ctx is done: for one node that has a
// shard intact, and after the loss of the log for the other voters, of which one may be missing in a group of five. If
// Refill is interrupted, it must be repeated, and keeps the shards that it has.
func Refill(ctx context.Context, cfg Config, d Damage, others []string) error {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	r := &refill{cfg: cfg, others: others, received: make([]received, cfg.State.Shards())}
	cfg.Node.Handle(Method, r.serve)
	// The intact shards come first, because another damaged node may be waiting for them.
	for s := range kv.Shard(cfg.State.Shards()) {
		if d.State == nil {
			break
		}
		if err := copyShard(ctx, cfg.State, d.State, s); err != nil { // another node has the shard
			cfg.Logger.Warn("a shard of the damaged store cannot be copied", "shard", s, "err", err)
		}
	}
	if d.LostLog {
		if err := r.retry(ctx, "the terms of the other nodes", func() error { return r.beginLog(ctx) }); err != nil {
			return err
		}
	}
	for s := range kv.Shard(cfg.State.Shards()) {
		// Raft is not running yet, so a stub Store suffices to read the log.
		l, err := openLog(&Store{cfg: cfg, lifetime: ctx}, s)
		if err == nil {
			err = r.retry(ctx, fmt.Sprint("shard ", s), func() error { return r.reachSnapshot(ctx, l) })
		}
		if err != nil {
			return fmt.Errorf("replicated: refill shard %d: %w", s, err)
		}
	}
	return ctx.Err()
}

// retry calls try until it succeeds, ctx is done or a store has failed.
func (r *refill) retry(ctx context.Context, what string, try func() error) error {
	for told := time.Now(); ; {
		err := try()
		if err == nil {
			return nil
		}
		if failure := errors.Join(ctx.Err(), r.cfg.State.Err(), r.cfg.Log.Err()); failure != nil {
			return failure
		}
		if time.Since(told) > r.cfg.Timeout {
			r.cfg.Logger.Warn("the damaged store cannot be replaced yet; start the other nodes, or if they are lost "+
				"or damaged too, see aureole cluster recover", "needed", what, "err", err)
			told = time.Now()
		}
		peer.Sleep(ctx, r.cfg.Election)
	}
}

// copyShard copies a shard from another store, unless the destination is already as recent.
func copyShard(ctx context.Context, to, from *local.Store, s kv.Shard) error {
	if from.Position(s) <= to.Position(s) {
		return nil
	}
	return to.ImportFrom(ctx, from, s, from.Position(s))
}

// reachSnapshot brings a shard to the last snapshot of its log, where Raft resumes. If the nodes that respond are all
// behind that snapshot, the log supplies the entries in between, which are committed.
func (r *refill) reachSnapshot(ctx context.Context, l *logStore) error {
	last := l.snapshot.Load().Index
	// behind is the error if no node could supply a state as recent as the snapshot.
	behind := r.fetch(ctx, l.shard, last)
	if behind == nil {
		return nil
	}
	first, err := l.FirstIndex()
	if err != nil || first >= last || r.fetch(ctx, l.shard, first) != nil {
		return errors.Join(behind, err)
	}
	for index := r.cfg.State.Position(l.shard) + 1; index <= last; index++ {
		e, err := l.read(ctx, index)
		if err == nil {
			err = applyEntry(ctx, r.cfg.State, l.shard, e)
		}
		if err != nil {
			return fmt.Errorf("%w; entry %d of this node's log: %w", behind, index, err)
		}
	}
	return r.cfg.State.Sync()
}

// fetch gets shard s from another node, unless the local state has already reached the log position least.
func (r *refill) fetch(ctx context.Context, s kv.Shard, least uint64) (failures error) {
	least = max(least, 1) // a new log passes 0, but every shard of a cluster has a position above 0; see Bootstrap
	if r.cfg.State.Position(s) >= least {
		return nil
	}
	failures = errors.New("no node has sent the shard")
	for i := range r.others {
		id := r.others[(i+int(s))%len(r.others)]
		err := r.fetchFrom(ctx, id, s, least)
		if err == nil {
			r.cfg.Logger.Info("a shard was fetched again", "shard", s, "node", id)
			return nil
		}
		failures = fmt.Errorf("%w; node %s: %w", failures, id, err)
	}
	return failures
}

func (r *refill) fetchFrom(ctx context.Context, id string, s kv.Shard, least uint64) error {
	c, err := r.cfg.Node.Open(ctx, id, Method, peer.Message{}.Uint(opFetch, uint64(s), least))
	if err != nil {
		return err
	}
	defer c.Close()
	done := c.Expect(r.cfg.Timeout)
	frame, err := c.Receive(nil)
	done()
	if err == nil {
		_, err = r.received[s].importState(ctx, c, &r.cfg, s, (&peer.Decoder{Rest: frame}).Uint())
	}
	return err
}

// serveFetch sends the estimated size of a shard, and then the shard.
func serveFetch(c *peer.Conn, state *local.Store, s kv.Shard, d *peer.Decoder) ([]byte, error) {
	if least := d.Uint(); d.Err != nil || state.Position(s) < least {
		return nil, cmp.Or(d.Err, errors.New("this node is too far behind"))
	}
	if err := c.Send(peer.Message{}.Uint(state.Size(s, nil, nil))); err != nil {
		return nil, err
	}
	return nil, sendState(c, state, s)
}

// serve responds to surveys, and sends the shards that this node has to other damaged nodes.
func (r *refill) serve(_ context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	d := &peer.Decoder{Rest: request}
	switch op, s := d.Uint(), d.Uint(); {
	case op == opFetch && s < uint64(len(r.received)):
		return serveFetch(c, r.cfg.State, kv.Shard(s), d)
	case op == opSurvey:
		all := make([]replicaReport, len(r.received))
		for s := range all {
			all[s] = replicaReport{
				State: ReplicaDamaged, Applied: r.cfg.State.Position(kv.Shard(s)), NoLeader: true,
				Received: r.received[s].done.Load(), Size: r.received[s].size.Load(),
			}
		}
		return json.Marshal(all)
	}
	return nil, errRefilling
}

// beginLog writes the terms and the spent votes to a new log, and marks the node as outdated.
func (r *refill) beginLog(ctx context.Context) error {
	reports := make(map[string][]replicaReport)
	for _, id := range r.others {
		if all, err := requestReport(ctx, &r.cfg, id); err == nil {
			reports[id] = all
		}
	}
	for s := range kv.Shard(len(r.received)) {
		term, err := latestTerm(reports, s)
		if err != nil {
			return err
		}
		b := new(kv.Batch)
		b.Put([]byte(keyTerm), kv.EncodeCounter(int64(term)))
		b.Put([]byte(keyVoteTerm), kv.EncodeCounter(int64(term)))
		b.Put([]byte(keyVoteFor), []byte(noNode))
		if s == kv.Control {
			b.Put([]byte(keyOutdated), []byte{1})
		}
		if _, err := r.cfg.Log.Commit(ctx, s, b); err != nil {
			return err
		}
	}
	return nil
}

// latestTerm returns the latest term of a shard in the reports. It fails if the voters that did not report form a
// majority.
func latestTerm(reports map[string][]replicaReport, s kv.Shard) (term uint64, err error) {
	var newest replicaReport
	for _, all := range reports {
		if r := all[s]; len(r.Voters) > 0 && r.Applied >= newest.Applied {
			newest = r
		}
		term = max(term, all[s].Term)
	}
	// A node that is itself being refilled reports term 0, and does not count.
	unheard := slices.DeleteFunc(slices.Clone(newest.Voters), func(id string) bool {
		return reports[id] != nil && reports[id][s].Term > 0
	})
	if len(newest.Voters) == 0 || len(unheard) > len(newest.Voters)/2 {
		return 0, fmt.Errorf("too few voters of shard %d respond", s)
	}
	return term, nil
}
