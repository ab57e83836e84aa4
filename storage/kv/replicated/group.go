package replicated

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// retryPause is the time between two attempts to reach a leader or a follower.
const retryPause = 20 * time.Millisecond

// errNotLeader means that a node does not lead the shard, or not yet. The request had no effect.
var errNotLeader = errors.New("no leader")

// group is this node's replica of one shard.
type group struct {
	st      *Store
	shard   kv.Shard
	raft    *raft.Raft
	started chan struct{} // closed when raft is set
	log     *logStore
	inbox   chan raft.RPC
	futures atomic.Int64 // number of Raft futures that are being waited for

	applied  atomic.Uint64 // log index of the last entry applied to the state
	moved    signal        // fires when applied advances
	appended signal        // fires when entries from a leader were appended
	applying stopwatch

	prefetching atomic.Int32 // number of running prefetches

	leading          atomic.Pointer[leadership] // the last term in which this node was elected
	committed        atomic.Pointer[readPoint]  // the latest commit that a leader has reported
	reading          reading
	campaign         campaign
	packer           packer
	importing        contextMutex
	received         received
	digest           atomic.Pointer[digest]
	outdated         atomic.Bool               // the replica may have been restored from an older copy; see witness.go
	requiredPosition atomic.Uint64             // while outdated: the position that another node saw this node apply
	resumes          atomic.Pointer[time.Time] // see Pause
	savedCommitted   entryID                   // see saveCommitted
	unverified       uint64                    // index of the entry that verifyHistory has yet to compare

	mu        sync.Mutex
	proposals map[proposalID]*proposal
	term      uint64 // term of the last entry that was applied
	// lastApplied is the latest entry that was ever applied, also before a restart; see diverged.go.
	lastApplied entryID
}

func openGroup(st *Store, s kv.Shard) (*group, error) {
	g := &group{
		st: st, shard: s, started: make(chan struct{}), inbox: make(chan raft.RPC, 64),
		importing: make(contextMutex, 1),
		proposals: make(map[proposalID]*proposal),
	}
	g.reading.requesting = make(contextMutex, 1)
	var err error
	if g.log, err = openLog(st, s); err != nil {
		return nil, err
	}
	g.log.arriving = g.prefetch
	position := st.cfg.State.Position(s)
	if from := g.log.snapshot.Load().Index; position < from {
		return nil, fmt.Errorf("%w: it ends at entry %d, and the log begins at %d", ErrMismatch, position, from)
	}
	if term, err := g.log.GetUint64([]byte(keyTerm)); err != nil {
		return nil, err
	} else if term == 0 && (position > 0 || st.cfg.State.Index(s) > 0) {
		return nil, fmt.Errorf("%w: the log is empty", ErrMismatch)
	}
	g.applied.Store(position)
	if err := g.loadCommitted(); err != nil {
		return nil, err
	}

	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.NoLegacyTelemetry = raft.ServerID(st.id), hclog.NewNullLogger(), true
	c.HeartbeatTimeout, c.ElectionTimeout, c.CommitTimeout = st.cfg.Election, st.cfg.Election, st.cfg.Election
	c.LeaderLeaseTimeout = st.cfg.Election - 1 // see checkLeader
	// A snapshot costs a sync. At each start the library reads the entries after the snapshot twice.
	c.SnapshotThreshold, c.SnapshotInterval = min(st.cfg.Kept, 256), 4*st.cfg.Election
	c.MaxAppendEntries = entriesPerSync
	c.TrailingLogs = math.MaxUint64 // see trimLogs
	c.NoSnapshotRestoreOnStart, c.ShutdownOnRemove = true, false
	if g.raft, err = raft.NewRaft(c, machine{g}, g.log, g.log, g.log, transport{g}); err != nil {
		return nil, err
	}
	g.raft.RegisterObserver(raft.NewObserver(nil, false, g.observe))
	close(g.started)
	// A sole voter need not wait for an election timeout.
	if voters := g.voters(); len(voters) == 1 && voters[0] == st.id {
		g.checkLeader()
	}
	return g, nil
}

// run does the work of a leader whenever this node leads the shard.
func (g *group) run() {
	defer g.shutdown()
	for {
		var again <-chan time.Time
		if term := g.raft.CurrentTerm(); g.leads(term) {
			pause := peer.UntilTick(g.st.cfg.Election)
			// Run again soon if the term's first command has not committed, or a membership change was just made.
			if l := g.leadership(term); !g.begin(l) || g.reconfigure(l) {
				pause = retryPause
			}
			again = time.After(pause)
		}
		select {
		case <-g.raft.LeaderCh():
		case <-again:
		case <-g.st.lifetime.Done():
			return
		}
	}
}

// leads reports whether this node is the leader in the given term, which the caller must have observed before the call.
func (g *group) leads(term uint64) bool {
	return g.raft.State() == raft.Leader && g.raft.CurrentTerm() == term && g.st.Err() == nil
}

// leader returns the node that this node believes to be the leader; "" if there is none.
func (g *group) leader() string {
	_, id := g.raft.LeaderWithID()
	return string(id)
}

func (g *group) servers() []raft.Server { return g.raft.GetConfiguration().Configuration().Servers }

func (g *group) voters() (ids []string) {
	for _, s := range g.servers() {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

// await runs f, which waits for a future of the Raft library, until ctx is done or the node stops.
func (g *group) await(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	g.futures.Add(1)
	go func() {
		defer g.futures.Add(-1)
		if g.st.Err() == nil {
			done <- f()
		}
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-g.st.lifetime.Done():
		return g.st.Err()
	}
}

// succeeds reports whether a future of the library ends without an error.
func (g *group) succeeds(f raft.Future) bool { return g.await(g.st.lifetime, f.Error) == nil }

// shutdown stops the Raft library. A stopped library never completes the futures that it has queued, so shutdown first
// waits for them: a leader that sends nothing steps down within Config.Election.
func (g *group) shutdown() {
	for end := time.Now().Add(4 * g.st.cfg.Election); g.futures.Load() > 0 && time.Now().Before(end); {
		time.Sleep(retryPause)
	}
	_ = g.raft.Shutdown().Error() // always nil
}

// unavailable returns the error for an operation that has changed nothing. ctx is the caller's.
func (g *group) unavailable(ctx context.Context) error {
	if err := errors.Join(g.st.Err(), ctx.Err()); err != nil {
		return err
	}
	return fmt.Errorf("%w: shard %d", kv.ErrUnavailable, g.shard)
}

// stopwatch measures how long a write to the disk has been running.
type stopwatch struct{ since atomic.Pointer[time.Time] }

func (s *stopwatch) start() { s.since.Store(new(time.Now())) }
func (s *stopwatch) stop()  { s.since.Store(nil) }

func (s *stopwatch) elapsed() time.Duration {
	if t := s.since.Load(); t != nil {
		return time.Since(*t)
	}
	return 0
}

// stalled reports whether this node's disk hangs or is full.
func (g *group) stalled() bool {
	return max(g.applying.elapsed(), g.log.writing.elapsed()) > g.st.cfg.Timeout/5
}
