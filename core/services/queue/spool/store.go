package spool

import (
	"context"
	"errors"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// A group commit stops adding requests once it reaches groupBytes, or has taken groupTime to build.
	groupBytes, groupTime = 1 << 20, time.Second
	// timeout limits how long a request waits in its lane, and separately how long the commit takes.
	timeout = 15 * time.Second
)

// Peers are the other nodes of a cluster.
type Peers interface {
	// Forward calls [Store.Apply] on the node that serves a shard. It returns nil, nil if that is this node.
	Forward(context.Context, kv.Shard, *Request) (*Response, error)
	// Wake asks the other nodes to call [Store.Wake] soon, if they can be reached. It does not block.
	Wake(arns []string)
}

// Store holds the spools of all accounts. It is safe for concurrent use once its fields are set.
type Store struct {
	KV kv.Store
	// The embedded store's shard count, so that accounts keep their shards after a migration to an external database.
	Shards int
	Peers  Peers // may be nil
	// OnReady, if set, is called after each commit on this node that may make a message available sooner. It must not
	// block.
	OnReady func(arn string)

	mu         sync.Mutex
	lanes      map[string]*lane      // keyed by service and account
	pollQueues map[string]*pollQueue // keyed by ARN
}

// lane queues one account's requests for group commit. The first request's goroutine leads, and commits for the others.
type lane struct{ calls []*call }

type call struct {
	*Request
	began    time.Time
	lead     chan bool // receives true if the call has become the leader, and false if it is done
	response *Response
	err      error
}

func (s *Store) shardOf(account string) kv.Shard {
	// Shard 0 is the control shard.
	return kv.Shard(1 + crc32.ChecksumIEEE([]byte(account))%uint32(s.Shards-1))
}

// ErrDropped means that the spool has been discarded meanwhile.
var ErrDropped = errs.New(errs.Unavailable, "ServiceUnavailable", "The queue has just been purged or deleted.")

// Do performs a request. After an error of kind errs.Unavailable, the request may have had its effect.
func (s *Store) Do(ctx context.Context, r *Request) (out *Response, err error) {
	if err = ctx.Err(); err == nil && s.Peers != nil {
		out, err = s.Peers.Forward(ctx, s.shardOf(r.ID.account()), r)
	}
	if out == nil && err == nil {
		out, err = s.Apply(r)
	}
	if err != nil {
		return nil, controlstore.Failed("spool.Do", err)
	}
	if out.Dropped {
		return nil, ErrDropped
	}
	return out, nil
}

// Apply performs a request on this node. It cannot be canceled, because the request shares its commit with others.
func (s *Store) Apply(r *Request) (*Response, error) {
	c, owner := &call{Request: r, began: time.Now(), lead: make(chan bool, 1)}, r.ID.owner()
	s.mu.Lock()
	if s.lanes == nil {
		s.lanes = map[string]*lane{}
	}
	l := s.lanes[owner]
	if l == nil {
		l = new(lane)
		s.lanes[owner] = l
		c.lead <- true
	}
	l.calls = append(l.calls, c)
	s.mu.Unlock()
	if <-c.lead {
		s.lead(owner, l)
	}
	return c.response, c.err
}

// lead commits the calls at the front of a lane, and then makes the next waiting call the leader, even after a panic.
func (s *Store) lead(owner string, l *lane) {
	s.mu.Lock()
	group, done := l.calls, 1
	s.mu.Unlock()
	defer func() {
		for _, c := range group[1:done] {
			c.lead <- false
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if l.calls = slices.Delete(l.calls, 0, done); len(l.calls) > 0 {
			l.calls[0].lead <- true
		} else {
			delete(s.lanes, owner)
		}
	}()
	if time.Since(group[0].began) > timeout {
		group[0].err = kv.ErrUnavailable
		return
	}
	n, err := s.commit(group)
	if n > 1 && (errors.Is(err, kv.ErrNoSpace) || errors.Is(err, controlstore.ErrMalformed)) {
		// Retry alone: a full disk still accepts deletions, and corruption affects only one spool.
		n, err = s.commit(group[:1])
	}
	done = max(n, 1)
	for _, c := range group[:done] {
		c.err = err
	}
}

// commit performs the first n calls of a group in one commit.
func (s *Store) commit(group []*call) (n int, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	id := group[0].ID
	for attempt := 1; ; attempt++ {
		tx := &transaction{writes: make(map[string][]byte, 3*len(group)), spools: map[ID]*spool{}}
		err := kv.Read(ctx, s.KV, s.shardOf(id.account()), func(v kv.View) error {
			tx.view, tx.clock = v, kv.TimeOf(s.KV)
			tx.now = tx.clock.Steady.UnixMilli()
			began := time.Now()
			for n = 0; n == 0 || n < len(group) && tx.size < groupBytes && time.Since(began) < groupTime; n++ {
				group[n].response = tx.apply(group[n].Request)
			}
			return tx.err
		})
		b, ready := tx.batch(id.owner())
		if err != nil || len(b.Ops) == 0 {
			return n, err
		}
		_, err = s.KV.Commit(kv.WithReserve(ctx, reserveFor(group[:n])), s.shardOf(id.account()), b)
		if !errors.Is(err, kv.ErrConditionFailed) {
			s.announce(ready) // also after an unknown outcome
			return n, err
		}
		if !controller.Sleep(ctx, rand.N(time.Duration(attempt)*time.Millisecond)) {
			return n, kv.ErrUnavailable
		}
	}
}

// reserveFor returns how much of the reserved disk space a group commit may use, so that consumers can drain a queue on
// a full disk. It goes by request type, because the shared commit does not see the callers' contexts.
func reserveFor(group []*call) kv.Reserve {
	reserve := kv.ReserveAll
	for _, c := range group {
		switch {
		case c.Send != nil, c.Move != nil:
			return kv.ReserveNone
		case c.Receive != nil:
			reserve = kv.ReserveHalf
		}
	}
	return reserve
}

func (s *Store) announce(arns []string) {
	s.Wake(arns)
	if s.Peers != nil && len(arns) > 0 {
		s.Peers.Wake(arns)
	}
	for i := 0; s.OnReady != nil && i < len(arns); i++ {
		s.OnReady(arns[i])
	}
}

// Meter returns a quota.Meter for an account's stored message bytes in a service.
func (s *Store) Meter(service Service) quota.Meter {
	return func(ctx context.Context, account string) (used int64, err error) {
		err = kv.Read(ctx, s.KV, s.shardOf(account), func(v kv.View) error {
			used, err = controlstore.Counter(v, []byte(usedPrefix+string(service)+account))
			return err
		})
		return used, controlstore.Failed("spool.Meter", err)
	}
}
