package cluster

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/remote"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// A compute-only member is in no Raft group. It talks to the members that have the store, and to its like only when there is
// work. Its own store has only a copy of the roster, by which it finds the others after a restart.

func (n *Node) startRemote(seeds []string) {
	r := remote.Open(remote.Config{Node: n.Node, Shards: n.store.Shards(), Timeout: n.timeout()})
	r.SetServers(seeds)
	n.store.remote.Store(r)
	if last, err := ReadRoster(n.life, n.store.Store); err == nil && len(last.Members) > 0 {
		n.adopt(last)
	}
}

// followRoster copies the roster now, and whenever it changes.
func (n *Node) followRoster(ctx context.Context) error {
	sub := &kv.Subscription{Store: n.store, Logger: n.cfg.Logger, Cache: true, List: n.copyRoster}
	sub.Apply = func(ctx context.Context, ev kv.Event) error {
		if !slices.ContainsFunc(ev.Puts, func(p kv.KV) bool { return string(p.Key) == rosterRow }) {
			return nil
		}
		return n.copyRoster(ctx)
	}
	if err := sub.Start(ctx); err != nil {
		return err
	}
	n.tasks.Go(func() { sub.Run(n.life) })
	return nil
}

func (n *Node) copyRoster(ctx context.Context) error {
	latest, err := ReadRoster(ctx, n.store)
	if err != nil {
		return err
	}
	n.adopt(latest)
	// A host must go on with a full disk. After a restart it may then need a member that it has known before.
	if err := ChangeRoster(ctx, n.store.Store, func(r *Roster) error { r.Members = latest.Members; return nil }); err != nil {
		n.cfg.Logger.Warn("the list of members cannot be stored here", "err", err)
	}
	return nil
}

// servers returns the ids of the members that compute-only ones may use.
func (r *Roster) servers() (ids []string) {
	for _, m := range r.Storing() {
		ids = append(ids, m.ID)
	}
	return ids
}

// pings returns how closely a member watches the others.
func (r *Roster) pings(self Member) map[string]peer.Pings {
	by := make(map[string]peer.Pings)
	for _, m := range r.Current() {
		if m.ComputeOnly && self.ComputeOnly {
			by[m.ID] = peer.WhileUsed
		} else if m.ComputeOnly || self.ComputeOnly {
			by[m.ID] = peer.Rarely
		}
	}
	return by
}
