package cluster

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv/replicated"
)

// Disk persists the state that a node needs to replace a damaged store, and the roster of a compute-only node.
type Disk interface {
	// SaveRoster keeps a roster outside the metadata store.
	SaveRoster(*Roster) error
	// SavedRoster returns the last roster that was saved; nil if there is none. It does not block.
	SavedRoster() *Roster
	// Refill calls fill if a damaged store was set aside, and removes that store if fill succeeds.
	Refill(fill func(replicated.Damage) error) error
}

// CanRefill reports whether a node can fetch its store from other nodes. r may be nil.
func (r *Roster) CanRefill(id string) bool {
	if r == nil || r.Find(id) != nil && r.Find(id).ComputeOnly {
		return false
	}
	return slices.ContainsFunc(r.Nodes, func(m NodeInfo) bool {
		return m.ID != id && m.State == Active && !m.ComputeOnly
	})
}

func (n *Node) canRefill() bool {
	return n.cfg.Disk != nil && n.cfg.Disk.SavedRoster().CanRefill(n.ID())
}

// saveRoster keeps a copy of the roster outside the metadata store. It logs errors instead of returning them, because a
// node must work on a full disk.
func (n *Node) saveRoster(r *Roster) {
	if n.cfg.Disk == nil {
		return
	}
	// Omit the restricted (compute-only) nodes, except this one.
	r = r.Excerpt(func(id string) bool { return id == n.ID() })
	if old := n.cfg.Disk.SavedRoster(); old != nil && old.Version == r.Version && slices.Equal(old.Nodes, r.Nodes) {
		return
	}
	if err := n.cfg.Disk.SaveRoster(r); err != nil {
		n.cfg.Logger.Warn("cannot keep a copy of the roster outside the metadata store", "err", err)
	}
}

// refill fetches the metadata store from the other nodes if a damaged one was set aside.
func (n *Node) refill(ctx context.Context) error {
	if n.cfg.Disk == nil {
		return nil
	}
	return n.cfg.Disk.Refill(func(d replicated.Damage) error {
		n.cfg.Logger.Warn("this node's metadata store was damaged; fetching it again from the other nodes")
		n.refreshing.Lock()
		if r := n.cfg.savedRoster(); r != nil {
			n.adopt(r)
		}
		n.refreshing.Unlock()
		others := slices.DeleteFunc(n.Roster().storageNodeIDs(), func(id string) bool { return id == n.ID() })
		return replicated.Refill(ctx, n.engineConfig(), d, others)
	})
}
