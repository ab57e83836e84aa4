package peer

import (
	"errors"
	"net"
	"sync"
	"time"
)

// workerTimeout is how long an unused worker is kept.
const workerTimeout = 10 * time.Second

// workers runs the handlers of multiplexed calls. It reuses goroutines, because growing a new stack costs more than
// most handlers.
type workers struct {
	mu     sync.Mutex
	idle   []idleWorker // the oldest first
	closed bool
}

type idleWorker struct {
	next  chan func(*Conn)
	since time.Time
}

// run calls f in another goroutine, with that goroutine's own detachedConn.
func (w *workers) run(tasks *sync.WaitGroup, f func(*Conn)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if last := len(w.idle) - 1; last >= 0 {
		w.idle[last].next <- f
		w.idle = w.idle[:last]
		return
	}
	next := make(chan func(*Conn), 1)
	next <- f
	tasks.Go(func() {
		c := detachedConn()
		for f := range next {
			f(c)
			w.park(next)
		}
	})
}

func (w *workers) park(next chan func(*Conn)) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.idle = append(w.idle, idleWorker{next, now})
	for ; len(w.idle) > 0 && (w.closed || now.Sub(w.idle[0].since) > workerTimeout); w.idle = w.idle[1:] {
		close(w.idle[0].next)
	}
}

// close stops each worker as soon as that worker is idle.
func (w *workers) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, idle := range w.idle {
		close(idle.next)
	}
	w.idle, w.closed = nil, true
}

// detachedConn returns a Conn on which all frames fail, because a caller may multiplex any method.
func detachedConn() *Conn { return &Conn{raw: corked{Conn: noConn{}}} }

var errMultiplexed = errors.New("peer: a multiplexed call has only one frame in each direction")

// noConn is the connection of a detachedConn. Only Close is ever called.
type noConn struct{ net.Conn }

func (noConn) Close() error { return nil }
