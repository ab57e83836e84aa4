package hosting

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A host in a cluster holds its lease by rewriting its row periodically. The host times the lease from before it sends
// the commit. The coordinator times it from after it has seen the commit, and adds 25 %. So the lease expires on the
// host first, without synchronized clocks. A host that never had a lease, such as a single node, is never declared
// lost.

// hostTick is how often the coordinator checks the hosts, and idleTick is the interval while no host has a lease.
const hostTick, idleTick = 500 * time.Millisecond, 5 * time.Second

// RenewLease extends a host's lease, so that none of its instances is reassigned for length, counted from the call.
// Unless shorten is set, a longer length of the last renewal is kept.
func (s *Service) RenewLease(ctx context.Context, host string, length time.Duration, shorten bool) error {
	next := records.HostLease{Millis: length.Milliseconds()}
	if !shorten {
		err := s.store.View(ctx, func(v kv.View) error {
			var last records.HostLease
			_, err := records.Get(v, records.LeaseRow(host), &last)
			next.Millis = max(next.Millis, last.Millis)
			return records.IgnoreNotFound(err)
		})
		if err != nil {
			return err
		}
	}
	var b kv.Batch
	b.Put(records.LeaseRow(host), records.Schema.Encode(&next))
	err := s.store.Commit(withReserve(ctx), &b)
	return err
}

// SetHostState marks a host as up, or as down with a problem. It does nothing if the lease was over when observed was
// read, or has ended since: a host that was lost must first destroy the VMs of the instances that were taken from it.
func (s *Service) SetHostState(ctx context.Context, observed *records.HostUsage, problem string) error {
	return s.changeHost(ctx, observed.ID, func(h *records.Host) {
		if observed.Expired || h.LostAt != observed.LostAt {
			return
		}
		h.State, h.Problem = records.HostUp, problem
		if problem != "" {
			h.State = records.HostDown
		}
	})
}

// NeedFence returns those of the instances that are fenced, or could be recovered on another host if they were.
func (s *Service) NeedFence(ctx context.Context, instances ...*records.Instance) (need []*records.Instance, err error) {
	err = s.store.View(ctx, func(v kv.View) error {
		for _, i := range instances {
			mirrored, err := placement.AllMirrored(s.store.Begin(v, new(kv.Batch), i.Account), i)
			if err := records.IgnoreNotFound(err); err != nil {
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
