package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	// MaxStorageNodes is the maximum number of storage nodes, which each apply every write.
	MaxStorageNodes = 32
	// MaxStorageNodesExternal replaces MaxStorageNodes once the object index is external.
	MaxStorageNodesExternal = 128
	// MaxComputeOnly is the maximum number of nodes without a replica.
	MaxComputeOnly = 10_000
	// FewComputeOnly is the largest number of compute-only nodes at which a command may still call every node.
	FewComputeOnly = 200

	// maxDuplicateNames is the highest numeric suffix used to make a duplicate node name unique. Beyond it, the node ID
	// is appended instead.
	maxDuplicateNames = 9
)

// ErrRefused means that a change of the roster is not possible. Nothing was changed.
var ErrRefused = errors.New("refused")

// State is the state of a node.
type State string

// The states.
const (
	Joining  State = "joining" // admitted, but it has not finished its first start
	Active   State = "active"
	Draining State = "draining" // serves requests while its Raft voter roles and blobs move to other nodes
	Removed  State = "removed"
)

// NodeInfo describes a node of the cluster.
type NodeInfo struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Address string `json:"address"` // host:port for other nodes
	Zone    string `json:"zone,omitempty"`
	Host    bool   `json:"host,omitempty"` // it runs instances
	State   State  `json:"state"`

	ComputeOnly bool `json:"computeOnly,omitempty"` // it has no replica of the metadata store and no device

	// Key is the node's own key, by which the other nodes recognize it.
	Key peer.PublicKey `json:"key,omitzero"`
	// Restricted indicates that the node is compute-only and has no master key.
	Restricted bool `json:"restricted,omitempty"`
}

// Roster is the list of nodes, in the order in which they joined; compute-only nodes come last. The roster is stored in
// the control shard, and is the desired configuration that the leaders of all shards work towards.
type Roster struct {
	Nodes       []NodeInfo   `json:"members"`
	Invitations []invitation `json:"invitations,omitempty"`

	// Version is the cluster version; 0 if none is stored. ChangeRoster ignores an attempt to lower it.
	Version kv.Version `json:"-"`

	index IndexLocation

	partial bool // restricted nodes, which are stored in separate rows, may be missing
	unread  int  // how many current nodes are missing, if that is known

	// Lookup caches, set by freeze. The roster must not change afterwards.
	byID         map[string]int // positions of the current nodes
	storageNodes []NodeInfo
}

// freeze precomputes lookups, so that Find by ID, StorageNodes and Size take constant time.
func (r *Roster) freeze() {
	if r.byID != nil {
		return
	}
	r.storageNodes = r.StorageNodes()
	r.byID = make(map[string]int, len(r.Nodes))
	for i, m := range r.Nodes {
		if m.State != Removed {
			r.byID[m.ID] = i
		}
	}
}

// Size returns the number of current nodes, including those that the roster of a compute-only node omits.
func (r *Roster) Size() int {
	if r.byID != nil {
		return len(r.byID) + r.unread
	}
	return len(r.Current()) + r.unread
}

// Large reports whether the cluster has more than FewComputeOnly compute-only nodes.
func (r *Roster) Large() bool { return r.Size()-len(r.StorageNodes()) > FewComputeOnly }

// CheckCapacity returns ErrRefused if the cluster cannot take another node of a role.
func (r *Roster) CheckCapacity(computeOnly bool) error {
	storing := MaxStorageNodes
	if r.index.State == IndexExternal {
		storing = MaxStorageNodesExternal
	}
	if !computeOnly && len(r.StorageNodes()) >= storing || computeOnly &&
		r.Size()-len(r.StorageNodes()) >= MaxComputeOnly {
		return fmt.Errorf("%w: a cluster has at most %d nodes that store data (%d with an external index), "+
			"and %d that are compute-only", ErrRefused, MaxStorageNodes, MaxStorageNodesExternal, MaxComputeOnly)
	}
	return nil
}

// Current returns the nodes that were not removed.
func (r *Roster) Current() []NodeInfo {
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(m NodeInfo) bool { return m.State == Removed })
}

// StorageNodes returns the current storage nodes, which have a replica of the metadata store.
func (r *Roster) StorageNodes() (all []NodeInfo) {
	if r.byID != nil {
		return slices.Clone(r.storageNodes)
	}
	for _, m := range r.Nodes {
		if !m.ComputeOnly && m.State != Removed {
			all = append(all, m)
		}
	}
	return all
}

// ComputeOnly returns the current nodes that have no replica of the metadata store.
func (r *Roster) ComputeOnly() []NodeInfo {
	return slices.DeleteFunc(r.Current(), func(m NodeInfo) bool { return !m.ComputeOnly })
}

// Find returns the current node whose ID, name or address equals what, or nil if there is none.
func (r *Roster) Find(what string) *NodeInfo {
	if i, ok := r.byID[what]; ok {
		return &r.Nodes[i]
	}
	for i, m := range r.Nodes {
		if m.State != Removed && (m.ID == what || m.Name == what || m.Address == what) {
			return &r.Nodes[i]
		}
	}
	return nil
}

// Voters returns the IDs of the nodes that should be Raft voters for a shard.
func (r *Roster) Voters(s kv.Shard) []string { return replicated.Voters(r.roles(), s) }

func (r *Roster) roles() (all []replicated.NodeInfo) {
	for _, m := range r.Nodes {
		if m.ComputeOnly {
			continue
		}
		role := replicated.Learner
		switch m.State {
		case Active:
			role = replicated.Eligible
		case Removed:
			role = replicated.Leaving
		}
		// A node without a zone uses its host as its failure domain.
		host := m.Address[:max(0, strings.LastIndexByte(m.Address, ':'))]
		all = append(all, replicated.NodeInfo{ID: m.ID, Zone: cmp.Or(m.Zone, host), Role: role})
	}
	return all
}

// put adds a node under a name that is free, or updates a node's self-reported details.
func (r *Roster) put(m NodeInfo) error {
	// Only a new node needs an unused address: existing nodes that swap addresses report the change one at a time.
	if other := r.Find(m.Address); other != nil && r.Find(m.ID) == nil {
		return fmt.Errorf("%w: node %s has the address %s; if that node is lost, first run "+
			`"aureole cluster remove --force %[2]s" on another node`, ErrRefused, other.Name, m.Address)
	}
	if have := r.Find(m.ID); have != nil {
		if have.ComputeOnly != m.ComputeOnly {
			return fmt.Errorf(
				"%w: this node was admitted with another role; remove it, and join with an empty directory", ErrRefused)
		}
		have.Address, have.Host = m.Address, m.Host
		return nil
	}
	if slices.ContainsFunc(r.Nodes, func(o NodeInfo) bool { return o.ID == m.ID }) {
		return fmt.Errorf("%w: this node was removed; join again with an empty directory", ErrRefused)
	}
	if err := r.CheckCapacity(m.ComputeOnly); err != nil {
		return err
	}
	// The loop assigns each candidate to m.Name.
	for _, m.Name = range m.possibleNames() {
		if r.Find(m.Name) == nil {
			r.Nodes = append(r.Nodes, m)
			return nil
		}
	}
	return fmt.Errorf("%w: another node has the name %s; start with --node-name", ErrRefused, m.Name)
}

// possibleNames returns the names that a new node may get, the best first.
func (m *NodeInfo) possibleNames() []string {
	names := []string{m.Name}
	for n := 2; n <= maxDuplicateNames; n++ {
		names = append(names, fmt.Sprint(m.Name, "-", n))
	}
	return append(names, m.Name+"-"+m.ID)
}
