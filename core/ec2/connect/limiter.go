package connect

import (
	"io"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Limiter limits the open streams of each account and each instance. The node that serves a client has one, and so has
// the host of the guest. It is safe for concurrent use, and its zero value is ready.
type Limiter struct {
	mu      sync.Mutex
	streams map[string]int // keyed by the ID of an account, and by the ID of an instance
}

// Open calls open, unless that would exceed a limit. The stream counts until it is closed.
func (l *Limiter) Open(g Guest, open func() (io.ReadWriteCloser, error)) (io.ReadWriteCloser, error) {
	if err := l.reserve(g); err != nil {
		return nil, err
	}
	stream, err := open()
	if err != nil {
		l.release(g)
		return nil, err
	}
	return &countedStream{stream, sync.OnceValue(func() error {
		defer l.release(g)
		return stream.Close()
	})}, nil
}

type countedStream struct {
	io.ReadWriter
	close func() error
}

func (s *countedStream) Close() error { return s.close() }

func (l *Limiter) reserve(g Guest) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.streams == nil:
		l.streams = map[string]int{}
	case l.streams[g.Account] >= MaxPerAccount:
		return errs.New(errs.Limit, TooManySessions, "The account has %d sessions, which is the limit.", MaxPerAccount)
	case l.streams[g.Instance] >= MaxPerInstance:
		return errs.New(errs.Limit, TooManySessions, "The instance '%s' has %d sessions, which is the limit.",
			g.Instance, MaxPerInstance)
	}
	l.streams[g.Account]++
	l.streams[g.Instance]++
	return nil
}

func (l *Limiter) release(g Guest) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range []string{g.Account, g.Instance} {
		if l.streams[id]--; l.streams[id] == 0 {
			delete(l.streams, id)
		}
	}
}
