package cluster

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// A compute-only node caches only part of the roster: the common part (all nodes except the restricted compute-only
// ones), itself, and the nodes that it has communicated with. It fetches them all again whenever the common part
// changes.

const (
	// methodLookup takes node IDs as JSON. The response is a roster excerpt.
	methodLookup peer.Method = 17
	// keptNodes is the size of a roster from which a compute-only node forgets the nodes that it is not connected to.
	keptNodes = 256
)

// excerpt is the common part of a roster with some further nodes.
type excerpt struct {
	servers
	Version kv.Version `json:"version"`
	Unread  int        `json:"unread"`
}

func (n *Node) serveLookup(ctx context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
	var ids []string
	if err := json.Unmarshal(request, &ids); err != nil || len(ids) > MaxComputeOnly+1 {
		return nil, peer.ErrMalformed
	}
	r, revision, err := readRoster(ctx, n.store, func(s *rosterRows) {
		for _, id := range ids {
			s.readHost(id)
		}
	})
	if err != nil {
		return nil, err
	}
	return json.Marshal(excerpt{servers{revision, r.Nodes}, r.Version, r.unread})
}

// fetchRoster returns the current roster of a compute-only node, with further nodes if they exist.
func (n *Node) fetchRoster(ctx context.Context, ids ...string) (*Roster, kv.Index, error) {
	known, connected := n.Roster().Nodes, n.Connected()
	for _, m := range known {
		if m.ComputeOnly && (connected[m.ID] || m.State != Removed && len(known) < keptNodes) {
			ids = append(ids, m.ID)
		}
	}
	request, _ := json.Marshal(append(ids, n.ID())) // cannot fail
	var e excerpt
	response, err := n.CallStorageNode(ctx, methodLookup, request)
	if err == nil {
		err = json.Unmarshal(response, &e)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("cluster: fetch the roster: %w", err)
	}
	return &Roster{Nodes: e.Nodes, Version: e.Version, partial: true, unread: e.Unread}, e.Revision, nil
}

// lookup adopts the result of fetchRoster. Calls are serialized, so that an old result cannot undo a removal.
func (n *Node) lookup(ctx context.Context, ids ...string) error {
	select {
	case n.lookingUp <- struct{}{}:
		defer func() { <-n.lookingUp }()
	case <-ctx.Done():
		return ctx.Err()
	}
	latest, revision, err := n.fetchRoster(ctx, ids...)
	if err != nil {
		return err
	}
	n.refreshing.Lock()
	defer n.refreshing.Unlock()
	n.adopt(latest)
	n.revision = revision
	return nil
}

// resolve fetches the entry of a node that is missing from the cached roster.
func (n *Node) resolve(ctx context.Context, id string) {
	if id == "" || len(id) > maxNameLen {
		return
	}
	if err := n.lookup(ctx, id); err != nil {
		n.cfg.Logger.Debug("a node cannot be looked up", "node", id, "err", err)
	}
}

// Excerpt returns a roster with the common part of r and the nodes for which keep is true.
func (r *Roster) Excerpt(keep func(id string) bool) *Roster {
	part := &Roster{Version: r.Version, partial: true, index: r.index}
	for _, m := range r.Nodes {
		// The nodes without a row of their own form the common part.
		if !r.HasOwnRow(m) || keep(m.ID) {
			part.Nodes = append(part.Nodes, m)
		}
	}
	return part
}

// localRoster returns the roster in this node's own state; see also copyRoster.
func (cfg *Config) localRoster(store *Store) (r *Roster, err error) {
	r = new(Roster)
	if store.Store != nil {
		if r, _, err = readRoster(context.Background(), store.Store,
			func(s *rosterRows) { s.readHosts(nil) }); err != nil {
			return nil, err
		}
	}
	// A storage node has no roster there if a damaged store was set aside.
	if saved := cfg.savedRoster(); saved != nil && (len(r.Nodes) == 0 || cfg.Self.ComputeOnly) {
		return saved, nil
	}
	return r, nil
}

// savedRoster returns a copy of the roster saved outside the metadata store, or nil if there is none.
func (cfg *Config) savedRoster() *Roster {
	if cfg.Disk == nil || cfg.Disk.SavedRoster() == nil {
		return nil
	}
	return cfg.Disk.SavedRoster().Excerpt(func(string) bool { return true })
}
