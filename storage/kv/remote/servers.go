package remote

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// avoidFor is how long a server that has failed a call is not preferred, even if it is the leader.
const avoidFor = 5 * time.Second

// servers chooses the node that gets all calls. The leader of the control shard is best, because it need not ask
// another node.
type servers struct {
	node *peer.Node

	mu      sync.Mutex
	ids     []string
	chosen  string
	choice  context.Context // done when another server is chosen
	end     context.CancelFunc
	avoided map[string]time.Time // when they failed
}

func (s *servers) set(ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ids = slices.Clone(ids)
	if !slices.Contains(ids, s.chosen) {
		s.next()
	}
}

// current returns the ID of the chosen server, or "" if there is none.
func (s *servers) current() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.chosen
}

// afterChange calls f when id is no longer chosen, unless stop is called before.
func (s *servers) afterChange(id string, f func()) (stop func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id != s.chosen {
		f()
	}
	if s.choice == nil {
		s.choice, s.end = context.WithCancel(context.Background())
	}
	return context.AfterFunc(s.choice, f)
}

// avoid switches from a server that has failed to another server.
func (s *servers) avoid(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.avoided == nil {
		s.avoided = make(map[string]time.Time)
	}
	s.avoided[id] = time.Now()
	if id == s.chosen {
		s.next()
	}
}

// wait pauses between two attempts of a call. While no server responds to pings, attempts are of no use. The pause is
// then longer, but ends as soon as a server is back, because a lease may be running out.
func (s *servers) wait(ctx context.Context, pause time.Duration) {
	s.mu.Lock()
	ids := s.ids
	s.mu.Unlock()
	if len(ids) == 0 || slices.ContainsFunc(ids, s.node.Up) {
		peer.Sleep(ctx, pause)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 4*pause) // the ids may change
	defer cancel()
	s.node.AwaitUp(ctx, ids...)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.node.Up(s.chosen) {
		s.next()
	}
}

// prefer chooses the leader if it responds.
func (s *servers) prefer(leader string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.ids, leader) && s.node.Up(leader) && time.Since(s.avoided[leader]) > avoidFor {
		s.choose(leader)
	}
}

// next chooses the next server that responds. If none responds, it chooses the next server in the list.
func (s *servers) next() {
	after := slices.Index(s.ids, s.chosen) + 1
	if order := slices.Concat(s.ids[after:], s.ids[:after]); len(order) > 0 {
		s.choose(order[max(0, slices.IndexFunc(order, s.node.Up))])
	}
}

func (s *servers) choose(id string) {
	if id != s.chosen && s.choice != nil {
		s.end()
		s.choice = nil
	}
	s.chosen = id
}
