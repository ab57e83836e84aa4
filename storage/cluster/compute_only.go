package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/remote"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// methodServers tells a compute-only node the addresses of the nodes that have the store.
const methodServers peer.Method = 14

// A compute-only node is in no Raft group. It talks to the nodes that have the store, and to other compute-only nodes
// only when there is work. Its own store holds only a copy of the roster, with which it finds the other nodes after a
// restart.

func (n *Node) startRemote(seeds []string) {
	r := remote.Open(remote.Config{
		Node: n.Node, Shards: n.store.Shards(), Timeout: n.timeout(), Heartbeats: n.cfg.HeartbeatRows,
	})
	r.SetServers(seeds)
	n.store.remote.Store(r)
	if last, err := ReadRoster(n.life, n.store.Store); err == nil && len(last.Nodes) > 0 {
		n.refreshing.Lock()
		n.adopt(last)
		n.refreshing.Unlock()
	}
	n.Handle(methodServers, n.serveServers)
}

// Up reports whether a node responds. Compute-only nodes do not ping each other, so they learn each other's state from
// the node that serves them the store.
func (n *Node) Up(id string) bool {
	if r := n.store.remote.Load(); r != nil && id != n.ID() && r.Silent(id) {
		if m := n.Roster().Find(id); m != nil && m.ComputeOnly {
			return false
		}
	}
	return n.Node.Up(id)
}

// servers is the part of a roster that a compute-only node needs to read the rest.
type servers struct {
	Revision kv.Index   `json:"revision"`
	Nodes    []NodeInfo `json:"members"`
}

// TellServers tells a compute-only node which nodes have the store, because all nodes that it knows may have been
// replaced, or have moved.
func (n *Node) TellServers(ctx context.Context, id string) error {
	n.refreshing.Lock()
	request, _ := json.Marshal(servers{n.revision, n.Roster().Storing()}) // cannot fail
	n.refreshing.Unlock()
	_, err := n.Call(ctx, id, methodServers, request)
	return err
}

func (n *Node) serveServers(_ context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
	var told servers
	if err := json.Unmarshal(request, &told); err != nil {
		return nil, err
	}
	n.refreshing.Lock()
	defer n.refreshing.Unlock()
	if told.Revision > n.revision {
		known := slices.DeleteFunc(slices.Clone(n.Roster().Nodes), func(m NodeInfo) bool {
			return !m.ComputeOnly && m.State != Removed
		})
		n.adopt(&Roster{Nodes: append(told.Nodes, known...)})
	}
	return nil, nil
}

// followShare lets a restricted node follow only its share of the control shard, if all servers can make one. Otherwise
// the node gets every commit until its next start.
func (n *Node) followShare(ctx context.Context) error {
	r, err := ReadRoster(ctx, n.store)
	if err != nil || !n.cfg.Self.Restricted || r.Version < kv.EighthVersion {
		return err
	}
	n.store.remote.Load().FollowShare(n.cfg.Shares)
	for {
		if _, err := n.store.Share().Sync(ctx); !errors.Is(err, kv.ErrUnavailable) || n.Removed() {
			return err
		}
		n.cfg.Logger.Warn("waiting for this node's share of the records")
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
	latest, revision, err := readRoster(ctx, n.store)
	if err != nil {
		return err
	}
	n.refreshing.Lock()
	n.adopt(latest)
	n.revision = revision
	n.refreshing.Unlock()
	keep := func(r *Roster) error { r.Nodes, r.Version = latest.Nodes, latest.Version; return nil }
	if err := ChangeRoster(ctx, n.store.Store, keep); err != nil {
		// a host must keep running with a full disk
		n.cfg.Logger.Warn("cannot store the roster on this node", "err", err)
	}
	return nil
}

func (r *Roster) storingIDs() (ids []string) {
	for _, m := range r.Storing() {
		ids = append(ids, m.ID)
	}
	return ids
}

// pings returns how closely a node watches the others.
func (r *Roster) pings(self NodeInfo) map[string]peer.Pings {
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
