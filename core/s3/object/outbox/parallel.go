package outbox

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	parallelQueues = 256  // queues of replicas that are processed at once
	parallelKeys   = 128  // keys of one queue whose entries are delivered at once
	window         = 512  // entries that are read at once
	lookahead      = 8192 // rows that a read examines, including those of keys that are busy or have failed
	maxStreak      = 16   // failures without a success between them, after which the receiver counts as down
	pollInterval   = 50 * time.Millisecond
	retryInterval  = 15 * time.Second // the longest wait of a key that has failed
)

// While an account delivers accountKeys keys at once, its queues get only minKeys each. That bounds the memory for the
// versions' metadata. A reservation from the account's budget would not work, because a pass may never end.
const accountKeys, minKeys = 1024, 4

// pass is one delivery run over a queue whose keys are delivered in parallel. Its memory does not depend on the queue's
// length.
type pass struct {
	worker      *Worker
	queue       shardQueue
	accountBusy *atomic.Int64 // busy keys in all queues of the account

	ready    [][]Entry       // each element has entries of one key, in order
	busy     map[string]bool // keys that are being delivered
	failed   map[string]bool
	started  int // number of entries started
	streak   int
	nextRead time.Time
	progress bool
	err      error
}

// keyResult is the result of delivering some entries of a key.
type keyResult struct {
	key string
	err error
}

// deliverByKey processes a queue with object keys in parallel, until every remaining entry has failed or is blocked
// behind a failed one.
func (w *Worker) deliverByKey(ctx context.Context, q shardQueue) (progress bool, err error) {
	p := pass{worker: w, queue: q, busy: map[string]bool{}, failed: map[string]bool{}}
	counter, _ := w.busyKeys.LoadOrStore(controller.AccountOf(ctx), new(atomic.Int64))
	p.accountBusy = counter.(*atomic.Int64)
	results := make(chan keyResult)
	poll, retry := time.NewTicker(pollInterval), time.NewTicker(retryInterval)
	defer poll.Stop()
	defer retry.Stop()
	for {
		for entries := p.next(ctx); entries != nil; entries = p.next(ctx) {
			go func() { results <- keyResult{entries[0].Key, w.deliverKey(ctx, q, entries)} }()
		}
		if len(p.busy) == 0 {
			return p.progress, p.err
		}
		select {
		case r := <-results:
			p.finish(r)
		case <-poll.C:
		case <-retry.C: // a large object or a steady load may keep a pass going for hours
			clear(p.failed)
			p.streak = 0
		}
	}
}

// next returns the entries of a key that can begin now, and marks the key as busy. It returns nil if there is none.
func (p *pass) next(ctx context.Context) []Entry {
	if len(p.busy) == parallelKeys || p.streak >= maxStreak || ctx.Err() != nil {
		return nil
	}
	if len(p.busy) >= minKeys && p.accountBusy.Load() >= accountKeys {
		return nil
	}
	if p.started >= batchSize && controller.Throttled(ctx) { // a smaller pass would not be worth its read
		return nil
	}
	// Refill at once when idle. Otherwise wait for nextRead, so that rereading the queue takes little of the time.
	if len(p.ready) == 0 && (len(p.busy) == 0 || time.Now().After(p.nextRead)) && !p.worker.paused(ctx, p.queue) {
		started := time.Now()
		if err := p.read(ctx); err != nil {
			p.ready, p.err = nil, err
		}
		p.nextRead = time.Now().Add(max(pollInterval/2, 4*time.Since(started)))
	}
	if len(p.ready) == 0 {
		return nil
	}
	entries := p.ready[0]
	p.ready, p.busy[entries[0].Key] = p.ready[1:], true
	p.accountBusy.Add(1)
	p.started += len(entries)
	controller.CountCall(ctx) // not in the key's goroutine, or all keys would start before the first is counted
	return entries
}

func (p *pass) finish(r keyResult) {
	delete(p.busy, r.key)
	p.accountBusy.Add(-1)
	if r.err == nil {
		p.progress, p.streak = true, 0
		return
	}
	p.failed[r.key], p.err = true, r.err
	if errs.KindOf(r.err) != errs.Conflict { // a conflict concerns only its key
		p.streak++
	}
}

// read fills p.ready. It always begins at the head of the queue: entries get their IDs before they are committed, so a
// cursor could pass an entry, and then find a later entry of the same key.
func (p *pass) read(ctx context.Context) error {
	position, examined, taken := map[string]int{}, 0, 0
	return p.worker.outbox.scan(ctx, p.queue, rows.FamOutbox, window, func(e *Entry) bool {
		if examined++; examined == 1 {
			p.worker.cfg.Controllers.RecordQueueAge(p.queue.job(), p.queue, time.UnixMilli(e.Time))
		}
		i, known := position[e.Key]
		switch {
		case p.busy[e.Key], p.failed[e.Key]:
		case !known:
			position[e.Key], p.ready, taken = len(p.ready), append(p.ready, []Entry{*e}), taken+1
		case len(p.ready[i]) < batchSize:
			p.ready[i], taken = append(p.ready[i], *e), taken+1
		}
		return taken < window && examined < lookahead
	})
}

// deliverKey delivers and deletes entries in order, up to the first failure.
func (w *Worker) deliverKey(ctx context.Context, q shardQueue, entries []Entry) error {
	for i := range entries {
		if i > 0 {
			controller.CountCall(ctx)
		}
		e := &entries[i]
		if err := w.deliver(ctx, e); err != nil {
			return err
		}
		if !e.Deleted {
			var done kv.Batch
			done.Delete(e.Row)
			if _, err := w.outbox.store.Commit(context.WithoutCancel(ctx), q.shard, &done); err != nil {
				return err
			}
		}
		w.outbox.waiting.Add(-1)
	}
	return nil
}
