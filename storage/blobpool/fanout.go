package blobpool

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
)

// Limits for a blob that is written to several devices. At most queueLen+2 chunks are in memory at a time.
const (
	chunkSize  = 256 << 10
	shortChunk = 64 << 10 // for writes beyond the first maxWhole: there may be thousands of slow clients
	maxWhole   = 64
	queueLen   = 4
	// devices buffer blobs up to this size in memory, so the caller's goroutine writes all replicas
	directLimit = blob.DefaultSmallLimit
)

// errStalled means that a device accepted no data for Config.StallTimeout.
var errStalled = errors.New("blobpool: device stalled")

// chunk is a part of a body that several goroutines read. The last one of them returns it for reuse.
type chunk struct {
	users atomic.Int32
	store *sync.Pool
	n     int
	data  []byte
}

// chunk returns an unused chunk.
func (p *Pool) chunk() *chunk {
	store, size := &p.chunks, chunkSize
	if p.fanouts.Load() > maxWhole {
		store, size = &p.shortChunks, shortChunk
	}
	c, ok := store.Get().(*chunk)
	if !ok {
		c = &chunk{store: store, data: make([]byte, size)}
	}
	c.n = 0
	return c
}

func (c *chunk) release() {
	if c.users.Add(-1) == 0 {
		c.store.Put(c)
	}
}

// fanout writes the replicas of a large blob. Each replica has a goroutine with a short queue.
type fanout struct {
	w      *Writer
	cur    *chunk
	lanes  []*lane
	failed atomic.Int32

	// These are set before the queues are closed.
	commitment *commitment // nil to abort
	ctx        context.Context
}

// lane is the queue of one replica.
type lane struct {
	r       *replica
	queue   chan *chunk
	failed  atomic.Bool // writing has failed; r.err has the error after the queue was closed
	stalled bool        // the device is stalled, so nothing more is sent
}

func startFanout(w *Writer) *fanout {
	f := &fanout{w: w}
	w.p.fanouts.Add(1)
	for _, r := range w.replicas {
		l := &lane{r: r, queue: make(chan *chunk, queueLen)}
		f.lanes = append(f.lanes, l)
		w.p.background.Go(func() { f.run(l) })
	}
	return f
}

// run writes the chunks of a queue to its replica. After the queue was closed, it commits or aborts the replica.
func (f *fanout) run(l *lane) {
	var err error
	for c := range l.queue {
		if err == nil {
			if _, err = l.r.w.Write(c.data[:c.n]); err != nil {
				l.r.w.Abort()
				l.failed.Store(true)
				f.failed.Add(1)
			}
		}
		c.release()
	}
	if l.stalled {
		l.r.d.stalls.Add(-1)
	}
	if f.commitment == nil {
		f.w.p.note(l.r.d, err)
		l.r.w.Abort()
		l.r.done()
		return
	}
	switch {
	case err != nil:
	case l.stalled:
		err = errStalled
	default:
		err = l.r.w.Commit(f.ctx)
	}
	l.r.err = err
	f.commitment.finish(l.r)
}

// write copies b to chunks and sends the full ones.
func (f *fanout) write(b []byte) error {
	for len(b) > 0 {
		if f.cur == nil {
			f.cur = f.w.p.chunk()
		}
		n := copy(f.cur.data[f.cur.n:], b)
		f.cur.n += n
		b = b[n:]
		if f.cur.n == len(f.cur.data) {
			if err := f.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// flush sends the current chunk to all replicas that have not failed. It returns an error if too few are left for a
// majority.
func (f *fanout) flush() error {
	c := f.cur
	f.cur = nil
	if c == nil {
		return nil
	}
	c.users.Store(int32(len(f.lanes)) + 1)
	defer c.release()
	for _, l := range f.lanes {
		if l.stalled || l.failed.Load() || !f.send(l, c) {
			c.release()
		}
	}
	left := 0
	for _, l := range f.lanes {
		if !l.stalled && !l.failed.Load() {
			left++
		}
	}
	if left < f.w.quorum {
		return fmt.Errorf("blobpool: write %s: %w: %d replicas of %d needed", f.w.ref.ID, ErrUnavailable, left,
			f.w.quorum)
	}
	return nil
}

// send adds a chunk to a queue. If the queue remains full, it drops the replica, because a slow device must not block
// the others.
func (f *fanout) send(l *lane, c *chunk) bool {
	select {
	case l.queue <- c:
		return true
	default:
	}
	t := time.NewTimer(f.w.p.cfg.StallTimeout)
	defer t.Stop()
	select {
	case l.queue <- c:
		return true
	case <-t.C:
		l.stalled = true
		l.r.d.stalls.Add(1)
		f.w.p.note(l.r.d, errStalled)
		return false
	}
}

// commit sends the last chunk and makes the goroutines commit their replicas.
func (f *fanout) commit(ctx context.Context, c *commitment) {
	f.flush() // if too few replicas are left, the commitment detects that, too
	f.ctx, f.commitment = ctx, c
	f.close()
}

// abort makes the goroutines abort their replicas.
func (f *fanout) abort() {
	if f.cur != nil {
		f.cur.store.Put(f.cur)
		f.cur = nil
	}
	f.close()
}

func (f *fanout) close() {
	f.w.p.fanouts.Add(-1)
	for _, l := range f.lanes {
		close(l.queue)
	}
}
