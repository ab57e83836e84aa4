package iam

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// services lists the services for which last-used times are recorded.
var services = [...]string{"s3", "ec2", "iam", "sts", "kms", "organizations", "cloudtrail"}

// usageInterval is how often the times of last use are stored. A crash loses the times that are not stored yet, and
// other nodes see only stored times.
const usageInterval = 5 * time.Minute

// usage holds when an access key, a user or a role last called each service. Requests write it without a lock.
type usage struct {
	millis [len(services)]atomic.Int64
	stored atomic.Int64 // the latest time that this node has stored
	latest atomic.Int64 // the latest time of a request to this node

	// load is set in the placeholder of a key whose account is not in memory. It loads the account, and returns the
	// principal that has the real usage.
	load func() Principal
}

// MarkUsed records a request to a service, such as "s3", whose signature is valid. It loads the account of an access
// key if need be.
func (p *Principal) MarkUsed(service string, now time.Time) {
	used := p.usage
	if u := used[0]; u != nil && u.load != nil {
		used = u.load().usage
	}
	i, at := slices.Index(services[:], service), now.UnixMilli()
	for _, u := range used {
		if u == nil || i < 0 {
			continue
		}
		// Requests to the same service write at most once a second, so that cores do not contend for the cache line.
		if last, latest := u.millis[i].Load(), u.latest.Load(); at-last >= 1000 || last != latest {
			u.millis[i].Store(max(at, latest))
			u.latest.Store(max(at, latest))
		}
	}
}

// Use is the last call to a service. Time is zero if there was none.
type Use struct {
	Service string
	Time    time.Time
}

// LastUsed returns when an access key, a user or a role of an account last called each service, the latest first.
// The result has all services, also with an error.
func (s *Service) LastUsed(_ context.Context, account, id string) ([]Use, error) {
	var u *usage
	err := s.cache.read(account, func(d *directory) { u = d.usage[id] })
	all := make([]Use, len(services))
	for i := range all {
		all[i].Service = services[i]
		if u != nil && u.millis[i].Load() != 0 {
			all[i].Time = time.UnixMilli(u.millis[i].Load()).UTC()
		}
	}
	slices.SortStableFunc(all, func(a, b Use) int { return b.Time.Compare(a.Time) })
	return all, err
}

func (d *directory) usageOf(id string) *usage {
	if d.usage[id] == nil {
		d.usage[id] = new(usage)
	}
	return d.usage[id]
}

// merge merges in the times from a stored row, keeping the later time for each service.
func (u *usage) merge(value []byte) error {
	var r usageRecord
	err := schema.Decode(value, &r)
	for i, name := range services {
		if have := u.millis[i].Load(); r.Times[name] > have {
			u.millis[i].CompareAndSwap(have, r.Times[name])
		}
	}
	return err
}

// startSavingUsage stores the times of last use regularly, and once more when stop is called.
func (s *Service) startSavingUsage(ctx context.Context) (stop func()) {
	ctx = context.WithoutCancel(ctx)
	quit := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for last := false; !last; {
			select {
			case <-quit:
				last = true
			case <-s.cache.saveSoon:
			case <-time.After(usageInterval):
			}
			if err := s.saveUsage(ctx); err != nil {
				s.log.Debug("cannot store last-used times", "err", err)
			}
		}
	})
	return sync.OnceFunc(func() {
		close(quit)
		wg.Wait()
	})
}

func (s *Service) saveUsage(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // the server may be waiting to stop
	defer cancel()
	saved := map[*usage]int64{}
	err := s.update(ctx, "", "iam.SaveUsage", func(b *kv.Batch) error {
		clear(saved)
		save := func(id string, u *usage) {
			if latest := u.latest.Load(); latest > u.stored.Load() && len(saved) < kv.MaxBatchSize/2 {
				r := usageRecord{Times: map[string]int64{}}
				for i, name := range services {
					r.Times[name] = u.millis[i].Load()
				}
				b.Put([]byte(rowUsage+id), schema.Encode(&r))
				saved[u] = latest
			}
		}
		// unsaved holds the times of accounts that were evicted from the cache.
		for id, u := range s.cache.dir.unsaved {
			save(id, u)
		}
		for id, u := range s.cache.dir.usage {
			save(id, u)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for u, latest := range saved {
		u.stored.Store(latest)
	}
	s.cache.Lock()
	defer s.cache.Unlock()
	maps.DeleteFunc(s.cache.dir.unsaved, func(_ string, u *usage) bool { return u.latest.Load() <= u.stored.Load() })
	return nil
}
