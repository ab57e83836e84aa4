package compute

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/network"
	"github.com/aureole-cloud/aureole/core/schedule"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// change collects what one commit changes: the rows of instances, the counters of quotas and of hosts, and the rows of the
// network.
type change struct {
	s       *Service
	v       kv.View
	b       *kv.Batch
	now     time.Time
	account string
	nets    *network.Tx // nil until first used
	deltas  map[string]int64
	limits  map[string]int64 // limits of the counters that grow
	hosts   []schedule.Host  // read on first use
	groups  []*openGroup
	chosen  *Settings // of the account; read on first use
}

func (s *Service) begin(v kv.View, b *kv.Batch, account string) *change {
	return &change{s: s, v: v, b: b, now: time.Now(), account: account, deltas: map[string]int64{}, limits: map[string]int64{}}
}

// network returns the part of the commit that changes the network.
func (c *change) network() *network.Tx {
	if c.nets == nil {
		c.nets = c.s.cfg.Network.Begin(c.b, c.account)
	}
	return c.nets
}

// put writes an instance. before is the instance as the view has it, or nil for a new one.
func (c *change) put(before *Instance, rev kv.Index, after *Instance) error {
	row := instanceRow(after.Account, after.ID)
	c.b.IfRevision(row, rev)
	c.b.Put(row, schema.Encode(after))
	wasActive := before != nil && before.active()
	if before == nil {
		c.add(string(instancesRow(after.Account)), 1, c.s.cfg.Quotas.Instances)
	}
	if after.active() && !wasActive {
		c.add(string(vcpusRow(after.Account)), int64(after.VCPUs), c.s.cfg.Quotas.VCPUs)
	}
	if wasActive && !after.active() {
		c.add(string(vcpusRow(after.Account)), -int64(after.VCPUs), 0)
	}
	if after.State == Terminated && before != nil && before.State != Terminated {
		c.add(string(instancesRow(after.Account)), -1, 0)
		c.b.Put(terminatedRow(after.Changed, after.Account, after.ID), nil)
	}
	return c.place(before, after)
}

// putOnce writes a row that several parts of a commit may ask for with the same value. The store refuses a batch that has a
// row twice.
func (c *change) putOnce(row, value []byte) {
	if !slices.ContainsFunc(c.b.Ops, func(op kv.Op) bool { return bytes.Equal(op.Key, row) }) {
		c.b.Put(row, value)
	}
}

// add adds delta to a counter. If the counter grows, the commit fails when it would pass limit.
func (c *change) add(row string, delta, limit int64) {
	c.deltas[row] += delta
	if delta > 0 {
		c.limits[row] = limit
	}
}

// finish adds the collected changes to the batch.
func (c *change) finish() error {
	if err := c.checkQuota(); err != nil {
		return err
	}
	rows := make([]string, 0, len(c.deltas))
	for row := range c.deltas {
		rows = append(rows, row)
	}
	slices.Sort(rows)
	for _, row := range rows {
		if limit, ok := c.limits[row]; ok && c.deltas[row] > 0 {
			c.b.IfCounterAtMost([]byte(row), limit)
		}
		c.b.Add([]byte(row), c.deltas[row])
	}
	for _, g := range c.groups {
		c.b.IfRevision(groupRow(c.account, g.ID), g.rev)
		c.b.Put(groupRow(c.account, g.ID), schema.Encode(&g.PlacementGroup))
	}
	if c.nets != nil {
		c.nets.Flush()
	}
	return nil
}

// checkQuota returns an error that names the quota which the change would pass. The commit checks the quotas again,
// because other requests may change the counters meanwhile.
func (c *change) checkQuota() error {
	row := string(instancesRow(c.account))
	if n := c.deltas[row]; n > 0 {
		have, err := counter(c.v, []byte(row))
		if err != nil {
			return err
		}
		if have+n > c.s.cfg.Quotas.Instances {
			return errs.New(errs.Limit, InstanceLimit, "You have requested more instances (%d) than your current instance limit of %d allows.",
				have+n, c.s.cfg.Quotas.Instances)
		}
	}
	row = string(volumesRow(c.account))
	if n := c.deltas[row]; n > 0 {
		have, err := counter(c.v, []byte(row))
		if err != nil {
			return err
		}
		if have+n > c.s.cfg.Quotas.Volumes {
			return errs.New(errs.Limit, VolumeLimit, "Maximum number of volumes (%d) exceeded: there are %d and %d more were asked for.", c.s.cfg.Quotas.Volumes, have, n)
		}
	}
	row = string(vcpusRow(c.account))
	if n := c.deltas[row]; n > 0 {
		have, err := counter(c.v, []byte(row))
		if err != nil {
			return err
		}
		if have+n > c.s.cfg.Quotas.VCPUs {
			return errs.New(errs.Limit, VCPULimit, "You have requested more vCPU capacity than your current vCPU limit of %d allows: "+
				"%d are in use and %d more were asked for.", c.s.cfg.Quotas.VCPUs, have, n)
		}
	}
	return nil
}

// host returns a host and its free capacity: that of the view, less what this change reserves. It returns nil if there is
// no such host. The hosts must be loaded.
func (c *change) host(id string) *schedule.Host {
	for i := range c.hosts {
		if c.hosts[i].ID == id {
			return &c.hosts[i]
		}
	}
	return nil
}

func (c *change) loadHosts() error {
	if c.hosts != nil {
		return nil
	}
	hosts := make([]schedule.Host, 0, c.s.knownHosts.len())
	err := c.s.eachHost(c.v, func(h *Host) error {
		vcpus, err := counter(c.v, usedVCPUsRow(h.ID))
		mib, err2 := counter(c.v, usedMemoryRow(h.ID))
		hosts = append(hosts, schedule.Host{
			ID: h.ID, Zones: h.Zones, Architecture: h.Architecture, Up: h.State == HostUp && !h.Removed, VCPUs: h.VCPUs, MemoryMiB: h.MemoryMiB,
			UsedVCPUs: vcpus, UsedMiB: mib, Hypervisor: h.Hypervisor, Cordoned: h.Cordoned, Draining: h.Draining,
			Silent: c.s.cfg.Silent != nil && c.s.cfg.Silent(h.ID),
		})
		return errors.Join(err, err2)
	})
	if err == nil {
		c.hosts = hosts
	}
	return err
}

// eachHost calls f with all hosts, which it must not change.
func (s *Service) eachHost(v kv.View, f func(*Host) error) (err error) {
	it := v.Scan(span(rowHost))
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		h, known := s.knownHosts.get(it.Key(), it.Revision())
		if !known {
			h = new(Host)
			if err = schema.Decode(it.Value(), h); err != nil {
				err = fmt.Errorf("row %q: %w", it.Key(), err)
				break
			}
			s.knownHosts.set(it.Key(), it.Revision(), h)
		}
		err = f(h)
	}
	return errors.Join(err, it.Close())
}

func noCapacity(i *Instance, why string) error {
	return errs.New(errs.Unavailable, NoCapacity,
		"We currently do not have sufficient %s capacity in the Availability Zone you requested (%s): %s.", i.Type, i.Zone, why).On(i.ID)
}

// Move is the change of state that a call made to one instance.
type Move struct {
	ID              string
	Previous, State State
}

// changeAll applies move to several instances of an account in one commit: to all of them, or to none.
func (s *Service) changeAll(ctx context.Context, op, account string, ids []string, move func(c *change, i *Instance) (changed bool, err error)) ([]Move, error) {
	if err := s.checkHypervisor(); err != nil {
		return nil, err
	}
	var moves []Move
	err := s.transact(ctx, op, func(v kv.View, b *kv.Batch) error {
		moves = make([]Move, 0, len(ids))
		c := s.begin(v, b, account)
		found, err := findAll(v, account, ids)
		if err != nil {
			return err
		}
		touched := false
		for _, f := range found {
			before := *f.Instance
			changed, err := move(c, f.Instance)
			if err != nil {
				return err
			}
			moves = append(moves, Move{ID: f.ID, Previous: before.State, State: f.State})
			if !changed {
				continue
			}
			touched = true
			if err := c.put(&before, f.rev, f.Instance); err != nil {
				return err
			}
		}
		if !touched {
			return nil
		}
		return c.finish()
	})
	return moves, err
}

// found is an instance as it was read from a view.
type found struct {
	*Instance
	rev kv.Index
}

// findAll reads instances of an account, each once; ids that do not exist are an error.
func findAll(r reader, account string, list []string) ([]found, error) {
	all := make([]found, 0, len(list))
	var missing []string
	seen := make(map[string]bool, len(list))
	for _, id := range list {
		if seen[id] {
			continue
		}
		seen[id] = true
		i, rev, err := getInstance(r, account, id)
		switch {
		case errors.Is(err, kv.ErrNotFound):
			missing = append(missing, id)
		case err != nil:
			return nil, err
		default:
			all = append(all, found{i, rev})
		}
	}
	if len(missing) > 0 {
		return nil, ids.NotFound(ids.Instance, missing...)
	}
	return all, nil
}
