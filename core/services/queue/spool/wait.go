package spool

import (
	"cmp"
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// recheck is the fallback polling interval in a cluster, where a wake-up call may be lost.
const recheck = 3 * time.Second

// pollQueue holds the long polls of a queue on this node. Only one poll is woken at a time, so a message causes one or
// two receives however many polls wait.
type pollQueue struct {
	turn, woken chan struct{}

	// Guarded by Store.mu:
	polls      int
	wakes      uint64
	quietUntil time.Time // until this time, a receive would find nothing
}

// Wake wakes the long polls on the given queues, so that they check for messages.
func (s *Store) Wake(arns []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range arns {
		if l := s.pollQueues[name]; l != nil {
			l.wakes, l.quietUntil = l.wakes+1, time.Time{}
			select {
			case l.woken <- struct{}{}:
			default:
			}
		}
	}
}

// count adjusts a queue's number of long polls by polls and returns its pollQueue, which is dropped when the number
// reaches zero.
func (s *Store) count(arn string, polls int) *pollQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pollQueues == nil {
		s.pollQueues = map[string]*pollQueue{}
	}
	l := s.pollQueues[arn]
	if l == nil {
		l = &pollQueue{turn: make(chan struct{}, 1), woken: make(chan struct{}, 1)}
		s.pollQueues[arn] = l
	}
	if l.polls += polls; l.polls == 0 {
		delete(s.pollQueues, arn)
	}
	return l
}

// Poll is a receive that waits for messages.
type Poll struct {
	ARN  string
	Wait time.Duration
	// Receive performs a request. It may return nil and nil to end the poll.
	Receive func() (*Response, error)
	// Park is called before each wait. The poll ends when the channel is closed.
	Park func() <-chan struct{}
}

// Poll calls p.Receive whenever that may find a message, until it does or the time is up.
func (s *Store) Poll(ctx context.Context, p Poll) ([]Message, error) {
	l, hasTurn := s.count(p.ARN, 1), false
	defer s.count(p.ARN, -1)
	defer func() {
		if hasTurn {
			<-l.turn
		}
	}()
	for began := time.Now(); ; {
		s.mu.Lock()
		wakes, quiet := l.wakes, time.Until(l.quietUntil)
		s.mu.Unlock()
		if quiet <= 0 || p.Wait == 0 {
			out, err := p.Receive()
			if out == nil || len(out.Messages) > 0 {
				return opt.Value(out).Messages, err
			}
			// The receive stopped with work left, so messages may still be available.
			if out.More && time.Since(began) < max(p.Wait, time.Second) {
				continue
			}
			quiet = s.cacheEmptyResult(l, wakes, out)
		}
		left := p.Wait - time.Since(began)
		if left <= 0 {
			return nil, nil
		}
		// Only the poll that holds the turn listens for wake-ups. The others wait for the turn. A nil channel disables
		// its case.
		turn, woken := l.turn, l.woken
		if hasTurn {
			turn, left = nil, min(left, quiet)
		} else {
			woken = nil
		}
		select {
		case turn <- struct{}{}:
			hasTurn = true
		case <-woken:
		case <-time.After(left):
		case <-p.Park():
			return nil, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// cacheEmptyResult records how long the result of an empty receive holds, unless a wake has come since the receive
// began.
func (s *Store) cacheEmptyResult(l *pollQueue, wakes uint64, out *Response) time.Duration {
	quiet := time.Minute
	if !kv.Standalone(s.KV) {
		quiet = recheck
	}
	quiet = min(quiet, cmp.Or(out.Next, quiet))
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.wakes != wakes || out.More {
		return 0
	}
	l.quietUntil = time.Now().Add(quiet)
	return quiet
}
