// Package bloblease keeps garbage collection from deleting blobs that a request is reading or writing on any node.
//
// The problem: an object can be replaced while a slow client is still reading it, and the blobs of an upload exist long
// before a record refers to them. In both cases no record refers to blobs that must stay. A request cannot afford a
// commit to say so, and the garbage collector may run on another node.
//
// It guarantees these invariants:
//
//   - A lease is visible to the garbage collector of the same node from the moment it is acquired.
//   - The other nodes see the lease within a quarter of the grace period, as long as its node can commit. The blobs of
//     a replaced version stay for a whole grace period in any case, so a reader's lease arrives in time.
//   - The leases of readers expire a grace period after their node last renewed them. At worst, a read fails.
//   - The leases of writers never expire, because an unreachable node may come back and commit a record that refers to
//     the blobs. Only [Table.Revoke] removes them.
//
// The steps: a request acquires its leases in memory before it opens or creates a blob, and releases them when the body
// is closed or the record is committed. Four times per grace period, each node of a cluster writes all of its leases to
// one row of the control shard:
//
//	schema | time of the renewal in Unix milliseconds | leases
//
// The garbage collector loads these rows before it decides. A write that began after a node's last renewal is in no row
// yet, so the garbage collector treats an unreferenced blob as an orphan only if [Snapshot.AsOf] is a grace period
// later than the time at which the blob was first found unreferenced.
//
// The grace period alone would be simpler, but it would have to be longer than the slowest download and upload, and
// clients set that limit. A row for each lease would cost every large read two commits.
//
// It needs the control shard, and steady times (see kv.Time) that differ by less than the grace period. It must not
// depend on records, blobs or requests.
package bloblease

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config configures a Table.
type Config struct {
	Store       kv.Store
	Node        string        // name of this node; empty if no other node can ever use the metadata store
	Grace       time.Duration // how long blobs are kept after their version is deleted
	Logger      *slog.Logger
	Controllers *controller.Metrics // may be nil
}

// Table holds the blob leases of this node. It is safe for concurrent use.
type Table struct {
	cfg Config

	mu      sync.Mutex
	holders map[lease]int // number of requests that hold each lease
}

// New returns an empty table. The caller must call Renew before the first write, and then Run.
func New(cfg Config) *Table { return &Table{cfg: cfg, holders: map[lease]int{}} }

// Shared reports whether other nodes may be using the metadata store. A server can join a cluster while it runs.
func (t *Table) Shared() bool {
	store, knows := t.cfg.Store.(kv.Shared)
	return t.cfg.Node != "" && !(knows && store.Standalone())
}

// Run renews the leases of this node until ctx is done.
func (t *Table) Run(ctx context.Context) {
	period := max(t.cfg.Grace/4, 100*time.Millisecond)
	controller.New(controller.Config[controller.Singleton]{
		Name: "blob-leases", Reconcile: controller.Job(t.Renew),
		Sources:    []controller.Source[controller.Singleton]{controller.Every(period)},
		MaxBackoff: period, Logger: t.cfg.Logger, Metrics: t.cfg.Controllers,
	}).Run(ctx)
}

// Read identifies a version that a request is reading.
type Read struct {
	Bucket rows.BucketID
	Key    string // the key that the blobs were written for
	ID     rows.VersionID
}

func (r Read) leases() []lease {
	return []lease{newLease(leaseVersion, r.ID), keyLease(r.Bucket, r.Key)}
}

// AcquireRead protects the blobs of a version until ReleaseRead has been called as often as AcquireRead.
func (t *Table) AcquireRead(r Read) { t.add(r.leases(), 1) }

// ReleaseRead undoes one call of AcquireRead.
func (t *Table) ReleaseRead(r Read) { t.add(r.leases(), -1) }

// AcquireWrite protects the blobs whose back reference has the given write ID.
func (t *Table) AcquireWrite(id rows.VersionID) { t.add([]lease{newLease(leaseWrite, id)}, 1) }

// ReleaseWrite undoes AcquireWrite. Call it only once the write has committed or can no longer commit.
func (t *Table) ReleaseWrite(id rows.VersionID) { t.add([]lease{newLease(leaseWrite, id)}, -1) }

// Len returns the number of leases that requests on this node hold.
func (t *Table) Len() int { return len(t.all()) }

// Revoke removes the leases of a node that was removed from the cluster and can no longer commit.
func (t *Table) Revoke(ctx context.Context, node string) error {
	var b kv.Batch
	b.Delete([]byte(rows.CtlLeases + node))
	_, err := t.cfg.Store.Commit(ctx, kv.Control, &b)
	return err
}

// RevokeIf calls Revoke for the nodes that have a row and for which match is true.
func (t *Table) RevokeIf(ctx context.Context, match func(node string) bool) error {
	return kv.Read(ctx, t.cfg.Store, kv.Control, func(v kv.View) (err error) {
		it := v.Scan(kv.ScanOptions{Lower: []byte(rows.CtlLeases), Upper: keys.PrefixEnd([]byte(rows.CtlLeases))})
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			if node := string(it.Key()[len(rows.CtlLeases):]); match(node) {
				err = t.Revoke(ctx, node)
			}
		}
		return errors.Join(err, it.Close())
	})
}

// Snapshot holds the leases that the other nodes last renewed, and the current leases of this node.
type Snapshot struct {
	AsOf time.Time // the oldest renewal; writes that began later may be missing

	local  *Table
	remote map[lease]bool
}

// ReadsVersion reports whether a request is reading the version with the given ID.
func (s Snapshot) ReadsVersion(id rows.VersionID) bool { return s.has(newLease(leaseVersion, id)) }

// ReadsKey reports whether a request is reading any version whose blobs were written for a key.
func (s Snapshot) ReadsKey(b rows.BucketID, key string) bool { return s.has(keyLease(b, key)) }

// Writes reports whether the write with the given ID may still commit.
func (s Snapshot) Writes(id rows.VersionID) bool { return s.has(newLease(leaseWrite, id)) }

func (s Snapshot) has(l lease) bool { return s.remote[l] || s.local.has(l) }

func keyLease(b rows.BucketID, key string) lease {
	return newLease(leaseKey, xxh3.HashString128Seed(key, uint64(b)).Bytes())
}

// lease is a kind and an ID, as they are stored.
type lease [1 + len(rows.VersionID{})]byte

// The lease kinds.
const (
	leaseWrite   = 'w' // a write whose rows are not committed yet
	leaseVersion = 'v' // a version that is being read
	leaseKey     = 'k' // a key that is being read; a blob's back reference does not name its version
)

func newLease(kind byte, id rows.VersionID) (l lease) {
	l[0] = kind
	copy(l[1:], id[:])
	return l
}

func (t *Table) add(leases []lease, n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range leases {
		if t.holders[l] += n; t.holders[l] <= 0 {
			delete(t.holders, l)
		}
	}
}

func (t *Table) has(l lease) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.holders[l] > 0
}

func (t *Table) all() []lease {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.holders))
}

// Renew publishes this node's leases in its control shard row. It does nothing unless the metadata store is shared.
func (t *Table) Renew(ctx context.Context) error {
	if !t.Shared() {
		return nil
	}
	row := binary.BigEndian.AppendUint64([]byte{rows.Schema}, uint64(kv.TimeOf(t.cfg.Store).Steady.UnixMilli()))
	for _, l := range t.all() {
		row = append(row, l[:]...)
	}
	var b kv.Batch
	b.Put([]byte(rows.CtlLeases+t.cfg.Node), row)
	// Use reserved space, so that leases are renewed even when the metadata store is full.
	_, err := t.cfg.Store.Commit(kv.WithReserve(ctx, kv.ReserveAll), kv.Control, &b)
	return err
}

// Load reads the leases of the other nodes. The leases of readers expire a grace period after their renewal. The leases
// of writers never expire.
func (t *Table) Load(ctx context.Context) (Snapshot, error) {
	now, steady := time.Now(), kv.TimeOf(t.cfg.Store).Steady
	snap := Snapshot{local: t, AsOf: now}
	if !t.Shared() {
		return snap, nil
	}
	view, err := t.cfg.Store.View(ctx, kv.Control)
	if err != nil {
		return snap, err
	}
	defer view.Close()
	snap.remote = make(map[lease]bool)
	it := view.Scan(kv.ScanOptions{Lower: []byte(rows.CtlLeases), Upper: keys.PrefixEnd([]byte(rows.CtlLeases))})
	for ok := it.First(); ok; ok = it.Next() {
		if string(it.Key()) == rows.CtlLeases+t.cfg.Node {
			continue
		}
		row, err := rows.Open(it.Value())
		// The row is an 8-byte timestamp followed by whole leases.
		if err != nil || len(row)%len(lease{}) != 8 {
			return snap, errors.Join(fmt.Errorf("bloblease: row %q: %w", it.Key(), cmp.Or(err, rows.ErrMalformed)),
				it.Close())
		}
		renewed := now.Add(time.UnixMilli(int64(binary.BigEndian.Uint64(row))).Sub(steady)) // on the monotonic clock
		if renewed.Before(snap.AsOf) {
			snap.AsOf = renewed
		}
		expired := time.Since(renewed) > t.cfg.Grace
		for l := range slices.Chunk(row[8:], len(lease{})) {
			if l[0] == leaseWrite || !expired {
				snap.remote[lease(l)] = true
			}
		}
	}
	return snap, it.Close()
}
