package compute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The states of a host.
const (
	HostUp   = "up"
	HostDown = "down"
	HostLost = "lost" // its lease has ended, and it has not cleaned up since
)

// SetHost stores the capacity and the state of a host. It returns what was stored before, with an empty ID if the host is
// new. A stored BootID stays until [Service.HostBooted].
func (s *Service) SetHost(ctx context.Context, h Host) (before Host, err error) {
	if h.ID == "" || strings.ContainsAny(h.ID, "/\x00") {
		return Host{}, fmt.Errorf("compute: host id %q", h.ID)
	}
	err = s.transact(ctx, "compute.SetHost", func(v kv.View, b *kv.Batch) error {
		before = Host{}
		row := hostRow(h.ID)
		val, err := v.Get(row)
		switch {
		case err == nil:
			if err := schema.Decode(val.Data, &before); err != nil {
				return err
			}
		case !errors.Is(err, kv.ErrNotFound):
			return err
		}
		h := h
		h.Cordoned, h.Draining, h.Removed, h.Drained, h.Lost = before.Cordoned, before.Draining, before.Removed, before.Drained, before.Lost
		h.BootID = cmp.Or(before.BootID, h.BootID)
		if before.State == HostLost {
			h.State = HostLost
		}
		if reflect.DeepEqual(before, h) {
			return nil
		}
		b.IfRevision(row, val.Revision)
		b.Put(row, schema.Encode(&h))
		return nil
	})
	return before, err
}

// changeHost changes the record of a host, if there is one.
func (s *Service) changeHost(ctx context.Context, id string, f func(*Host)) error {
	return s.transact(ctx, "compute.SetHost", func(v kv.View, b *kv.Batch) error {
		var h Host
		rev, err := getRecord(v, hostRow(id), &h)
		if err != nil {
			return ignoreAbsent(err)
		}
		before := h
		if f(&h); !reflect.DeepEqual(before, h) {
			b.IfRevision(hostRow(id), rev)
			b.Put(hostRow(id), schema.Encode(&h))
		}
		return nil
	})
}

// HostBooted records that a host has started the instances again that ran before its boot.
func (s *Service) HostBooted(ctx context.Context, id, bootID string) error {
	return s.changeHost(ctx, id, func(h *Host) { h.BootID = bootID })
}

// CordonHost says whether a host is closed for further instances. It ends a drain; moves that have begun go on.
func (s *Service) CordonHost(ctx context.Context, id string, closed bool) error {
	return s.changeHost(ctx, id, func(h *Host) { h.Cordoned, h.Draining = closed, false })
}

// DrainHost makes the instances of a host leave it. With again, moves that have failed are tried once more.
func (s *Service) DrainHost(ctx context.Context, id string, again bool) error {
	return s.changeHost(ctx, id, func(h *Host) {
		if again || !h.Draining {
			h.Cordoned, h.Draining, h.Drained = true, true, max(millis(time.Now()), h.Drained+1)
		}
	})
}

// RemoveHost says that a host is off for good. Once its lease has ended, instances that cannot be recovered are stopped.
func (s *Service) RemoveHost(ctx context.Context, id string) error {
	return s.changeHost(ctx, id, func(h *Host) { h.Removed, h.Address = true, "" })
}

// HostUse is a host with its lease and the capacity that is reserved.
type HostUse struct {
	Host
	UsedVCPUs, UsedMiB int64
	Lease              time.Duration // 0 if it never had one
	Expired            bool          // its fenced guests do not run

	rev, leaseRev kv.Index
}

func getHost(r reader, id string) (h *HostUse, err error) {
	h = new(HostUse)
	if h.rev, err = getRecord(r, hostRow(id), &h.Host); err != nil {
		return nil, fmt.Errorf("host %s: %w", id, err)
	}
	var l lease
	h.leaseRev, err = getRecord(r, leaseRow(id), &l)
	vcpus, verr := counter(r, usedVCPUsRow(id))
	mib, merr := counter(r, usedMemoryRow(id))
	h.UsedVCPUs, h.UsedMiB, h.Lease, h.Expired = vcpus, mib, time.Duration(l.Millis)*time.Millisecond, l.Expired
	return h, errors.Join(ignoreAbsent(err), verr, merr)
}

// Host returns one host.
func (s *Service) Host(ctx context.Context, id string) (h *HostUse, err error) {
	err = s.view(ctx, func(v kv.View) (err error) {
		h, err = getHost(v, id)
		return err
	})
	return h, err
}

// Hosts returns all hosts, also removed ones, in the order of their ids.
func (s *Service) Hosts(ctx context.Context) (all []HostUse, err error) {
	err = s.view(ctx, func(v kv.View) error {
		return scan(v, rowHost, func(_ []byte, listed *Host) error {
			h, err := getHost(v, listed.ID)
			if err == nil {
				all = append(all, *h)
			}
			return err
		})
	})
	return all, controlstore.Failed("compute.Hosts", err)
}

// IsHost reports whether a row is the record of a host. Renewals of leases do not write it.
func IsHost(row []byte) bool { return strings.HasPrefix(string(row), rowHost) }

// IsInstanceOrVolume reports whether a row is the record of an instance or a volume.
func IsInstanceOrVolume(row []byte) bool {
	return strings.HasPrefix(string(row), rowInstance) || strings.HasPrefix(string(row), rowVolume)
}

// Bound returns the instances that are assigned to a host. They are shared and must not be changed.
func (s *Service) Bound(ctx context.Context, host string) ([]*Instance, error) {
	all, err := s.assigned(ctx, host)
	return slices.DeleteFunc(all, func(i *Instance) bool { return i.Host != host }), err
}

// assigned is like Bound, with the instances that move to the host.
func (s *Service) assigned(ctx context.Context, host string) ([]*Instance, error) {
	var all []*Instance
	err := s.view(ctx, func(v kv.View) error {
		all = nil
		return scan(v, rowBinding+host+"/", func(row []byte, bound *assignment) error {
			_, id, _ := splitAssignment(row)
			at := instanceRow(bound.Account, id)
			val, err := v.Get(at)
			if err != nil {
				return ignoreAbsent(err)
			}
			i, err := s.decoded(at, val.Data, val.Revision)
			if err == nil {
				all = append(all, i)
			}
			return err
		})
	})
	return all, err
}

// BoundTo returns the instance that a committed row assigns to host; ok is false for other rows. A host uses it to watch
// its assignments.
func BoundTo(host string, row []byte) (instance string, ok bool) {
	h, id, ok := splitAssignment(row)
	return id, ok && h == host
}

// Get returns an instance of a host by its id alone, or nil if the instance is not, or no longer, assigned to the host.
func (s *Service) Get(ctx context.Context, host, id string) (*Instance, error) {
	i, err := s.Assigned(ctx, host, id)
	if i == nil || i.Host != host {
		return nil, err
	}
	return i, err
}

// Incoming returns an instance that moves to a host, or nil.
func (s *Service) Incoming(ctx context.Context, host, id string) (*Instance, error) {
	i, err := s.Assigned(ctx, host, id)
	if i == nil || i.MoveTo != host {
		return nil, err
	}
	return i, err
}

// Assigned returns an instance that is on a host or moves to it, or nil.
func (s *Service) Assigned(ctx context.Context, host, id string) (*Instance, error) {
	var bound assignment
	var i *Instance
	r := s.latest(ctx)
	_, err := getRecord(r, assignmentRow(host, id), &bound)
	if err == nil {
		i, _, err = getInstance(r, bound.Account, id)
	}
	if !slices.Contains(i.assignedTo(), host) { // it may have left between the two reads
		return nil, ignoreAbsent(err)
	}
	return i, nil
}

func ignoreAbsent(err error) error {
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	}
	return err
}
