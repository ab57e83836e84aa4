package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// ChangeNode drains, removes, promotes or cordons a node, or only plans the change. The change takes effect with one
// commit of the roster (the member list) and the ring (the data placement map), which fails if either has changed since
// the checks. So of two changes at the same time, one is checked against the result of the other. The coordinator and
// the shard leaders then carry it out.
func (s *Service) ChangeNode(ctx context.Context, c Change) (p Plan, err error) {
	if err := s.node.RequireStore("change the cluster"); err != nil {
		return p, err
	}
	if c.HostOnly() {
		return s.changeHostOnly(ctx, c)
	}
	if c.Verb == "join" && c.Plan {
		return s.planJoin(ctx, c)
	}
	to, ok := map[string]membership.State{
		"drain": membership.Draining, "remove": membership.Removed, "promote": membership.Active,
	}[c.Verb]
	if !ok {
		return p, errs.New(errs.Invalid, "", "%q is not a node action; use drain, remove or promote", c.Verb)
	}
	if s.store.Standalone() {
		return p, errs.New(errs.Conflict, "", "this server is not in a cluster")
	}
	var id string
	err = membership.ChangeRosterWith(ctx, s.store, func(r *membership.Roster, b *kv.Batch) error {
		m, before := r.Find(c.Node), *r
		if m == nil {
			return errs.New(errs.NotFound, "", "there is no node %q; see aureole cluster status", c.Node)
		}
		if r.Find(s.node.ID()) == nil {
			return errs.New(errs.Conflict, "", "this node was removed; run the command on another node")
		}
		was := *m
		before.Nodes, id = slices.Clone(r.Nodes), m.ID
		m.State = to
		var refusal error
		p, refusal = s.planChange(ctx, &before, r, b, ringChange(id, to))
		if err := cmp.Or(s.checkChange(ctx, was, to, c), refusal); err != nil {
			return err
		}
		if c.Plan {
			// A dry run discards both changes.
			r.Nodes, *b = before.Nodes, kv.Batch{}
			return nil
		}
		// The remaining checks do not apply to a dry run. Only a removal continues to saveAudit.
		refusal = RingError(p.Forecast.Err())
		if err := cmp.Or(s.checkRemaining(r, was, to), refusal); err != nil || to != membership.Removed {
			return err
		}
		return s.saveAudit(ctx, was, c.Force)
	})
	if err == nil && to != membership.Active {
		p.Instances, p.Volumes, err = s.hostLoad(ctx, id)
	}
	if err == nil && !c.Plan {
		err = s.changeHost(ctx, id, c.Verb)
	}
	if err != nil || c.Plan {
		return p, controlstore.Failed("admin.cluster", err)
	}
	s.node.Peer().Refresh()
	_ = s.ring.Reload(ctx) // the watch of the ring does the same a moment later
	return p, nil
}

// saveAudit preserves a node's audit records before the node is removed.
func (s *Service) saveAudit(ctx context.Context, m membership.NodeInfo, lost bool) error {
	if s.cfg.SaveAudit == nil || m.ComputeOnly || m.State == membership.Joining {
		return nil
	}
	if err := s.cfg.SaveAudit(ctx, m.ID, lost); err != nil {
		return errs.New(errs.Conflict, "", "node %s has not handed over its audit log; run the command again, or "+
			"stop the node and use --force: %v", m.Name, err)
	}
	return nil
}

// checkRemaining refuses to remove a node while the cluster depends on it because of other failures or changes. r is
// the roster after the change.
func (s *Service) checkRemaining(r *membership.Roster, m membership.NodeInfo, to membership.State) error {
	switch {
	case m.ComputeOnly:
	case to == membership.Draining && m.State != membership.Draining:
		working := 0
		for _, u := range s.ring.Pool().Usage() {
			if u.Device.Node != m.ID && u.Device.AcceptsData() && u.Health != blobpool.Broken {
				working++
			}
		}
		if need := s.ring.Ring().Quorum(); working < need {
			return errs.New(errs.Conflict, "", "a write needs %d devices, and without node %s only %d work now; "+
				"see aureole cluster status", need, m.Name, working)
		}
	case to == membership.Removed:
		// Peers reject a removed node immediately, but it remains a Raft voter until a majority of the others commits
		// its removal.
		for i, shard := range s.store.Engine().Status() {
			left := slices.DeleteFunc(slices.Clone(shard.Voters), func(id string) bool {
				return r.Find(id) == nil || !s.node.Peer().Up(id)
			})
			if slices.Contains(shard.Voters, m.ID) && len(left) <= len(shard.Voters)/2 {
				return errs.New(errs.Conflict, "", "node %s is needed for a majority of shard %d; start the other "+
					"nodes that are unreachable, or wait until earlier removals have finished", m.Name, i)
			}
		}
	}
	return nil
}

// checkChange rejects a change that could lose data or the majority.
func (s *Service) checkChange(ctx context.Context, m membership.NodeInfo, to membership.State, c Change) error {
	refuse := func(why string) error { return errs.New(errs.Conflict, "", "node %s %s", m.Name, why) }
	up := s.node.Peer().Up(m.ID)
	switch {
	case to == membership.Active && (!up || m.State == membership.Joining):
		return refuse("does not respond or is still starting")
	case to != membership.Removed || c.Plan:
		return nil
	case m.ID == s.node.ID():
		return refuse("is the node that runs this command; run the command on another node")
	case c.Force && up:
		return refuse("still responds; drain it, or stop it before you use --force")
	case c.Force: // peers reject a removed node, so a shard that needs its Raft vote could never elect a leader again
		if err := s.node.Peer().Check(ctx); err != nil {
			return refuse(fmt.Sprintf("may be needed for a majority; "+
				"start the other nodes that are unreachable first: %v", err))
		}
		return nil
	case !up:
		return refuse("does not respond; if it is permanently lost, use --force")
	case m.State != membership.Draining:
		return refuse("is in use; drain it first")
	}
	// This is the graceful removal of a draining node, so nothing may still depend on it.
	if err := s.node.Peer().Check(ctx); err != nil {
		return err
	}
	if instances, volumes, err := s.hostLoad(ctx, m.ID); err != nil || instances+volumes > 0 {
		return cmp.Or(err, refuse(fmt.Sprintf("still has %d instances and %d volumes; see aureole cluster status",
			instances, volumes)))
	}
	if n, err := s.hosts.BalancersOn(ctx, m.ID); err != nil || n > 0 {
		return cmp.Or(err, refuse(fmt.Sprintf("still serves %d load balancers; see aureole cluster status", n)))
	}
	if n, err := s.hosts.NATGatewaysOn(ctx, m.ID); err != nil || n > 0 {
		return cmp.Or(err, refuse(fmt.Sprintf("still serves %d NAT gateways; see aureole cluster status", n)))
	}
	for _, shard := range s.store.Engine().Status() {
		if slices.Contains(shard.Voters, m.ID) {
			return refuse("still has Raft votes; wait until aureole cluster status shows none")
		}
	}
	for _, d := range s.ring.Ring().All() {
		if d.Node == m.ID && d.State != ring.Failed {
			if err := s.ring.Removable(ctx, d); err != nil {
				return refuse(fmt.Sprintf("is not drained yet: %v", err))
			}
		}
	}
	return nil
}

// planJoin returns the data that would move to a new node with one disk.
func (s *Service) planJoin(ctx context.Context, c Change) (p Plan, err error) {
	before, err := membership.ReadRoster(ctx, s.store)
	if err != nil {
		return p, controlstore.Failed("admin.cluster", err)
	}
	if s.store.Standalone() {
		before.Nodes = []membership.NodeInfo{{ID: s.node.ID(), Zone: s.node.cfg.Zone, State: membership.Active}}
	}
	if err := before.CheckCapacity(false); err != nil {
		return p, errs.New(errs.Conflict, "", "%v", err)
	}
	const id = "new"
	after := membership.Roster{
		Version: before.Version,
		Nodes: append(slices.Clone(before.Nodes), membership.NodeInfo{
			ID: id, Zone: cmp.Or(c.Zone, id), State: membership.Active,
		}),
	}
	largest := slices.MaxFunc(s.ring.Ring().All(), func(a, b ring.Device) int {
		return cmp.Compare(a.Weight, b.Weight)
	})
	p, err = s.planChange(ctx, before, &after, new(kv.Batch), func(b *ring.Builder) error {
		_, err := b.Add(ring.Device{
			Node: id, Zone: c.Zone, Name: id, Hint: id, Weight: cmp.Or(c.Weight, largest.Weight),
		})
		return errors.Join(err, b.SetOverload(datadir.ClusterOverload))
	})
	p.Bytes += int64(s.store.Store.Usage().DiskBytes)
	return p, err
}

// planChange adds the ring change to b, and returns the resulting data movement.
func (s *Service) planChange(
	ctx context.Context, before, after *membership.Roster, b *kv.Batch, change func(*ring.Builder) error,
) (p Plan, err error) {
	if p.Voters = len(after.Voters(kv.Control)); p.Voters == 0 {
		return p, errs.New(errs.Conflict, "", "no active node would be left")
	}
	for shard := range kv.Shard(s.store.Shards()) {
		// Count the shards whose voters change.
		p.Shards += min(1, health.Differences(before.Voters(shard), after.Voters(shard)))
	}
	proposal, err := s.ring.Propose(ctx, b, change)
	if err != nil {
		return p, RingError(err)
	}
	now, next, plan := s.ring.Ring(), proposal.Ring, proposal.Plan
	p.Replicas, p.Moves = next.Width(), len(plan.Moves)+len(plan.FragmentMoves)+plan.Pending
	// Removing devices must leave enough for a write quorum.
	if len(next.All()) < len(now.All()) && next.Width() < next.Quorum() {
		return p, errs.New(errs.Conflict, "", "a write needs %d devices, and %d would accept data; promote a "+
			"draining node, or add a node or a device first", next.Quorum(), next.Width())
	}
	p.Converts, p.Forecast, p.Bytes = Conversion(now, next), proposal.Forecast, proposal.Forecast.Bytes
	return p, nil
}

// Conversion returns the redundancy scheme to which a ring change converts all large objects: an erasure code such as
// "4+2", or "replicas". The result is empty if the scheme does not change.
func Conversion(now, next *ring.Ring) string {
	if now.Code() == next.Code() {
		return ""
	}
	return cmp.Or(next.Code().String(), "replicas")
}

// ringChange returns the ring change that a node's new state requires.
func ringChange(nodeID string, to membership.State) func(*ring.Builder) error {
	return func(b *ring.Builder) (err error) {
		before := b.Devices()
		for _, d := range before {
			switch {
			case d.Node != nodeID:
			case to == membership.Removed:
				err = errors.Join(err, b.Remove(d.ID))
			case to == membership.Active:
				err = errors.Join(err, b.Activate(d.ID))
			case d.State == ring.Active:
				err = errors.Join(err, b.Drain(d.ID))
			case d.Absent: // it must not become active when it is back
				err = errors.Join(err, b.Fail(d.ID))
			}
		}
		if err == nil && slices.Equal(before, b.Devices()) {
			return repair.ErrUnchanged
		}
		return err
	}
}

// RingError wraps a storage error with an errs.Kind, which determines the HTTP status.
func RingError(err error) error {
	kind := errs.Internal
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ring.ErrNoDevice):
		kind = errs.NotFound
	case errors.Is(err, ring.ErrInvalid), errors.Is(err, datadir.ErrForeign), errors.Is(err, datadir.ErrUnusable):
		kind = errs.Invalid
	case errors.Is(err, ring.ErrNoWritableDevice), errors.Is(err, repair.ErrNotEmpty), errors.Is(err, blob.ErrLocked),
		errors.Is(err, datadir.ErrDeviceMissing), errors.Is(err, datadir.ErrDeviceExists),
		errors.Is(err, repair.ErrBelowQuorum), errors.Is(err, repair.ErrRefused):
		kind = errs.Conflict
	case errors.Is(err, repair.ErrClosed), errors.Is(err, blobpool.ErrUnavailable):
		kind = errs.Unavailable
	}
	return errs.Wrap("admin.ring", kind, err)
}
