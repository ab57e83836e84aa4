package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/clock"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// methodClock asks a storage node for a clock.Sample.
const methodClock peer.Method = 61

const clockTimeout = 2 * time.Second

// GuardClock creates the clock guard that Time uses. The caller must run it. node returns nil while the server is not a
// cluster node. Only storage nodes have a guard.
func (s *Store) GuardClock(
	ctx context.Context, id string, machine clock.Machine, node func() *Node, log *slog.Logger,
) (*clock.Guard, error) {
	g, err := clock.Open(ctx, clock.Config{
		Store: s, Node: id, Machine: machine, Logger: log,
		SamplePeers: func(ctx context.Context) ([]clock.Sample, int) {
			if s.Standalone() {
				return nil, 0
			}
			return node().sampleClocks(ctx)
		},
	})
	s.clock.Store(g)
	return g, err
}

// Clock returns the result of GuardClock, or nil.
func (s *Store) Clock() *clock.Guard { return s.clock.Load() }

// PauseExpiration makes Time untrusted for a reason other than the clock. nil ends the pause.
func (s *Store) PauseExpiration(why error) { s.pause.Store(&why) }

// Time implements kv.TimeOf. A node without a guard, such as a compute-only node, never expires anything.
func (s *Store) Time() kv.Time {
	if g := s.Clock(); g != nil {
		t := g.Time()
		if why := s.pause.Load(); why != nil && *why != nil {
			if t.Untrusted == nil {
				t.Untrusted, t.Earliest = *why, time.Time{}
			} else {
				t.Untrusted = fmt.Errorf("%w; also, the clock %w", *why, t.Untrusted)
			}
		}
		return t
	}
	t := kv.TrustedTime(time.Now())
	if !s.Standalone() {
		// A zero Earliest keeps anything from expiring.
		t.Untrusted, t.Earliest = clock.ErrNotCompared, time.Time{}
	}
	return t
}

func (n *Node) serveClock(context.Context, *peer.Conn, []byte) ([]byte, error) {
	if g := n.store.Clock(); g != nil {
		return json.Marshal(g.Sample())
	}
	return nil, errors.New("the node is starting")
}

func (n *Node) sampleClocks(ctx context.Context) (samples []clock.Sample, others int) {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, m := range n.Roster().StorageNodes() {
		if m.ID == n.ID() || m.State == Joining {
			continue
		}
		others++
		asking.Go(func() {
			var s clock.Sample
			if text, err := n.Call(ctx, m.ID, methodClock, nil); err == nil && json.Unmarshal(text, &s) == nil {
				mu.Lock()
				defer mu.Unlock()
				samples = append(samples, s)
			}
		})
	}
	asking.Wait()
	return samples, others
}
