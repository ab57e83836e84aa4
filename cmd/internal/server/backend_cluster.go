package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// CatchUp implements adminapi.ClusterBackend.
func (b *backend) CatchUp(ctx context.Context) error { return b.store.CatchUp(ctx) }

// Invite implements adminapi.ClusterBackend.
func (b *backend) Invite(ctx context.Context, in adminapi.Invitation) (_ adminapi.Invitation, err error) {
	s := (*Server)(b)
	if in.Valid <= 0 || in.Valid > 7*24*time.Hour {
		return in, errs.New(errs.Invalid, "", "a token is valid for more than 0 and at most 168h")
	}
	if err := config.CheckClusterAddress(in.Address); err != nil {
		return in, errs.New(errs.Invalid, "", "%v", err)
	}
	if s.dir.KeepOrphans() {
		return in, errs.New(errs.Conflict, "", "other members would remove the bodies that are kept since a repair; see aureole repair --forget-lost")
	}
	s.member.mu.Lock()
	defer s.member.mu.Unlock()
	n := s.member.node.Load()
	if n == nil {
		const anywhere = "192.0.2.1:9" // stands for the default route
		if err := s.listenForMembers(ctx, cmp.Or(in.Address, s.cfg.ClusterAddress), anywhere); err != nil {
			return in, errs.New(errs.Conflict, "", "%v", err)
		}
		if n, err = s.openNode(); err != nil {
			return in, errors.Join(err, s.member.listener.Close())
		}
		s.serveDevices()
		s.startDuties(n)
	} else if in.Address != "" && in.Address != s.member.address {
		return in, errs.New(errs.Conflict, "", "this server listens for members at %s; restart it to change that", s.member.address)
	}
	in.Address = s.member.address
	in.Token, err = n.Invite(ctx, in.Valid)
	return in, controlstore.Failed("admin.cluster", err)
}

// Cluster implements adminapi.ClusterBackend. It needs no majority.
func (b *backend) Cluster(ctx context.Context) (c adminapi.Cluster, err error) {
	if b.store.Alone() {
		return c, nil
	}
	n := b.member.node.Load()
	if err := n.Check(ctx); err != nil {
		c.Problem = err.Error()
	}
	if b.member.computeOnly {
		r, err := (*Server)(b).forward(ctx, command{})
		r.Cluster.Problem = cmp.Or(c.Problem, r.Cluster.Problem)
		return r.Cluster, err
	}
	n.Refresh()
	roster := n.Roster()
	shards, reports := b.store.Engine().Status(), (*Server)(b).reports(ctx, roster.Current())
	c.PendingCopies, c.PendingMoves = pendingIn(reports, b.manager.Ring().Version()), b.manager.Ring().Report().Misplaced
	c.Tolerates = b.manager.Ring().Width() - b.manager.Ring().Quorum()
	for p := range b.manager.Ring().Partitions() {
		if b.manager.Ring().OnOneNode(blobref.Partition(p)) {
			c.Exposed, c.Tolerates = c.Exposed+1, 0
		}
	}
	for i, shard := range shards {
		c.PendingVotes += differences(shard.Voters, roster.Voters(kv.Shard(i)))
		up := slices.DeleteFunc(slices.Clone(shard.Voters), func(id string) bool { r, ok := reports[id]; return !ok || r.Failure != "" })
		c.Tolerates = max(0, min(c.Tolerates, len(up)-len(shard.Voters)/2-1))
	}
	for _, m := range roster.Current() {
		r, up := reports[m.ID]
		shown := adminapi.Member{
			ID: m.ID, Name: m.Name, Address: m.Address, Zone: m.Zone, State: string(m.State), Host: m.Host, ComputeOnly: m.ComputeOnly,
			Up: up, Failure: r.Failure, Version: r.Version, Coordinator: shards[kv.Control].Leader == m.ID,
		}
		for _, shard := range shards {
			if slices.Contains(shard.Voters, m.ID) {
				shown.Votes++
			}
			if shard.Leader == m.ID {
				shown.Leads++
			}
		}
		for _, u := range b.manager.Pool().Usage() {
			if u.Device.Node == m.ID {
				shown.Devices = append(shown.Devices, uint16(u.Device.ID))
				shown.Blobs, shown.Bytes = shown.Blobs+u.Blob.Blobs, shown.Bytes+u.Blob.Live
			}
		}
		c.Members = append(c.Members, shown)
	}
	if c.Problem == "" {
		if c.Hosts, err = (*Server)(b).hosts(ctx, roster); err != nil {
			c.Problem = err.Error()
		}
	}
	return c, nil
}

// pendingIn returns the copies that are missing or misplaced in a version of the ring; -1 if they are not counted yet.
func pendingIn(reports map[string]report, version uint64) int64 {
	for _, r := range reports {
		if r.Ring == version {
			return r.Pending
		}
	}
	return -1
}

// differences returns the number of ids that are in only one of two lists.
func differences(a, b []string) int {
	return len(slices.DeleteFunc(slices.Concat(a, b), func(id string) bool { return slices.Contains(a, id) && slices.Contains(b, id) }))
}

// ChangeMember implements adminapi.ClusterBackend. The commit of the roster decides; the coordinator and the leaders do the rest.
func (b *backend) ChangeMember(ctx context.Context, c adminapi.MemberChange) (p adminapi.MemberPlan, err error) {
	s := (*Server)(b)
	if c.HostOnly() {
		return s.changeHostOnly(ctx, c)
	}
	if s.member.computeOnly {
		r, err := s.forward(ctx, command{Change: &c})
		return r.Plan, err
	}
	if c.Verb == "join" && c.Plan {
		return s.planJoin(ctx, c)
	}
	to, ok := map[string]cluster.State{"drain": cluster.Draining, "remove": cluster.Removed, "promote": cluster.Active}[c.Verb]
	if !ok {
		return p, errs.New(errs.Invalid, "", "%q is no change of a member: drain, remove and promote are", c.Verb)
	}
	if s.store.Alone() {
		return p, errs.New(errs.Conflict, "", "this server is no member of a cluster")
	}
	var id string
	err = cluster.ChangeRoster(ctx, s.store, func(r *cluster.Roster) error {
		m, before := r.Find(c.Member), cluster.Roster{Members: slices.Clone(r.Members)}
		if m == nil {
			return errs.New(errs.NotFound, "", "there is no member %q; see aureole cluster status", c.Member)
		}
		if err := s.checkChange(ctx, *m, to, c); err != nil {
			return err
		}
		id, m.State = m.ID, to
		p, err = s.planChange(ctx, &before, r, s.ringChange(id, to))
		if c.Plan {
			r.Members = before.Members
		}
		return err
	})
	if err == nil && to != cluster.Active {
		p.Instances, p.Volumes, err = s.hostLoad(ctx, id)
	}
	if err == nil && !c.Plan {
		err = s.changeHost(ctx, id, c.Verb)
	}
	if err != nil || c.Plan {
		return p, controlstore.Failed("admin.cluster", err)
	}
	s.member.node.Load().Refresh()
	if change := s.ringChange(id, to); change != nil {
		if _, err := s.manager.Change(ctx, change); !errors.Is(err, ring.ErrNoDevice) { // the coordinator may be faster
			return p, ringError(err)
		}
	}
	return p, nil
}

// checkChange refuses a change that could lose data or the majority.
func (s *Server) checkChange(ctx context.Context, m cluster.Member, to cluster.State, c adminapi.MemberChange) error {
	refuse := func(why string) error { return errs.New(errs.Conflict, "", "member %s %s", m.Name, why) }
	up := s.member.node.Load().Up(m.ID)
	switch {
	case to == cluster.Active && (!up || m.State == cluster.Joining):
		return refuse("does not answer or is still starting")
	case to != cluster.Removed || c.Plan:
		return nil
	case m.ID == s.dir.ID():
		return refuse("is this one; run the command on another member")
	case c.Force && up:
		return refuse("answers; drain it, or stop it before you use --force")
	case c.Force: // a removed member is refused, so a shard that needs its vote would never have a leader again
		if err := s.member.node.Load().Check(ctx); err != nil {
			return refuse(fmt.Sprintf("may be needed for a majority; start the other members that are away first: %v", err))
		}
		return nil
	case !up:
		return refuse("does not answer; if it is lost for good, use --force")
	case m.State != cluster.Draining:
		return refuse("is in use; drain it first")
	}
	if err := s.member.node.Load().Check(ctx); err != nil {
		return err
	}
	if instances, volumes, err := s.hostLoad(ctx, m.ID); err != nil || instances+volumes > 0 {
		return cmp.Or(err, refuse(fmt.Sprintf("still has %d instances and %d volumes; see aureole cluster status", instances, volumes)))
	}
	for _, shard := range s.store.Engine().Status() {
		if slices.Contains(shard.Voters, m.ID) {
			return refuse("still has votes; wait until aureole cluster status shows none")
		}
	}
	for _, d := range s.manager.Ring().All() {
		if d.Node == m.ID && d.State != ring.Failed {
			if err := s.manager.Removable(ctx, d); err != nil {
				return refuse(fmt.Sprintf("is not drained yet: %v", err))
			}
		}
	}
	return nil
}

// planJoin returns what a further machine with one disk would get.
func (s *Server) planJoin(ctx context.Context, c adminapi.MemberChange) (p adminapi.MemberPlan, err error) {
	before, err := cluster.ReadRoster(ctx, s.store)
	if err != nil {
		return p, controlstore.Failed("admin.cluster", err)
	}
	if s.store.Alone() {
		before.Members = []cluster.Member{{ID: s.dir.ID(), Zone: s.cfg.MemberZone, State: cluster.Active}}
	}
	if len(before.Storing()) >= cluster.MaxMembers {
		return p, errs.New(errs.Conflict, "", "a cluster has at most %d members that store data", cluster.MaxMembers)
	}
	const id = "new"
	after := cluster.Roster{Members: append(slices.Clone(before.Members), cluster.Member{ID: id, Zone: cmp.Or(c.Zone, id), State: cluster.Active})}
	largest := slices.MaxFunc(s.manager.Ring().All(), func(a, b ring.Device) int { return cmp.Compare(a.Weight, b.Weight) })
	p, err = s.planChange(ctx, before, &after, func(b *ring.Builder) error {
		_, err := b.Add(ring.Device{Node: id, Zone: c.Zone, Name: id, Hint: id, Weight: cmp.Or(c.Weight, largest.Weight)})
		return errors.Join(err, b.SetOverload(clusterOverload))
	})
	p.Bytes += int64(s.store.Store.Usage().DiskBytes)
	return p, err
}

func (s *Server) planChange(ctx context.Context, before, after *cluster.Roster, change func(*ring.Builder) error) (p adminapi.MemberPlan, err error) {
	if p.Voters = len(after.Voters(kv.Control)); p.Voters == 0 {
		return p, errs.New(errs.Conflict, "", "no active member would be left")
	}
	for shard := range kv.Shard(s.store.Shards()) {
		p.Shards += min(1, differences(before.Voters(shard), after.Voters(shard)))
	}
	now := s.manager.Ring()
	if p.Copies = now.Width(); change == nil {
		return p, nil
	}
	next, plan, err := s.manager.Plan(ctx, change)
	if err != nil {
		return p, ringError(err)
	}
	if p.Copies, p.Moves = next.Width(), len(plan.Moves)+plan.Pending; next.Width() < next.Quorum() {
		return p, errs.New(errs.Conflict, "", "a write needs %d devices, and %d would take data; add a member or a device first", next.Quorum(), next.Width())
	}
	for _, u := range s.manager.Pool().Usage() {
		p.Bytes += int64(float64(u.Blob.Live) * float64(p.Moves) / float64(now.Partitions()*now.Width()))
	}
	return p, nil
}
