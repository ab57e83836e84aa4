package metric

import (
	"context"
	"errors"
	"hash/crc32"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// Delay is how long after the end of a minute the server's own metrics of that minute are normally in the metadata
	// store.
	Delay = 15 * time.Second
	// spread is the time over which the nodes of a cluster spread their deliveries.
	spread = 10 * time.Second
	// stepTimeout limits each minute's collection, and separately its delivery.
	stepTimeout = 25 * time.Second
	// maxWaitingBytes limits the data buffered while the metadata store is unreachable. The oldest are dropped.
	maxWaitingBytes = 32 << 20
	// The limits of one Report.
	reportListings, reportBytes = 500, 512 << 10
)

// RecorderConfig holds the dependencies and settings of a Recorder.
type RecorderConfig struct {
	Node    string
	Store   kv.Store // only for the time, and to know whether the server is a cluster node
	Deliver Deliver
	Logger  *slog.Logger
	Metrics *controller.Metrics // may be nil
}

// Recorder gathers the metrics that a node observes, and delivers them once a minute. It is safe for concurrent use.
// Record and Collect do nothing on a nil *Recorder.
type Recorder struct {
	cfg RecorderConfig
	// phase staggers this node's periodic work relative to other nodes.
	phase time.Duration
	usage meter.Tally

	mu         sync.Mutex
	collectors map[*Collector]bool
	open       map[blockSlot]*blockBuilder
	blocks     []Block          // closed, the oldest first
	listings   map[hash]Listing // index entries (a source's metric names) not yet delivered
	listed     map[sourceNames]struct{}
	until      int64 // expiry of the entries in listed
}

type blockSlot struct {
	minute int64
	lane   uint8
}

// sourceNames identifies a source together with a list of its metrics.
type sourceNames struct {
	source hash
	names  uint32
}

// NewRecorder returns a Recorder that delivers nothing until Run or Flush is called.
func NewRecorder(cfg RecorderConfig) *Recorder {
	return &Recorder{
		cfg: cfg, phase: time.Duration(crc32.ChecksumIEEE([]byte(cfg.Node))) * time.Millisecond % day,
		collectors: map[*Collector]bool{}, open: map[blockSlot]*blockBuilder{}, listings: map[hash]Listing{},
		usage: meter.Tally{Store: cfg.Store},
	}
}

// Usage returns the billing counters, which the Recorder delivers with its metrics. A nil *Recorder returns nil.
func (r *Recorder) Usage() *meter.Tally {
	if r == nil {
		return nil
	}
	return &r.usage
}

// FlushUsage is like Flush for the billing counters.
func (r *Recorder) FlushUsage(ctx context.Context) error {
	return r.usage.Flush(ctx, func(ctx context.Context, records []meter.Record) error {
		return r.cfg.Deliver(ctx, r.cfg.Node, &Report{Usage: records})
	})
}

// Record records values of a source for the minute that includes at, which must not be in the future. The namespace
// must be [Reserved]. Record does no I/O and retains no slice. Readers merge all records of a source and a minute, from
// all nodes. Each call takes space in the metadata store, so callers sum up events themselves, and record about once a
// minute.
func (r *Recorder) Record(source Source, at time.Time, values ...Value) {
	if r == nil {
		return
	}
	id := sourceNames{source: source.hash("")}
	for i := range values {
		id.names = id.names*31 + uint32(xxhash.Sum64String(values[i].Name))
	}
	// A block holds one minute of one lane, which is a hash partition of the sources.
	slot := blockSlot{at.Truncate(time.Minute).Unix(), id.source.lane()}
	r.mu.Lock()
	defer r.mu.Unlock()
	// listed suppresses repeated index entries. Clear it daily, so that the entries of active sources are renewed.
	if slot.minute >= r.until {
		r.until, r.listed = time.Now().Add(-r.phase).Truncate(day).Add(day+r.phase).Unix(), map[sourceNames]struct{}{}
	}
	if _, ok := r.listed[id]; !ok {
		l := Listing{Source: source, Until: r.until}
		l.Dimensions = slices.Clone(sorted(source.Dimensions))
		for i := range values {
			l.Names = append(l.Names, values[i].Name)
		}
		r.listed[id] = struct{}{}
		r.list(id.source, l)
	}
	b := r.open[slot]
	if b == nil {
		b = new(blockBuilder)
		r.open[slot] = b
	}
	b.add(id.source, values)
	if len(b.entries) >= blockBytes {
		r.closeBlock(slot)
	}
}

func (r *Recorder) list(source hash, l Listing) {
	old := r.listings[source]
	l.Names, l.Until = append(l.Names, old.Names...), max(l.Until, old.Until)
	r.listings[source] = l
}

func (r *Recorder) closeBlock(slot blockSlot) {
	r.blocks = append(r.blocks, Block{slot.minute, slot.lane, rand.Uint64(), r.open[slot].encode()})
	delete(r.open, slot)
}

// A Collector records the metrics of the minute that began at the given time and has just ended.
type Collector func(ctx context.Context, minute time.Time)

// Collect registers a collector, which Run calls after each minute, before the delivery. remove does not wait for a
// call in progress.
func (r *Recorder) Collect(c Collector) (remove func()) {
	if r == nil {
		return func() {}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.collectors[&c] = true
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.collectors, &c)
	}
}

// Run collects and delivers after each minute, until ctx is done.
func (r *Recorder) Run(ctx context.Context) {
	for ctx.Err() == nil {
		minute := time.Now().Truncate(time.Minute)
		controller.Sleep(ctx, time.Until(minute.Add(time.Minute+time.Millisecond)))
		if ctx.Err() == nil {
			r.collect(ctx, minute)
		}
		if !kv.Standalone(r.cfg.Store) {
			controller.Sleep(ctx, time.Until(minute.Add(time.Minute+r.phase%spread)))
		}
		r.flushWithin(ctx, stepTimeout)
	}
	r.flushWithin(context.WithoutCancel(ctx), time.Second)
}

func (r *Recorder) flushWithin(ctx context.Context, timeout time.Duration) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := errors.Join(r.FlushUsage(limited), r.Flush(limited))
	r.cfg.Metrics.RecordRound("metric-recorder", err)
	if err != nil && ctx.Err() == nil {
		r.cfg.Logger.Warn("cannot store metrics", "err", err)
	}
}

func (r *Recorder) collect(ctx context.Context, minute time.Time) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var calls sync.WaitGroup
	r.mu.Lock()
	for c := range r.collectors {
		calls.Go(func() { (*c)(ctx, minute) })
	}
	r.mu.Unlock()
	calls.Wait()
}

// Flush delivers all that was recorded. After an error, the rest waits for the next call.
func (r *Recorder) Flush(ctx context.Context) error {
	r.mu.Lock()
	for slot := range r.open {
		r.closeBlock(slot)
	}
	listings, blocks := slices.Collect(maps.Values(r.listings)), r.blocks
	r.listings, r.blocks = map[hash]Listing{}, nil
	r.mu.Unlock()
	for len(listings)+len(blocks) > 0 {
		report := Report{Listings: listings[:min(len(listings), reportListings)]}
		for n, size := 0, 0; n < len(blocks) && size < reportBytes; n++ {
			report.Blocks, size = blocks[:n+1], size+len(blocks[n].Data)
		}
		if err := r.cfg.Deliver(ctx, r.cfg.Node, &report); err != nil {
			r.requeue(listings, blocks)
			return err
		}
		listings, blocks = listings[len(report.Listings):], blocks[len(report.Blocks):]
	}
	return nil
}

// requeue requeues undelivered data, and drops the oldest blocks beyond maxWaitingBytes.
func (r *Recorder) requeue(listings []Listing, blocks []Block) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range listings {
		r.list(l.hash(""), l)
	}
	r.blocks = append(blocks, r.blocks...)
	size := 0
	for i, b := range slices.Backward(r.blocks) {
		if size += len(b.Data); size > maxWaitingBytes {
			r.blocks = slices.Delete(r.blocks, 0, i+1)
			r.cfg.Logger.Warn("dropping the oldest metrics that could not be stored", "blocks", i+1)
			return
		}
	}
}
