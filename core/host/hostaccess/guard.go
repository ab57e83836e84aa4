// Package hostaccess authorizes a compute-only host's reads and writes of the metadata store. The host may be
// compromised, so the node that serves a request checks it, and denies whatever no rule allows. A host's "share" is the
// subset of rows that is replicated to it; see package share.
//
// # Guarantees
//
//   - A host can read its share and the key prefixes listed in read.go, but no object index shard.
//   - Any other instance, volume or snapshot is redacted to little more than its location or size. That is enough for a
//     host to clean up after a resource has moved away.
//   - An existing row never appears to be absent: a denied read or scan fails instead of omitting rows.
//   - A host can write only its lease and the rows listed in write.go, which record the network state that it has
//     applied. It reports everything else through package hostapi.
//   - A change is validated against the revision on which the commit is conditional. So an approval that is based on
//     an outdated revision has no effect: the commit fails.
//   - A batch cannot have a condition on a row that the host may not read. Otherwise the commit's outcome would leak
//     information about that row.
//   - Authorizing a lease renewal needs no read, unless the lease exceeds Config.MaxLease.
//
// SECURITY.md lists what a hostile host can still do.
//
// # Dependencies
//
// The package knows the keys and records of all rows that hosts use. It must not depend on how nodes call each other.
package hostaccess

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// ErrRefused means that a host has asked for more than its work needs. Nothing was read or changed.
var ErrRefused = errors.New("a compute-only node may not")

func refuse(verb string, key []byte) error {
	return fmt.Errorf("%w %s the row %.80q; use a storage node", ErrRefused, verb, key)
}

// Replica is this node's copy of the metadata store, which may lag.
type Replica interface {
	Get(ctx context.Context, s kv.Shard, key []byte) (kv.Value, error)
	View(ctx context.Context, s kv.Shard) (kv.View, error)
	Index(kv.Shard) kv.Index
}

// Config holds the dependencies and settings of a Guard.
type Config struct {
	Store    kv.Store
	Replica  Replica
	Router   *share.Router
	MaxLease time.Duration // the longest lease that a host may take
	Logger   *slog.Logger
}

// Guard implements remote.Guard. It is safe for concurrent use.
type Guard struct {
	cfg      Config
	readable []family
	writable []writeRule
	served   *lru.Cache[service, time.Time] // see Serves

	commits  sync.Map       // host -> *rate.Limiter
	refusals rate.Sometimes // rate limit of the log
	refused  atomic.Int64
}

// New returns a Guard.
func New(c Config) *Guard {
	served, _ := lru.New[service, time.Time](maxServed) // fails only for a size below 1
	return &Guard{
		cfg: c, readable: families(), writable: writeRules(), served: served,
		refusals: rate.Sometimes{First: 10, Interval: 10 * time.Second},
	}
}

// call is one request of a host. As a records.Reader, it reads the control shard without any check.
type call struct {
	*Guard
	ctx     context.Context
	host    string
	shard   kv.Shard
	control kv.View // if nil, the call reads the replica
}

func (c *call) Get(key []byte) (kv.Value, error) {
	if c.control != nil {
		return c.control.Get(key)
	}
	return c.cfg.Replica.Get(c.ctx, kv.Control, key)
}

// logRefusal logs a refusal, and returns err.
func (c *call) logRefusal(err error) error {
	if errors.Is(err, ErrRefused) {
		total := c.refused.Add(1)
		c.refusals.Do(func() {
			c.cfg.Logger.Warn("refused a request from a compute-only node", "node", c.host, "shard", c.shard,
				"err", err, "total", total)
		})
	}
	return err
}

// Commit returns nil if a host may commit a batch, a *kv.ConditionError if the batch is out of date, or ErrRefused.
func (g *Guard) Commit(ctx context.Context, host string, s kv.Shard, b *kv.Batch) error {
	c := call{Guard: g, ctx: ctx, host: host, shard: s}
	if err := b.Validate(); err != nil {
		return err
	}
	// An approval based on the local replica is final. A refusal is checked again with a consistent read.
	if err := c.pace(b.Len()); err != nil || c.checkBatch(b) == nil {
		return c.logRefusal(err)
	}
	return kv.Read(ctx, g.cfg.Store, kv.Control, func(v kv.View) error { // the replica may be behind the host
		c.control = v
		return c.logRefusal(c.checkBatch(b))
	})
}

// commitRate limits a host's commits in bytes per second, and commitBurst is the maximum batch size. The limits exist
// because these commits share a log with all lease renewals. Batches up to smallBatch, which is larger than a renewal,
// are not throttled.
const commitRate, commitBurst, smallBatch = 1 << 20, 2 << 20, 512

// pace waits until the host's rate limit allows a commit of size bytes.
func (c *call) pace(size int) error {
	if size <= smallBatch {
		return nil
	} else if size > commitBurst {
		return fmt.Errorf("%w commit %d bytes", ErrRefused, size)
	}
	limiter, _ := c.commits.LoadOrStore(c.host, rate.NewLimiter(commitRate, commitBurst))
	return limiter.(*rate.Limiter).WaitN(c.ctx, size)
}

// Get reads a row for a host, or returns ErrRefused.
func (g *Guard) Get(ctx context.Context, host string, s kv.Shard, key []byte) (kv.Value, error) {
	if s != kv.Control {
		return kv.Value{}, (&call{Guard: g, host: host, shard: s}).logRefusal(refuse("read", key))
	}
	v, err := g.cfg.Store.Get(ctx, s, key) // read before checking, so that the replica has caught up with the host
	return (&call{Guard: g, ctx: ctx, host: host, shard: s}).filter(key, v, err)
}

// Events always returns ErrRefused: a host may watch only its share, not all commits.
func (g *Guard) Events(ctx context.Context, host string, s kv.Shard, _ []kv.Event) ([]kv.Event, error) {
	c := call{Guard: g, ctx: ctx, host: host, shard: s}
	return nil, c.logRefusal(fmt.Errorf("%w watch all commits", ErrRefused))
}

// View returns a view whose reads fail with ErrRefused unless the host may make them. A scan is refused as a whole.
func (g *Guard) View(ctx context.Context, host string, s kv.Shard, v kv.View) kv.View {
	guarded := &view{v, call{Guard: g, ctx: ctx, host: host, shard: s}}
	if s == kv.Control {
		guarded.call.control = v
	}
	return guarded
}

type view struct {
	kv.View
	call call
}

func (v *view) Get(key []byte) (kv.Value, error) {
	value, err := v.View.Get(key)
	return v.call.filter(key, value, err)
}

func (v *view) Scan(o kv.ScanOptions) kv.Iterator {
	if err := v.call.logRefusal(v.call.checkScan(o)); err != nil {
		return failedScan{err}
	}
	return v.View.Scan(o)
}

// failedScan is an iterator without rows.
type failedScan struct{ err error }

func (failedScan) First() bool        { return false }
func (failedScan) Last() bool         { return false }
func (failedScan) Next() bool         { return false }
func (failedScan) Prev() bool         { return false }
func (failedScan) SeekGE([]byte) bool { return false }
func (failedScan) SeekLT([]byte) bool { return false }
func (failedScan) Valid() bool        { return false }
func (failedScan) Key() []byte        { return nil }
func (failedScan) Value() []byte      { return nil }
func (failedScan) Revision() kv.Index { return 0 }
func (f failedScan) Close() error     { return f.err }
