package quota

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
)

// Meter returns how much of a quota an account uses in one service.
type Meter func(ctx context.Context, account string) (int64, error)

// AddMeter registers a source of a quota's usage that [Service.Charge] does not count.
func (s *Service) AddMeter(name Name, m Meter) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.meters[name] = append(s.meters[name], m)
}

// Used returns how much of a quota an account uses: the sum of its counter and its meters.
func (s *Service) Used(ctx context.Context, account string, name Name) (used int64, err error) {
	err = controlstore.View(ctx, s.store, "quota.Used", func(v kv.View) (err error) {
		used, _, err = readCounter(v, account, name)
		return err
	})
	s.mu.Lock()
	meters := s.meters[name]
	s.mu.Unlock()
	for i := 0; i < len(meters) && err == nil; i++ {
		var n int64
		n, err = meters[i](ctx, account)
		used += n
	}
	return used, err
}

type usageKey struct {
	account string
	name    Name
}

// reservations is this node's estimate of one account's usage of one quota. It never undercounts usage that this node
// has admitted.
type reservations struct {
	callers atomic.Int32 // number of Reserve calls in progress

	mu   lock.Mutex
	used int64     // last result of Service.Used, plus growth admitted since
	open int64     // admitted, but not yet known to be committed or failed
	at   time.Time // time of the last Service.Used call
}

// maxSumAge is how long a result of [Service.Used] is reused.
const maxSumAge = 2 * time.Second

// NothingReserved is the no-op callback that [Service.Reserve] returns if it has reserved nothing.
func NothingReserved(committed bool) {}

// Reserve admits growth by n before it is committed, or returns [Service.Exceeded]. The caller must call done with the
// outcome of the commit. The node takes [Service.Used] and adds all that it admits. It computes the sum again when that
// is older than two seconds, and before it refuses a request. Without a limit, Reserve costs as much as Limit.
func (s *Service) Reserve(ctx context.Context, account string, name Name, n int64) (done func(bool), err error) {
	limit, err := s.limit(account, name)
	if err != nil && n > 0 {
		return nil, err
	}
	if n <= 0 || limit == Unlimited || s == nil {
		return NothingReserved, nil
	}
	r := s.reservationsOf(usageKey{account, name})
	defer r.callers.Add(-1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.at) > maxSumAge || n > limit-r.used {
		// The lock keeps other growth out until the sum is complete. Growth that is being committed now may be missing
		// in the sum, so it is added. If the sum has it already, it counts twice until the next sum.
		started := time.Now()
		used, err := s.Used(ctx, account, name)
		if err != nil {
			return nil, err
		}
		r.used, r.at = max(used, 0)+r.open, started
	}
	if n > limit-r.used {
		return nil, s.Exceeded(account, name)
	}
	r.used += n
	r.open += n
	return func(committed bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.open -= n
		if !committed {
			r.used -= n
		}
	}, nil
}

// reservationsOf returns the entry for key and increments its callers. Whenever the number of entries has doubled, it
// drops the idle ones.
func (s *Service) reservationsOf(key usageKey) *reservations {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.reservations[key]
	if r == nil {
		if len(s.reservations) >= max(s.sweepAt, s.cached) {
			maps.DeleteFunc(s.reservations, func(_ usageKey, r *reservations) bool { return r.idle() })
			s.sweepAt = 2 * len(s.reservations)
		}
		r = new(reservations)
		s.reservations[key] = r
	}
	r.callers.Add(1)
	return r
}

// idle reports whether r can be dropped, because recomputing the total would lose nothing. The caller holds Service.mu.
func (r *reservations) idle() bool {
	if r.callers.Load() > 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.open == 0
}
