package index

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// method is this package's peer RPC. A request holds an opcode and a duration in nanoseconds.
const method peer.Method = 50

const (
	opConfirm = iota + 1 // fail unless this node can use the database
	opPause              // send no commit to the database for the duration
)

// maxPause is the longest time for which an export delays commits.
const maxPause = 5 * time.Second

// Serve registers the store's RPC handler on n, and lets the store call other nodes through n.
func (s *Store) Serve(n *cluster.Node) {
	s.node.Store(n)
	n.Handle(method, func(ctx context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
		d := peer.Decoder{Rest: request}
		switch op, duration := d.Uint(), time.Duration(d.Uint()); {
		case d.Err != nil:
			return nil, d.Err
		case op == opConfirm:
			ctx, cancel := context.WithTimeout(ctx, checkTimeout)
			defer cancel()
			return nil, s.checkDatabase(ctx)
		case op == opPause:
			s.pause.set(duration)
			return nil, nil
		default:
			return nil, fmt.Errorf("unknown index operation %d", op)
		}
	})
}

// callOthers calls all other storage nodes, and returns their errors.
func (s *Store) callOthers(ctx context.Context, timeout time.Duration, op uint64, duration time.Duration) error {
	n := s.node.Load()
	// A standalone server has no other nodes.
	if n == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	roster, err := cluster.ReadRoster(ctx, s.Store)
	if err != nil {
		return err
	}
	failures := make([]error, len(roster.Nodes))
	var calls sync.WaitGroup
	for i, m := range roster.StorageNodes() {
		if m.ID == n.ID() {
			continue
		}
		calls.Go(func() {
			if _, err := n.Call(ctx, m.ID, method, peer.Message{}.Uint(op, uint64(duration))); err != nil {
				failures[i] = fmt.Errorf("node %s: %w", m.Name, err)
			}
		})
	}
	calls.Wait()
	return errors.Join(failures...)
}

func (s *Store) confirmNodes(ctx context.Context) error {
	if err := s.callOthers(ctx, 2*checkTimeout, opConfirm, 0); err != nil {
		return fmt.Errorf("every storage node must be running with --index-store and the same database: %w", err)
	}
	return nil
}

// pauseNodes asks all nodes to send no commit to the database for d from now on. Nodes may miss the request.
func (s *Store) pauseNodes(ctx context.Context, d time.Duration) {
	s.pause.set(d)
	_ = s.callOthers(ctx, maxPause/5, opPause, d)
}

// pause delays commits.
type pause struct{ end atomic.Pointer[time.Time] }

func (p *pause) set(d time.Duration) { p.end.Store(new(time.Now().Add(min(d, maxPause)))) }

func (p *pause) wait(ctx context.Context) {
	for end := p.end.Load(); end != nil && time.Until(*end) > 0 && peer.Sleep(ctx, 5*time.Millisecond); {
		end = p.end.Load()
	}
}
