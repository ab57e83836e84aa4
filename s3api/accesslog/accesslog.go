// Package accesslog collects access log records of buckets and delivers them in batches as objects, like the server
// access logging of Amazon S3.
//
// Add never blocks, and memory is limited. Accounts share the memory, so a flood of requests to the buckets of one
// account loses only records of that account. The records for a destination are delivered in the order in which they
// were added. Close delivers the remaining ones. As in Amazon S3, delivery is best effort: records are lost if the
// process crashes or the destination refuses them. Refusals are logged.
//
// The package does not depend on HTTP. The caller determines the format of the records.
package accesslog

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/throttle"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// Config configures a Log.
type Config struct {
	Deliver  func(ctx context.Context, to *object.Logging, key string, records []byte) error
	Interval time.Duration // between deliveries; 0 is one minute
	Batch    int           // size in bytes at which a batch is delivered at once; 0 is 1 MiB
	Memory   int           // maximum size of all records in memory; an account gets at most half; 0 is 16 MiB
	Logger   *slog.Logger
}

// Log collects records and delivers them.
type Log struct {
	cfg  Config
	full chan struct{} // signals that a batch is full
	stop context.CancelFunc
	done sync.WaitGroup

	memory  *throttle.Pool[string] // by the account of the logged bucket
	dropped atomic.Int64           // number of dropped records

	mu struct {
		sync.Mutex
		batches map[destination]*batch
		bytes   map[string]int // total size of the batches, by account
		warned  int64          // dropped records that have been logged
		closed  bool
	}
}

// destination identifies a batch by its target.
type destination struct {
	account                string
	source, target, prefix string
	keys                   object.LogKeys
	day                    string // date of the requests, if it is part of the key
}

type batch struct {
	to      *object.Logging
	day     time.Time
	records []byte
}

// New returns a Log and starts its worker. The caller must call Close.
func New(cfg Config) *Log {
	if cfg.Interval == 0 {
		cfg.Interval = time.Minute
	}
	if cfg.Batch == 0 {
		cfg.Batch = 1 << 20
	}
	if cfg.Memory == 0 {
		cfg.Memory = 16 << 20
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	l := &Log{cfg: cfg, full: make(chan struct{}, 1), memory: throttle.NewPool[string](int64(cfg.Memory))}
	l.mu.batches, l.mu.bytes = map[destination]*batch{}, map[string]int{}
	ctx, stop := context.WithCancel(context.Background())
	l.stop = stop
	l.done.Go(func() { l.run(ctx) })
	return l
}

// Add adds a record, including its newline, for a request at a time.
func (l *Log) Add(to *object.Logging, at time.Time, record []byte) {
	d := destination{
		account: to.Source.Owner.AccountID, source: to.Source.Bucket, target: to.Target, prefix: to.Prefix,
		keys: to.Keys,
	}
	if to.Keys == object.LogKeysByEvent {
		d.day = at.UTC().Format(time.DateOnly)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.closed || !l.memory.Take(d.account, int64(len(record))) {
		l.dropped.Add(1)
		return
	}
	b := l.mu.batches[d]
	if b == nil {
		b = &batch{day: at}
		l.mu.batches[d] = b
	}
	b.to = to
	b.records = append(b.records, record...)
	l.mu.bytes[d.account] += len(record)
	if len(b.records) >= l.cfg.Batch || l.halfFull(d.account) {
		select {
		case l.full <- struct{}{}:
		default:
		}
	}
}

// halfFull reports whether the batches of an account are due because they fill half of what the account may hold. The
// caller holds l.mu.
func (l *Log) halfFull(account string) bool {
	// An account may hold half of Memory.
	return account != "" && l.mu.bytes[account] >= l.cfg.Memory/4
}

// Dropped returns the number of records that Add has dropped.
func (l *Log) Dropped() int64 { return l.dropped.Load() }

func (l *Log) run(ctx context.Context) {
	t := time.NewTicker(l.cfg.Interval)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			l.deliver(ctx, 0)
		case <-l.full:
			l.deliver(ctx, l.cfg.Batch)
		}
	}
}

// Flush delivers all records in memory.
func (l *Log) Flush(ctx context.Context) { l.deliver(ctx, 0) }

// Close stops the worker and delivers the remaining records. Records that are undelivered when ctx is done are lost.
func (l *Log) Close(ctx context.Context) {
	l.stop()
	l.done.Wait()
	l.mu.Lock()
	l.mu.closed = true
	l.mu.Unlock()
	l.deliver(ctx, 0)
	l.mu.Lock()
	defer l.mu.Unlock()
	lost := 0
	for _, n := range l.mu.bytes {
		lost += n
	}
	if lost > 0 {
		l.cfg.Logger.Warn("access log records were lost because delivery did not finish in time", "bytes", lost)
	}
}

// deliver delivers the batches whose size has reached least bytes, and all batches of accounts that have used half of
// their memory limit. Batches that fail because ctx is done are kept.
func (l *Log) deliver(ctx context.Context, least int) {
	l.mu.Lock()
	due := map[destination]*batch{}
	for d, b := range l.mu.batches {
		if len(b.records) >= least || l.halfFull(d.account) {
			due[d] = b
		}
	}
	for d, b := range due {
		delete(l.mu.batches, d)
		if l.mu.bytes[d.account] -= len(b.records); l.mu.bytes[d.account] == 0 {
			delete(l.mu.bytes, d.account)
		}
	}
	dropped := l.Dropped() - l.mu.warned
	l.mu.warned += dropped
	l.mu.Unlock()
	if dropped > 0 {
		l.cfg.Logger.Warn("access log records were dropped because too many were pending", "records", dropped)
	}
	for d, b := range due {
		err := l.cfg.Deliver(ctx, b.to, b.key(time.Now()), b.records)
		if err != nil && ctx.Err() != nil {
			l.putBack(d, b)
			continue
		}
		if err != nil {
			l.cfg.Logger.Warn("cannot deliver an access log",
				"source", b.to.Source.Bucket, "target", b.to.Target, "bytes",
				len(b.records), "err", err)
		}
		l.memory.Release(d.account, int64(len(b.records)))
	}
}

// putBack requeues a batch that was not delivered. Its records come before those that were added since.
func (l *Log) putBack(d destination, b *batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.bytes[d.account] += len(b.records)
	if later := l.mu.batches[d]; later != nil {
		b.records, b.to = append(b.records, later.records...), later.to
	}
	l.mu.batches[d] = b
}

// key returns the object key for a batch.
func (b *batch) key(now time.Time) string {
	var unique [8]byte
	_, _ = rand.Read(unique[:]) // never returns an error
	now = now.UTC()
	prefix := b.to.Prefix
	if b.to.Keys == object.LogKeysByEvent || b.to.Keys == object.LogKeysByDelivery {
		day := now
		if b.to.Keys == object.LogKeysByEvent {
			day = b.day.UTC()
		}
		prefix += b.to.Source.Owner.AccountID + "/" + b.to.Source.Region + "/" + b.to.Source.Bucket + "/" +
			day.Format("2006/01/02") + "/"
		// With EventTime partitioning, the timestamp in the key is midnight of the events' day.
		if b.to.Keys == object.LogKeysByEvent {
			now = day.Truncate(24 * time.Hour)
		}
	}
	return prefix + now.Format("2006-01-02-15-04-05-") + strings.ToUpper(hex.EncodeToString(unique[:]))
}
