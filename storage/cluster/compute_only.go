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

// methodServers tells a compute-only node the addresses of the storage nodes.
const methodServers peer.Method = 14

// A compute-only node is in no Raft group. It talks to the storage nodes, and to other compute-only nodes only when
// there is work. It keeps only a copy of the roster (the cluster's node list), with which it finds the other nodes
// after a restart.

func (n *Node) startRemote(seeds []string) {
	r := remote.Open(remote.Config{
		Node: n.Node, Shards: n.store.Shards(), Timeout: n.timeout(), Heartbeats: n.cfg.HeartbeatRows,
	})
	r.SetServers(seeds)
	n.store.remote.Store(r)
	if last, err := n.cfg.localRoster(n.store); err == nil && len(last.Nodes) > 0 {
		n.refreshing.Lock()
		n.adopt(last)
		n.refreshing.Unlock()
	}
	n.SetResolver(n.resolve)
	n.Handle(methodServers, n.serveServers)
}

// Up reports whether a node responds. Compute-only nodes do not ping each other, so they learn each other's state from
// the node that serves them the metadata store.
func (n *Node) Up(id string) bool {
	// Only a compute-only node has a remote store.
	if r := n.store.remote.Load(); r != nil && id != n.ID() {
		if m := n.Roster().Find(id); m == nil && n.Roster().partial {
			return !r.Silent(id)
		} else if m != nil && m.ComputeOnly && r.Silent(id) {
			return false
		}
	}
	return n.Node.Up(id)
}

// servers lists the storage nodes, from which a compute-only node can fetch the rest of the roster.
type servers struct {
	Revision kv.Index   `json:"revision"`
	Nodes    []NodeInfo `json:"members"`
}

// AnnounceStorageNodes tells a compute-only node the current storage nodes, because all nodes that it knows may have
// been replaced, or have moved.
func (n *Node) AnnounceStorageNodes(ctx context.Context, id string) error {
	_, err := n.Call(ctx, id, methodServers, n.serversRequest())
	return err
}

func (n *Node) serversRequest() []byte {
	n.refreshing.Lock()
	defer n.refreshing.Unlock()
	request, _ := json.Marshal(servers{n.revision, n.Roster().StorageNodes()}) // cannot fail
	return request
}

func (n *Node) serveServers(_ context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
	var told servers
	if err := json.Unmarshal(request, &told); err != nil {
		return nil, err
	}
	n.refreshing.Lock()
	defer n.refreshing.Unlock()
	if told.Revision > n.revision {
		// Replace the current storage nodes, but keep the compute-only and removed ones.
		known := slices.DeleteFunc(slices.Clone(n.Roster().Nodes), func(m NodeInfo) bool {
			return !m.ComputeOnly && m.State != Removed
		})
		last := n.Roster()
		n.adopt(&Roster{
			Nodes: append(told.Nodes, known...), Version: last.Version, partial: last.partial || len(last.Nodes) == 0,
			unread: last.unread,
		})
	}
	return nil, nil
}

// followShare subscribes a restricted node (one without the master key) to its share, the control shard rows that
// concern it, and waits for the first sync. On other nodes it does nothing.
func (n *Node) followShare(ctx context.Context) error {
	if !n.cfg.Self.Restricted {
		return nil
	}
	n.store.remote.Load().FollowShare(n.cfg.Shares)
	for {
		if _, err := n.store.Share().Sync(ctx); !errors.Is(err, kv.ErrUnavailable) || n.Removed() {
			return err
		}
		n.cfg.Logger.Warn("waiting for this node's share of the records")
	}
}

// watchRoster copies the roster now, and whenever it changes.
func (n *Node) watchRoster(ctx context.Context) error {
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
	n.tasks.Go(func() { sub.Run(n.lifetime) })
	return nil
}

// copyRoster adopts and saves the current roster. If the node has a local store, the roster is also written there,
// without the restricted nodes, because an older release reads the nodes and the version there.
func (n *Node) copyRoster(ctx context.Context) error {
	if err := n.lookup(ctx); err != nil {
		return err
	}
	n.refreshing.Lock()
	defer n.refreshing.Unlock()
	latest := n.Roster()
	n.saveRoster(latest)
	if n.store.Store == nil {
		return nil
	}
	keep := func(r *Roster) error {
		r.Nodes, r.Version = latest.Excerpt(func(string) bool { return false }).Nodes, latest.Version
		return nil
	}
	if err := ChangeRoster(ctx, n.store.Store, keep); err != nil {
		// a host must keep running with a full disk
		n.cfg.Logger.Warn("cannot store the roster on this node", "err", err)
	}
	return nil
}

func (r *Roster) storageNodeIDs() (ids []string) {
	for _, m := range r.StorageNodes() {
		ids = append(ids, m.ID)
	}
	return ids
}

// pings returns the ping policy that self uses for the other nodes, by node ID.
func (r *Roster) pings(self NodeInfo) map[string]peer.Pings {
	by := make(map[string]peer.Pings)
	for _, m := range r.Nodes {
		switch {
		// Restricted nodes, which have a roster row of their own, are not pinged.
		case r.HasOwnRow(m):
		case m.ComputeOnly && self.ComputeOnly:
			by[m.ID] = peer.WhileUsed
		case r.HasOwnRow(self) && len(r.storageNodes) == 1:
			by[m.ID] = peer.Tolerantly
		case r.HasOwnRow(self):
			by[m.ID] = peer.AfterSilence
		case m.ComputeOnly || self.ComputeOnly:
			by[m.ID] = peer.Rarely
		}
	}
	return by
}
