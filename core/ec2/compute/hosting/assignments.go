package hosting

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// InstancesOn returns the instances that are assigned to a host. They are shared and must not be changed.
func (s *Service) InstancesOn(ctx context.Context, host string) ([]*records.Instance, error) {
	all, err := s.AssignedTo(ctx, host)
	return slices.DeleteFunc(all, func(i *records.Instance) bool { return i.Host != host }), err
}

// AssignedTo is like InstancesOn, but includes instances that are migrating to the host.
func (s *Service) AssignedTo(ctx context.Context, host string) ([]*records.Instance, error) {
	var all []*records.Instance
	err := s.store.HostView(ctx, host, func(v kv.View) error {
		all = nil
		return records.Scan(v, records.AssignmentPrefix+host+"/", func(row []byte, bound *records.Assignment) error {
			_, id, _ := records.SplitAssignment(row)
			at := records.InstanceRow(bound.Account, id)
			val, err := v.Get(at)
			if err != nil {
				return records.IgnoreNotFound(err)
			}
			i, err := s.store.DecodeInstance(at, val.Data, val.Revision)
			if err == nil {
				all = append(all, i)
			}
			return err
		})
	})
	return all, err
}

// InstanceOn returns an instance of a host by its id alone, or nil if the instance is not, or no longer, assigned to
// the host.
func (s *Service) InstanceOn(ctx context.Context, host, id string) (*records.Instance, error) {
	i, err := s.Assigned(ctx, host, id)
	if i == nil || i.Host != host {
		return nil, err
	}
	return i, err
}

// Incoming returns the instance if it is migrating to the host, and otherwise nil.
func (s *Service) Incoming(ctx context.Context, host, id string) (*records.Instance, error) {
	i, err := s.Assigned(ctx, host, id)
	if i == nil || i.MoveTo != host {
		return nil, err
	}
	return i, err
}

// Assigned returns the instance if it is on the host or migrating to it, and otherwise nil.
func (s *Service) Assigned(ctx context.Context, host, id string) (*records.Instance, error) {
	var bound records.Assignment
	var i *records.Instance
	r := s.store.Latest(ctx)
	_, err := records.Get(r, records.AssignmentRow(host, id), &bound)
	if err == nil {
		i, _, err = records.GetInstance(r, bound.Account, id)
	}
	if !slices.Contains(i.AssignedTo(), host) { // not found, or moved between the two reads
		return nil, records.IgnoreNotFound(err)
	}
	return i, nil
}

// InstanceAccount returns the account of an instance that is on a host or moves to it, or "".
func (s *Service) InstanceAccount(ctx context.Context, host, id string) (string, error) {
	return s.accountIn(ctx, records.AssignmentRow(host, id))
}

// accountIn returns the account that an assignment names, or "" if there is no such row. The result may be stale.
func (s *Service) accountIn(ctx context.Context, row []byte) (string, error) {
	var bound records.Assignment
	_, err := records.Get(s.store.Latest(kv.AllowStale(ctx, true)), row, &bound)
	return bound.Account, records.IgnoreNotFound(err)
}

// VisibleTerminated returns the ids of the terminated instances of a host that are still visible, and perhaps others.
func (s *Service) VisibleTerminated(ctx context.Context, host string) (map[string]bool, error) {
	all := map[string]bool{}
	err := s.store.HostView(ctx, host, func(v kv.View) error {
		clear(all)
		it := v.Scan(records.PrefixRange(records.TerminatedPrefix))
		for ok := it.First(); ok; ok = it.Next() {
			if _, id, ok := records.SplitTerminated(it.Key()); ok {
				all[id] = true
			}
		}
		return it.Close()
	})
	return all, controlstore.Failed("compute.VisibleTerminated", err)
}
