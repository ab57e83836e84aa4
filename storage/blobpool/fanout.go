package blobpool

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/erasure"
)

// Limits for a blob that is written to several devices. At most queueLen+2 chunks are in memory at a time, or three
// for each fragment. Both sizes are multiples of erasure.CellSize.
const (
	chunkSize = 256 << 10
	// Used while more than maxWhole chunks are being filled, to save memory with thousands of slow clients.
	shortChunk = 64 << 10
	maxWhole   = 64
	queueLen   = 4
	// devices buffer blobs up to this size in memory, so the caller's goroutine writes all replicas
	directLimit = blob.DefaultSmallLimit
)

// errStalled means that a device accepted no data for Config.StallTimeout.
var errStalled = errors.New("blobpool: device stalled")

// chunk is a part of blob data that several goroutines read. The last one of them returns it for reuse.
type chunk struct {
	users atomic.Int32
	store *sync.Pool
	n     int
	data  []byte
}

// chunk returns an unused chunk.
func (p *Pool) chunk(short bool) *chunk {
	store, size := &p.chunks, chunkSize
	if short {
		store, size = &p.shortChunks, shortChunk
	}
	c, ok := store.Get().(*chunk)
	if !ok {
		c = &chunk{store: store, data: make([]byte, size)}
	}
	c.n = 0
	c.users.Store(1)
	return c
}

func (c *chunk) release() {
	if c.users.Add(-1) == 0 {
		c.store.Put(c)
	}
}

// fanout writes the replicas or the fragments of a large blob. Each has a goroutine with a short queue.
type fanout struct {
	w       *Writer
	code    blobref.Code // the zero value if all lanes get the same bytes
	cur     []*chunk     // one for all replicas, or one for each fragment; empty after a flush
	short   bool         // the current chunks are short
	taken   int64        // bytes of the blob data that were put into chunks
	sent    int64        // bytes sent to each lane
	lanes   []*lane
	running sync.WaitGroup

	// These are set before the queues are closed.
	finish func(*replica) // receives the result of each commit; nil to abort
	ctx    context.Context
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
	queue := queueLen
	if w.encodes() {
		f.code, queue = w.replicas[0].ref.Fragment.Code, 1 // the lanes share no chunks
	}
	w.p.fanouts.Add(int32(f.width()))
	f.running.Add(len(w.replicas))
	for _, r := range w.replicas {
		l := &lane{r: r, queue: make(chan *chunk, queue)}
		f.lanes = append(f.lanes, l)
		w.p.background.Go(func() { defer f.running.Done(); f.run(l) })
	}
	return f
}

// width returns the number of different chunks that a flush sends.
func (f *fanout) width() int { return max(f.code.Width(), 1) }

// run writes the chunks of a queue to its replica. After the queue was closed, it commits or aborts the replica.
func (f *fanout) run(l *lane) {
	var err error
	for c := range l.queue {
		if err == nil {
			if _, err = l.r.w.Write(c.data[:c.n]); err != nil {
				l.r.w.Abort()
				l.failed.Store(true)
			}
		}
		c.release()
	}
	if l.stalled {
		l.r.d.stalls.Add(-1)
	}
	if f.finish == nil {
		f.w.p.recordError(l.r.d, err)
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
	f.finish(l.r)
}

// write copies b to chunks and sends the full ones.
func (f *fanout) write(b []byte) error {
	stored, data := f.lanes[0].r.ref, max(int(f.code.Data), 1)
	for len(b) > 0 {
		if len(f.cur) == 0 {
			f.short = f.w.p.fanouts.Load() > maxWhole
			f.grow(data)
		}
		// The next n bytes belong at offset at of data fragment index. A replica counts as a single fragment.
		index, at, n := 0, f.taken, int64(len(b))
		if !f.code.IsZero() {
			index, at, n = erasure.Locate(stored, f.taken)
		}
		c := f.cur[index]
		k := copy(c.data[at-f.sent:], b[:min(n, int64(len(b)))])
		c.n, f.taken, b = c.n+k, f.taken+int64(k), b[k:]
		if index == data-1 && c.n == len(c.data) {
			if err := f.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// grow adds empty chunks until there are n.
func (f *fanout) grow(n int) {
	for len(f.cur) < n {
		f.cur = append(f.cur, f.w.p.chunk(f.short))
	}
}

// drop releases the current chunks.
func (f *fanout) drop() {
	for _, c := range f.cur {
		c.release()
	}
	f.cur = f.cur[:0]
}

// encode pads the data chunks to equal length and computes the parity chunks.
func (f *fanout) encode() error {
	f.grow(f.width())
	// The first data chunk is the longest.
	fragments, n := make([][]byte, f.width()), f.cur[0].n
	for i, c := range f.cur {
		if i < int(f.code.Data) {
			clear(c.data[c.n:n])
		}
		fragments[i], c.n = c.data[:n], n
	}
	return f.w.p.codec.Encode(f.code, fragments)
}

// flush sends the current chunks to all lanes that have not failed. It returns an error if fewer than the quorum are
// left.
func (f *fanout) flush() error {
	if len(f.cur) == 0 {
		return nil
	}
	defer f.drop()
	f.sent += int64(f.cur[0].n)
	if !f.code.IsZero() {
		if err := f.encode(); err != nil {
			return err
		}
	}
	for _, l := range f.lanes {
		// Without encoding there is one chunk, which all lanes share.
		c := f.cur[int(l.r.ref.Fragment.Index)%len(f.cur)]
		c.users.Add(1)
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
		f.w.p.recordError(l.r.d, errStalled)
		return false
	}
}

// commit sends the last chunk and makes the goroutines commit their replicas.
func (f *fanout) commit(ctx context.Context, finish func(*replica)) {
	f.flush() // if too few replicas are left, the commitment detects that, too
	f.ctx, f.finish = ctx, finish
	f.close()
}

// abort makes the goroutines abort their replicas.
func (f *fanout) abort() {
	f.drop()
	f.close()
}

func (f *fanout) close() {
	f.w.p.fanouts.Add(-int32(f.width()))
	for _, l := range f.lanes {
		close(l.queue)
	}
}
