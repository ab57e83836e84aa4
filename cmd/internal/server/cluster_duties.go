package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/buildinfo"
	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// report is what a member says about itself.
type report struct {
	Version  string `json:"version"`
	Started  int64  `json:"started"`           // differs after a restart
	Failure  string `json:"failure,omitempty"` // of its store
	Unmended int64  `json:"unmended"`          // grows when it cannot make a copy that is missing
	CutOff   bool   `json:"cutOff,omitempty"`  // it is compute-only, and a member that has the store does not answer it

	// Only the coordinator knows how many copies are missing or misplaced in a version of the ring.
	Ring    uint64 `json:"ring,omitempty"`
	Pending int64  `json:"pending,omitempty"`
}

func (s *Server) report() report {
	c := s.repairer.Counters()
	r := report{Version: buildinfo.Read().Version, Started: s.started.UnixNano(), Unmended: c.DamageDropped.Load() + c.Errors.Load()}
	if err := s.store.Err(); err != nil {
		r.Failure = err.Error()
	} else if slices.ContainsFunc(s.shards(), func(s replicated.ShardStatus) bool { return s.Outdated }) {
		r.Failure = "started from an older copy of its folder; it does not vote until it has caught up"
	}
	if n := s.member.node.Load(); s.member.computeOnly {
		r.CutOff = slices.ContainsFunc(n.Roster().Storing(), func(m cluster.Member) bool { return !n.Up(m.ID) })
	}
	if e := s.store.Engine(); e != nil && e.Leads(kv.Control) && !s.repairer.PassDue() && s.member.watching.Load() {
		r.Ring, r.Pending = c.PassVersion.Load(), c.Misplaced.Load()
	}
	return r
}

// shards returns nothing unless the server has a replica.
func (s *Server) shards() []replicated.ShardStatus {
	if s.store.Engine() == nil {
		return nil
	}
	return s.store.Engine().Status()
}

func (s *Server) serveReport(context.Context, *peer.Conn, []byte) ([]byte, error) {
	return json.Marshal(s.report())
}

// reports returns the reports of this member and of those others that answer, by their ids.
func (s *Server) reports(ctx context.Context, members []cluster.Member) map[string]report {
	ctx, cancel := context.WithTimeout(ctx, 4*s.cfg.ElectionTimeout)
	defer cancel()
	n := s.member.node.Load()
	all := map[string]report{n.ID(): s.report()}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, m := range members {
		asking.Go(func() {
			var r report
			if text, err := n.Call(ctx, m.ID, peer.Status, nil); err == nil && json.Unmarshal(text, &r) == nil {
				mu.Lock()
				all[m.ID] = r
				mu.Unlock()
			}
			if m.ComputeOnly && !s.member.computeOnly && (r.Started == 0 || r.CutOff) {
				_ = n.TellServers(ctx, m.ID) // again with the next report
			}
		})
	}
	asking.Wait()
	return all
}

// coordinate is the work of the coordinator. It finishes changes of the members, asks for a replicator pass when copies may
// be missing, and compares the replicas of the store once a day.
func (s *Server) coordinate(ctx context.Context) {
	var comparing sync.WaitGroup
	defer comparing.Wait()
	defer s.member.watching.Store(false)
	comparing.Go(func() {
		for pause := time.Hour; peer.Sleep(ctx, pause); pause = 24 * time.Hour {
			_, _ = s.compareReplicas(ctx) // it logs what it finds
		}
	})
	var seen, computeOnly map[string]report
	var done *cluster.Roster
	for round, woken := 0, time.Now(); peer.Sleep(ctx, time.Second); round++ {
		roster := s.member.node.Load().Roster()
		if roster != done && s.followRoster(ctx) == nil {
			done = roster
		}
		now := s.reports(ctx, roster.Storing())
		heard := len(now) == len(roster.Storing())
		if round%computeOnlyRounds == 0 { // they write blobs too
			computeOnly = s.reports(ctx, roster.ComputeOnly())
			delete(computeOnly, s.dir.ID())
		}
		maps.Copy(now, computeOnly)
		same := maps.EqualFunc(seen, now, func(a, b report) bool { return a.Started == b.Started })
		mended := maps.EqualFunc(seen, now, func(a, b report) bool { return a.Unmended == b.Unmended })
		if !same || !mended && heard && time.Since(woken) > 5*time.Second {
			seen, woken, mended = now, time.Now(), true
			s.repairer.Wake()
		}
		s.member.watching.Store(same && mended && heard)
	}
}

// followRoster drains the devices of draining members, and forgets the devices and leases of removed ones.
func (s *Server) followRoster(ctx context.Context) error {
	r, err := cluster.ReadRoster(ctx, s.store)
	if err != nil {
		return err
	}
	for _, m := range r.Members {
		if change := s.ringChange(m.ID, m.State); change != nil && (m.State == cluster.Draining || m.State == cluster.Removed) {
			_, cerr := s.manager.Change(ctx, change)
			err = errors.Join(err, cerr)
		}
		if m.State == cluster.Removed {
			err = errors.Join(err, s.objects.Leases.Revoke(ctx, m.ID), s.compute.Hosting.RemoveHost(ctx, m.ID))
		} else if m.State == cluster.Draining {
			err = errors.Join(err, s.compute.Hosting.DrainHost(ctx, m.ID, false))
		}
	}
	return err
}

// ringChange returns what the ring needs for a member to be in a state; nil if that is nothing.
func (s *Server) ringChange(member string, to cluster.State) func(*ring.Builder) error {
	devices := slices.DeleteFunc(slices.Clone(s.manager.Ring().All()), func(d ring.Device) bool {
		return d.Node != member || to != cluster.Removed && (d.State == ring.Active) != (to == cluster.Draining)
	})
	if len(devices) == 0 {
		return nil
	}
	return func(b *ring.Builder) (err error) {
		for _, d := range devices {
			switch to {
			case cluster.Removed:
				err = errors.Join(err, b.Remove(d.ID))
			case cluster.Draining:
				err = errors.Join(err, b.Drain(d.ID))
			default:
				err = errors.Join(err, b.Activate(d.ID))
			}
		}
		return err
	}
}

// compareReplicas returns the number of shards whose replicas differ.
func (s *Server) compareReplicas(ctx context.Context) (differing int64, err error) {
	for shard := kv.Control; s.store.Engine() != nil && int(shard) < s.store.Shards(); shard++ {
		bySum, err := s.store.Engine().Compare(ctx, shard)
		if err != nil {
			return differing, err
		}
		if len(bySum) > 1 {
			differing++
			s.log.Error("the replicas of a shard differ; replace the member that is in the minority", "shard", shard, "members", bySum)
		}
	}
	s.member.differing.Store(differing)
	return differing, nil
}

// membersAway returns messages for the operator about the cluster.
func (s *Server) membersAway() (found []string) {
	n := s.member.node.Load()
	if n == nil {
		return nil
	}
	for _, m := range n.Roster().Current() {
		if !n.Up(m.ID) {
			found = append(found, fmt.Sprintf("member %s at %s does not answer; see aureole cluster status", m.Name, m.Address))
		}
	}
	if k := s.member.differing.Load(); k > 0 {
		found = append(found, fmt.Sprintf("the replicas of %d shards differ; the log names the members", k))
	}
	return found
}

// console implements compute.Config.Console. It asks the member that is the host.
func (s *Server) console(ctx context.Context, host, instance string, most int) (c compute.Console, err error) {
	if s.store.Alone() || host == s.dir.ID() {
		if s.cfg.Hypervisor == "off" {
			return c, nil
		}
		return s.machines.console(ctx, host, instance, most)
	}
	text, err := s.member.node.Load().Call(ctx, host, peer.Console, peer.Message{}.Bytes([]byte(instance)).Uint(uint64(most)))
	if err != nil {
		return c, &errs.E{Kind: errs.Unavailable, Reason: records.Unavailable, Msg: "The console cannot be read from the host of the instance.", Err: err}
	}
	err = json.Unmarshal(text, &c)
	return c, err
}

func (s *Server) serveConsole(ctx context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
	d := peer.Decoder{Rest: request}
	c, err := s.machines.console(ctx, s.dir.ID(), string(d.Bytes()), int(d.Uint()))
	if err != nil {
		return nil, err
	}
	return json.Marshal(c)
}
