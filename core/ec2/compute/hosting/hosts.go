package hosting

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/schedule"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// SetHost stores the capacity and the state of a host. It returns what was stored before, with an empty ID if the host
// is new. A stored BootID stays until [Service.HostBooted].
func (s *Service) SetHost(ctx context.Context, h records.Host) (before records.Host, err error) {
	if h.ID == "" || strings.ContainsAny(h.ID, "/\x00") {
		return records.Host{}, fmt.Errorf("compute: host id %q", h.ID)
	}
	ctx = withReserve(ctx)
	err = s.store.Update(ctx, "compute.SetHost", func(v kv.View, b *kv.Batch) error {
		before = records.Host{}
		row := records.HostRow(h.ID)
		val, err := v.Get(row)
		switch {
		case err == nil:
			if err := records.Schema.Decode(val.Data, &before); err != nil {
				return err
			}
		case !errors.Is(err, kv.ErrNotFound):
			return err
		}
		h := h
		// The operator and the coordinator own these fields, so the host cannot overwrite them.
		h.Cordoned, h.Draining, h.Removed, h.DrainedAt, h.LostAt = before.Cordoned, before.Draining, before.Removed,
			before.DrainedAt, before.LostAt
		h.BootID = cmp.Or(before.BootID, h.BootID)
		// Only SetHostState brings a lost host back.
		if before.State == records.HostLost {
			h.State = records.HostLost
		}
		if reflect.DeepEqual(before, h) {
			return nil
		}
		b.IfRevision(row, val.Revision)
		b.Put(row, records.Schema.Encode(&h))
		return nil
	})
	return before, err
}

// changeHost changes the record of a host, if there is one.
func (s *Service) changeHost(ctx context.Context, id string, f func(*records.Host)) error {
	ctx = withReserve(ctx)
	return s.store.Update(ctx, "compute.SetHost", func(v kv.View, b *kv.Batch) error {
		var h records.Host
		rev, err := records.Get(v, records.HostRow(id), &h)
		if err != nil {
			return records.IgnoreNotFound(err)
		}
		before := h
		f(&h)
		if !reflect.DeepEqual(before, h) {
			b.IfRevision(records.HostRow(id), rev)
			b.Put(records.HostRow(id), records.Schema.Encode(&h))
		}
		return nil
	})
}

// HostBooted records that a rebooted host has restarted the instances that were running before the reboot.
func (s *Service) HostBooted(ctx context.Context, id, bootID string) error {
	return s.changeHost(ctx, id, func(h *records.Host) { h.BootID = bootID })
}

// ReportDisk records the free space of a host. Every host acts on a change of a host's record, so ReportDisk leaves the
// record as it is while the free space is within a tenth of the recorded one.
func (s *Service) ReportDisk(ctx context.Context, id string, disk records.HostDisk) error {
	return s.changeHost(ctx, id, func(h *records.Host) {
		change := max(disk.FreeMiB-h.Disk.FreeMiB, h.Disk.FreeMiB-disk.FreeMiB)
		if h.Disk.IsZero() || disk.Full != h.Disk.Full || disk.Failed != h.Disk.Failed || change > h.Disk.FreeMiB/10 {
			h.Disk = disk
		}
	})
}

// CordonHost sets whether a host is closed to further instances. It ends a drain; moves that have begun continue.
func (s *Service) CordonHost(ctx context.Context, id string, closed bool) error {
	return s.changeHost(ctx, id, func(h *records.Host) { h.Cordoned, h.Draining = closed, false })
}

// DrainHost moves all instances off a host. If again is set, failed moves are retried.
func (s *Service) DrainHost(ctx context.Context, id string, again bool) error {
	return s.changeHost(ctx, id, func(h *records.Host) {
		if again || !h.Draining {
			// DrainedAt identifies the drain, so it must increase even if the clock does not.
			h.Cordoned, h.Draining, h.DrainedAt = true, true, max(records.Millis(time.Now()), h.DrainedAt+1)
		}
	})
}

// RemoveHost records that a host is permanently off. Once its lease has ended, instances that cannot be recovered are
// stopped.
func (s *Service) RemoveHost(ctx context.Context, id string) error {
	return s.changeHost(ctx, id, func(h *records.Host) { h.Removed, h.Address, h.TunnelKey = true, "", "" })
}

// Host returns one host.
func (s *Service) Host(ctx context.Context, id string) (h *records.HostUsage, err error) {
	err = s.store.View(ctx, func(v kv.View) (err error) {
		h, err = records.GetHost(v, id)
		return err
	})
	return h, err
}

// HostRecord is like Host without the lease and the usage, and takes one read.
func (s *Service) HostRecord(ctx context.Context, id string) (h records.Host, err error) {
	_, err = records.Get(s.store.Latest(ctx), records.HostRow(id), &h)
	return h, err
}

// Hosts returns all hosts, also removed ones, sorted by id.
func (s *Service) Hosts(ctx context.Context) (all []records.HostUsage, err error) {
	err = s.store.View(ctx, func(v kv.View) error {
		all, err = s.store.Hosts(v)
		return err
	})
	return all, controlstore.Failed("compute.Hosts", err)
}

// Capacity returns all hosts as the scheduler sees them.
func (s *Service) Capacity(ctx context.Context) (hosts []schedule.Host, err error) {
	err = s.store.View(ctx, func(v kv.View) error {
		tx := s.store.Begin(v, new(kv.Batch), "")
		err := tx.LoadHosts()
		hosts = tx.Hosts
		return err
	})
	return hosts, controlstore.Failed("compute.Capacity", err)
}
