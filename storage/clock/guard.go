// Package clock detects clock skew and clock jumps. A wrong clock could expire objects or Object Lock retention early,
// which cannot be undone. So expiration is paused while the clock is untrusted (see kv.Time.Untrusted).
//
// A [Guard] keeps a "steady time", which advances with the monotonic clock and is saved in the metadata store. A wall
// clock that differs from the steady time has jumped. Nodes also compare their clocks. Only a node whose clock has not
// jumped can vouch for another, so a simultaneous jump on all nodes is detected too.
//
// # Guarantees
//
//   - Every reading compares the two clocks, so no decision falls between a jump and its detection.
//   - After startup, a node's clock is untrusted until a majority of the nodes agrees with it.
//   - A restart does not restore trust. The clock is trusted again when it returns to the expected time, when a
//     majority vouches for it, or after [Guard.Confirm].
//
// # Dependencies
//
// The package needs the control shard. It knows neither how nodes call each other nor what expires.
package clock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
)

const (
	// Tolerance is the largest clock jump, and the largest skew between two nodes, at which a clock stays trusted.
	Tolerance = 5 * time.Minute
	// MaxDowntime is the longest server downtime after which the clock is still trusted.
	MaxDowntime = 7 * 24 * time.Hour

	// slew limits how fast the steady time catches up with a tolerated jump: by 1/slew of the elapsed time. Many small
	// jumps therefore add up and are detected.
	slew = 100
	// noise is the largest clock difference that is ignored.
	noise = time.Second
	// firstComparison is the grace period after startup during which Status does not report ErrNotCompared.
	firstComparison = 30 * time.Second
)

// The reasons why a clock is untrusted. Each message continues a sentence that starts with "the clock".
var (
	ErrJumped      = errors.New("has jumped, or the server was stopped for more than a week")
	ErrNotCompared = errors.New("has not been compared with those of a majority of the nodes")
	ErrDisputed    = errors.New("does not agree with a majority of the nodes")
	ErrOutvoted    = errors.New("differs from that of the majority")
)

// Config configures a Guard.
type Config struct {
	Store kv.Store
	Node  string // id of this server
	// SamplePeers returns the results of Guard.Sample of the other nodes that respond, and the number of all other
	// nodes.
	SamplePeers func(context.Context) (samples []Sample, others int)
	Machine     Machine
	Logger      *slog.Logger
}

// Guard watches the clock of one server. It is safe for concurrent use.
type Guard struct {
	cfg    Config
	opened time.Duration // monotonic clock reading at Open

	checking lock.Mutex // serializes Check and Confirm, and guards the next fields
	checked  uptime
	saved    record
	logged   bool // the loss of trust has been logged

	mu        sync.RWMutex
	origin    time.Time // the steady time when the monotonic clock was zero
	corrected time.Time
	verdict   error // result of the last comparison
	confirmed bool  // the operator confirmed the clock, and no majority has agreed with it since
	lagging   bool  // see kv.Time.Lagging
}

// Open loads the state saved by earlier runs and performs the first Check. The caller must call Run.
func Open(ctx context.Context, cfg Config) (*Guard, error) {
	g := &Guard{cfg: cfg, verdict: ErrNotCompared}
	if err := g.load(ctx); err != nil {
		return nil, fmt.Errorf("clock: read the time of the last start: %w", err)
	}
	g.Check(ctx)
	return g, nil
}

// Run calls Check every few seconds until ctx is done.
func (g *Guard) Run(ctx context.Context) {
	for others := 0; ; others = g.Check(ctx) {
		pause := 5 * time.Second
		if g.Time().Untrusted != nil {
			pause = time.Second / 2
		}
		select {
		case <-ctx.Done():
			return
		// Each check calls every other node, so larger clusters check less often.
		case <-time.After(pause * time.Duration(1+others/16)):
		}
	}
}

// read returns the wall clock, the steady time, and how far the wall clock is ahead. The caller holds g.mu.
func (g *Guard) read() (wall, steady time.Time, ahead time.Duration) {
	wall, monotonic := g.cfg.Machine.Clocks()
	steady = g.origin.Add(monotonic)
	return wall, steady, wall.Sub(steady)
}

// Time returns the time now.
func (g *Guard) Time() kv.Time {
	g.mu.RLock()
	defer g.mu.RUnlock()
	wall, steady, ahead := g.read()
	// Earliest and Latest bound the true time. They start at the wall clock.
	t := kv.TrustedTime(wall)
	t.Untrusted, t.Corrected = g.verdict, g.corrected
	switch {
	case errors.Is(g.verdict, ErrOutvoted): // the steady time agrees with the majority
		t.Steady, t.Latest = steady, steady
	case ahead > noise:
		t.Steady, t.Earliest = steady, steady
	case ahead < -noise:
		t.Steady, t.Latest = steady, steady
	}
	if ahead.Abs() > Tolerance && !errors.Is(g.verdict, ErrOutvoted) {
		t.Untrusted = ErrJumped
	}
	if t.Untrusted != nil {
		// A zero Earliest keeps anything from expiring.
		t.Earliest, t.Lagging = time.Time{}, g.lagging
	}
	return t
}

// Status describes an untrusted clock. The JSON names are part of the wire format between nodes.
type Status struct {
	Untrusted string    `json:"doubt,omitempty"` // completes "the clock"; empty if the clock is trusted
	Outvoted  bool      `json:"outvoted,omitempty"`
	Wall      time.Time `json:"wall,omitzero"`
	Expected  time.Time `json:"expected,omitzero"`
}

// Status returns the state of the clock for the operator.
func (g *Guard) Status() Status {
	t := g.Time()
	wall, monotonic := g.cfg.Machine.Clocks()
	s := Status{Outvoted: errors.Is(t.Untrusted, ErrOutvoted), Wall: wall.UTC(), Expected: t.Steady.UTC()}
	if t.Untrusted != nil && (!errors.Is(t.Untrusted, ErrNotCompared) || monotonic-g.opened > firstComparison) {
		s.Untrusted = t.Untrusted.Error()
	}
	return s
}

// Check compares the clock with those of the other nodes, and records the time if that is due. It returns the number of
// the other nodes.
func (g *Guard) Check(ctx context.Context) int {
	g.checking.Lock()
	defer g.checking.Unlock()
	samples, others := g.cfg.SamplePeers(ctx)
	g.mu.Lock()
	g.advance()
	g.compare(samples, others)
	g.mu.Unlock()
	if s := g.Status(); s.Untrusted != "" && !g.logged {
		g.cfg.Logger.Error("the clock "+s.Untrusted+"; automatic expiration is paused", "expected", s.Expected)
		g.logged = true
	} else if s.Untrusted == "" && g.logged {
		g.cfg.Logger.Info("the clock is trusted again")
		g.logged = false
	}
	if err := g.save(ctx); err != nil {
		g.cfg.Logger.Debug("cannot record the current time", "err", err) // the status reports metadata store failures
	}
	return others
}

// advance adds to the steady time the intervals that the monotonic clock misses: suspends, stops and tolerated jumps.
func (g *Guard) advance() {
	now := readUptime(g.cfg.Machine)
	passed := now.monotonic - g.checked.monotonic
	// The boot clock counts suspended time, and the monotonic clock does not.
	if asleep := now.sinceBoot - g.checked.sinceBoot - passed; noise < asleep && asleep <= MaxDowntime {
		g.origin = g.origin.Add(asleep)
	}
	g.checked = now
	switch wall, _, ahead := g.read(); {
	// The steady time omits a downtime that looked implausible at startup. The wall clock now gives a plausible one.
	case g.lagging && plausibleStop(ahead):
		g.correct(wall)
	case ahead.Abs() <= Tolerance:
		g.origin = g.origin.Add(max(-passed/slew, min(ahead, passed/slew)))
	}
}

func plausibleStop(d time.Duration) bool { return -Tolerance <= d && d <= MaxDowntime }

// correct sets the steady time. The caller has the lock mu.
func (g *Guard) correct(to time.Time) {
	_, monotonic := g.cfg.Machine.Clocks()
	origin := to.Add(-monotonic)
	if origin.Sub(g.origin).Abs() > Tolerance {
		g.corrected = time.Now()
	}
	g.origin, g.lagging = origin, false
}

// Confirm records the operator's statement that this server's clock is correct, which extends to the nodes that agree
// with it. It changes nothing if the clock is trusted. The error is ErrOutvoted, or a metadata store error, in which
// case the next Check retries the save.
func (g *Guard) Confirm(ctx context.Context) error {
	wall, monotonic := g.cfg.Machine.Clocks() // the time that the operator means, even if the clock jumps again
	g.Check(ctx)
	g.checking.Lock()
	defer g.checking.Unlock()
	if doubt := g.Time().Untrusted; doubt == nil || errors.Is(doubt, ErrOutvoted) {
		return doubt
	}
	g.mu.Lock()
	_, later := g.cfg.Machine.Clocks()
	g.correct(wall.Add(later - monotonic))
	g.verdict, g.confirmed = nil, true
	g.mu.Unlock()
	g.cfg.Logger.Warn("the operator has confirmed the clock")
	return g.save(ctx)
}
