package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

var (
	spoolCall = peer.Endpoint[spool.Request, *spool.Response]{
		Method: 75, Rule: peer.Rule{Name: "messages", MaxRequest: 4 << 20},
	}
	wakeCall = peer.Endpoint[[]string, struct{}]{Method: 76, Rule: peer.Rule{Name: "long polls", MaxRequest: 4 << 20}}
)

const (
	// spoolTimeout limits an RPC. After a failed RPC, this node stops forwarding to that peer for the same duration and
	// handles the requests itself.
	spoolTimeout = 5 * time.Second
	// maxWakes limits the pending queue wake-ups per peer. Dropping one is safe, because long polls also recheck on
	// their own.
	maxWakes = 10_000
)

// spoolPeers implements spool.Peers. A spool stores a queue's messages. Requests for it are forwarded to the node
// assigned to its shard.
type spoolPeers struct {
	node   *Node
	store  *membership.Store
	waking *controller.Controller[string] // keyed by node

	mu     sync.Mutex
	failed map[string]time.Time       // keyed by node
	wakes  map[string]map[string]bool // keyed by node and ARN
}

// ShareSpools connects the spools of this node with the other nodes. run wakes their long polls until its context is
// done.
func (n *Node) ShareSpools(store *membership.Store, local *spool.Store) (run func(context.Context)) {
	s := &spoolPeers{node: n, store: store, failed: map[string]time.Time{}, wakes: map[string]map[string]bool{}}
	s.waking = controller.New(controller.Config[string]{Name: "long-polls", Workers: 16, Reconcile: s.wake})
	local.Peers = s
	n.OnConnect(func(p *membership.Node) {
		spoolCall.Serve(p.Node, func(_ context.Context, _ peer.Caller, r *spool.Request) (*spool.Response, error) {
			return local.Apply(r)
		})
		wakeCall.Serve(p.Node, func(_ context.Context, _ peer.Caller, arns *[]string) (struct{}, error) {
			local.Wake(*arns)
			return struct{}{}, nil
		})
	})
	return s.waking.Run
}

// Forward implements spool.Peers. It returns nil, nil if this node should handle the request itself.
func (s *spoolPeers) Forward(ctx context.Context, shard kv.Shard, r *spool.Request) (*spool.Response, error) {
	p := s.node.Peer()
	if p == nil || s.store.Standalone() {
		return nil, nil
	}
	worker, err := s.store.WorkerOf(ctx, shard)
	s.mu.Lock()
	failed := s.failed[worker]
	s.mu.Unlock()
	if worker == "" || worker == p.ID() || time.Since(failed) < spoolTimeout {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, spoolTimeout)
	defer cancel()
	out, err := spoolCall.Call(ctx, p.To(worker), r)
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.failed[worker] = time.Now()
		return nil, fmt.Errorf("%w: %w", kv.ErrUnknownOutcome, err)
	}
	return out, nil
}

// Wake implements spool.Peers.
func (s *spoolPeers) Wake(arns []string) {
	p := s.node.Peer()
	if p == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, other := range p.Roster().StorageNodes() {
		if other.ID == p.ID() || len(s.wakes[other.ID]) > maxWakes {
			continue
		}
		if s.wakes[other.ID] == nil {
			s.wakes[other.ID] = map[string]bool{}
		}
		for _, name := range arns {
			s.wakes[other.ID][name] = true
		}
		s.waking.Add(other.ID)
	}
}

func (s *spoolPeers) wake(ctx context.Context, node string) (controller.Result, error) {
	s.mu.Lock()
	arns := slices.Collect(maps.Keys(s.wakes[node]))
	delete(s.wakes, node)
	s.mu.Unlock()
	if len(arns) == 0 {
		return controller.Result{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, spoolTimeout)
	defer cancel()
	_, err := wakeCall.Call(ctx, s.node.Peer().To(node), &arns)
	controller.Sleep(ctx, 5*time.Millisecond) // batch a busy queue's wake-ups into the next call
	return controller.Result{}, err
}
