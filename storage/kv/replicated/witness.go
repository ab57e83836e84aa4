package replicated

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// A member that is started from an older copy of its disk has forgotten entries that it has confirmed. With a member that has
// missed them, it could elect a leader that lacks them. So members remember how far the others have applied their logs, and
// remind each other of that regularly and before each election. One that has less is outdated: it has no part in the elections of
// a shard until it has caught up with a leader that was elected without it.

var errOutdated = errors.New("an outdated member has no part in elections")

// keyWitness and the id of a member is the key of its positions, in the control shard of Config.Log.
const keyWitness = "Witness "

// positions has a position for each shard.
type positions []uint64

func (p positions) append(m peer.Message) peer.Message { return m.Uint(uint64(len(p))).Uint(p...) }

func decodePositions(d *peer.Decoder) positions {
	p := make(positions, d.Len())
	for i := range p {
		p[i] = d.Uint()
	}
	return p
}

// witnessed returns what a member is known to have applied; nothing if it was never heard.
func (st *Store) witnessed(id string) positions {
	v, err := st.cfg.Log.Get(st.life, kv.Control, []byte(keyWitness+id))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		st.fail(err)
	}
	return decodePositions(&peer.Decoder{Rest: v.Data})
}

// recall compares this member's logs with what another member has seen it apply. Applied entries are never taken back.
func (st *Store) recall(witness string, seen positions) {
	for s, g := range st.groups[:min(len(seen), len(st.groups))] {
		have := max(g.raft.LastIndex(), g.applied.Load())
		if have >= seen[s] {
			continue
		}
		st.recalling.Lock()
		defer st.recalling.Unlock()
		if !slices.ContainsFunc(st.groups, func(g *group) bool { return g.outdated.Load() }) {
			st.cfg.Logger.Error("this member was started from an older copy of its folder; it does not vote until it has caught up",
				"shard", s, "entries", have, "before", seen[s], "witness", witness)
			for _, g := range st.groups { // nobody may have seen its last entries of the other shards
				g.outdated.Store(true)
			}
		}
		g.outdated.Store(true)
		return
	}
}

// remind exchanges with a member what each has seen of the other. It returns what that one has applied, and whether it is
// outdated in this shard. The fields follow those of opProgress; the version before ignores them and sends none.
func (g *group) remind(id string) (applied positions, outdated bool, err error) {
	ctx, cancel := context.WithTimeout(g.st.life, 2*g.st.cfg.Election)
	defer cancel()
	d := g.call(ctx, id, g.st.witnessed(id).append(g.request(opProgress)))
	if decodeProgress(d); len(d.Rest) > 0 {
		g.st.recall(id, decodePositions(d))
		applied, outdated = decodePositions(d), d.Bool()
	}
	return applied, outdated, errors.Join(d.Err, g.st.Err())
}

func (g *group) serveProgress(caller string, d *peer.Decoder) ([]byte, error) {
	m := peer.Message{}.Uint(g.raft.CurrentTerm(), g.applied.Load()).Bool(g.stalled())
	if len(d.Rest) == 0 {
		return m, nil
	}
	g.st.recall(caller, decodePositions(d))
	m = g.st.witnessed(caller).append(m)
	return g.st.applied().append(m).Bool(g.outdated.Load()), errors.Join(d.Err, g.st.Err())
}

func (st *Store) applied() (p positions) {
	for _, g := range st.groups {
		p = append(p, g.applied.Load())
	}
	return p
}

// mayAsk returns nil if this member may ask another for its pre-vote. Only a leader that passes its lead on skips those,
// and it gives the candidate its log first. Of two voters each has all commits, so the vote of an outdated one does no harm.
func (g *group) mayAsk(id string) error {
	select {
	case <-g.st.opened:
	default:
		return errNotLeader
	}
	_, outdated, err := g.remind(id)
	if g.outdated.Load() || outdated && len(g.voters()) > 2 {
		return errOutdated
	}
	return err
}

// witness records how far the other members are, and notices when this one is no longer outdated.
func (st *Store) witness() {
	control := st.groups[kv.Control]
	for peer.Sleep(st.life, peer.UntilTick(2*st.cfg.Election)) {
		var all sync.WaitGroup
		for _, s := range control.servers() {
			if id := string(s.ID); id != st.id {
				all.Go(func() {
					if applied, _, err := control.remind(id); err == nil {
						st.record(id, applied)
					}
				})
			}
		}
		for _, g := range st.groups {
			if g.outdated.Load() {
				all.Go(func() { g.outdated.Store(g.catchUp(st.life) != nil) })
			}
		}
		all.Wait()
	}
}

func (st *Store) record(id string, applied positions) {
	before := st.witnessed(id)
	for s := range min(len(before), len(applied)) {
		applied[s] = max(applied[s], before[s])
	}
	if len(applied) > 0 && !slices.Equal(applied, before) {
		b := new(kv.Batch)
		b.Put([]byte(keyWitness+id), applied.append(nil))
		_, _ = st.cfg.Log.Commit(st.life, kv.Control, b) // the next round tries again
	}
}
