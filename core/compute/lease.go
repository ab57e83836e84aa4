package compute

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// A host of a cluster holds a lease by writing its row again and again. It counts the length from before it sends the commit,
// the coordinator from after it has seen it, and a quarter longer. No two clocks are compared. A host that never had a lease,
// such as a single machine, is never lost.

// hostTick is how often the coordinator looks at the hosts, and idleTick how often while none has a lease.
const hostTick, idleTick = 500 * time.Millisecond, 5 * time.Second

// RenewLease promises that no instance is taken from a host for length, counted from the call. Unless shorten is set, a
// longer length of the last renewal is kept.
func (s *Service) RenewLease(ctx context.Context, host string, length time.Duration, shorten bool) error {
	next := lease{Millis: length.Milliseconds()}
	if !shorten {
		err := s.view(ctx, func(v kv.View) error {
			var last lease
			_, err := getRecord(v, leaseRow(host), &last)
			next.Millis = max(next.Millis, last.Millis)
			return ignoreAbsent(err)
		})
		if err != nil {
			return err
		}
	}
	var b kv.Batch
	b.Put(leaseRow(host), schema.Encode(&next))
	b.Delete(leaseRow("")) // a full store takes small batches that delete
	_, err := s.kv.Commit(ctx, kv.Control, &b)
	return err
}

// everyTick calls f with the hosts until ctx is done.
func (s *Service) everyTick(ctx context.Context, f func([]HostUse)) {
	for {
		pause := hostTick
		if hosts, err := s.Hosts(ctx); err == nil {
			if f(hosts); len(hosts) == 0 || len(hosts) == 1 && hosts[0].Lease == 0 {
				pause = idleTick
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// watchLeases ends the leases that are not renewed.
func (s *Service) watchLeases(ctx context.Context) {
	seen, silent, last := map[string]kv.Index{}, map[string]time.Duration{}, time.Now()
	s.everyTick(ctx, func(hosts []HostUse) {
		// A long step counts as a short one: the clock may have jumped, or the store was away for the hosts too.
		step := min(time.Since(last), 2*hostTick)
		last = time.Now()
		for _, h := range hosts {
			if silent[h.ID] += step; seen[h.ID] != h.leaseRev {
				seen[h.ID], silent[h.ID] = h.leaseRev, 0
			}
			if h.Lease == 0 && !h.Removed || h.Expired || silent[h.ID] < h.Lease+h.Lease/4 {
				continue
			}
			h.State, h.Problem, h.Lost = HostLost, "", max(millis(last), h.Lost+1)
			var b kv.Batch
			h.unchanged(&b)
			b.Put(hostRow(h.ID), schema.Encode(&h.Host))
			b.Put(leaseRow(h.ID), schema.Encode(&lease{Millis: h.Lease.Milliseconds(), Expired: true}))
			if _, err := s.kv.Commit(ctx, kv.Control, &b); err == nil { // or else at the next tick
				s.log.Warn("a host is lost: its lease has ended", "host", h.ID, "address", h.Address)
			}
		}
	})
}

// unchanged makes a commit fail if the host has changed or has renewed its lease.
func (h *HostUse) unchanged(b *kv.Batch) {
	b.IfRevision(hostRow(h.ID), h.rev)
	b.IfRevision(leaseRow(h.ID), h.leaseRev)
}

// SetHostState makes a host up, or down with a problem. It does nothing if the lease was over when seen was read, or has ended
// since: a host that was lost must first end the machines that were taken from it.
func (s *Service) SetHostState(ctx context.Context, seen *HostUse, problem string) error {
	return s.changeHost(ctx, seen.ID, func(h *Host) {
		if seen.Expired || h.Lost != seen.Lost {
			return
		}
		if h.State, h.Problem = HostUp, problem; problem != "" {
			h.State = HostDown
		}
	})
}

// NeedFence returns those of the instances that are fenced, or could be recovered on another host if they were.
func (s *Service) NeedFence(ctx context.Context, instances ...*Instance) (need []*Instance, err error) {
	err = s.view(ctx, func(v kv.View) error {
		for _, i := range instances {
			mirrored, err := s.begin(v, new(kv.Batch), i.Account).mirrored(i)
			if err := ignoreAbsent(err); err != nil {
				return err
			}
			if i.Fenced || mirrored && !i.NoRecovery {
				need = append(need, i)
			}
		}
		return nil
	})
	return need, err
}
