package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	rosterRow = "cluster.roster"
	// computeRow has the compute-only nodes, and is written only together with rosterRow. An older version would give
	// those nodes replicas if it saw them in rosterRow.
	computeRow = "cluster.compute"
	// versionRow has the version of the cluster, and is also written only together with rosterRow.
	versionRow = "cluster.version"

	// MaxStoringNodes is the maximum number of nodes with a replica of the store, which each apply every write.
	MaxStoringNodes = 32
	// MaxStoringNodesExternal replaces MaxStoringNodes once the index is external.
	MaxStoringNodesExternal = 128
	// MaxComputeOnly is the maximum number of nodes without a replica.
	MaxComputeOnly = 200
)

// ErrRefused means that a change of the roster is not possible. Nothing was changed.
var ErrRefused = errors.New("refused")

// State is the state of a node.
type State string

// The states.
const (
	Joining  State = "joining" // admitted, but it has not finished its first start
	Active   State = "active"
	Draining State = "draining" // serves requests, but is giving up its votes and blobs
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

	ComputeOnly bool `json:"computeOnly,omitempty"` // it has no replica of the store and no device

	// Key is the node's own key, by which the other nodes recognize it. It is stored from kv.ThirdVersion on.
	Key peer.PublicKey `json:"key,omitzero"`
	// Restricted says that the node is compute-only and has no master key. It is stored from kv.ThirdVersion on.
	Restricted bool `json:"restricted,omitempty"`
}

// Roster is the list of nodes, in the order in which they joined; compute-only nodes come last. The roster is stored in
// the control shard, and is the desired configuration that the leaders of all shards work towards.
type Roster struct {
	Nodes       []NodeInfo   `json:"members"`
	Invitations []invitation `json:"invitations,omitempty"`

	// Version is the version of the cluster. ChangeRoster ignores an attempt to lower it.
	Version kv.Version `json:"-"`

	index IndexLocation
}

// CheckCapacity returns ErrRefused if the cluster cannot take another node of a role.
func (r *Roster) CheckCapacity(computeOnly bool) error {
	storing := MaxStoringNodes
	if r.index.State == IndexExternal {
		storing = MaxStoringNodesExternal
	}
	if !computeOnly && len(r.Storing()) >= storing || computeOnly && len(r.ComputeOnly()) >= MaxComputeOnly {
		return fmt.Errorf("%w: a cluster has at most %d nodes that store data (%d with an external index), "+
			"and %d that are compute-only", ErrRefused, MaxStoringNodes, MaxStoringNodesExternal, MaxComputeOnly)
	}
	return nil
}

// Current returns the nodes that were not removed.
func (r *Roster) Current() []NodeInfo {
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(m NodeInfo) bool { return m.State == Removed })
}

// Storing returns the current nodes that have a replica of the store.
func (r *Roster) Storing() []NodeInfo {
	return slices.DeleteFunc(r.Current(), func(m NodeInfo) bool { return m.ComputeOnly })
}

// ComputeOnly returns the current nodes that have no replica of the store.
func (r *Roster) ComputeOnly() []NodeInfo {
	return slices.DeleteFunc(r.Current(), func(m NodeInfo) bool { return !m.ComputeOnly })
}

// Find returns the current node with an id, a name or an address; nil if there is none.
func (r *Roster) Find(what string) *NodeInfo {
	for i, m := range r.Nodes {
		if m.State != Removed && (m.ID == what || m.Name == what || m.Address == what) {
			return &r.Nodes[i]
		}
	}
	return nil
}

// Voters returns the ids of the nodes that are to vote for a shard.
func (r *Roster) Voters(s kv.Shard) []string { return replicated.Voters(r.roles(), s, r.Version) }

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
		host := m.Address[:max(0, strings.LastIndexByte(m.Address, ':'))]
		all = append(all, replicated.NodeInfo{ID: m.ID, Zone: cmp.Or(m.Zone, host), Role: role})
	}
	return all
}

// put adds a node under a name that is free, or updates what a node says about itself.
func (r *Roster) put(m NodeInfo) error {
	// Nodes that have swapped their addresses report them one after the other.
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
	for name, n := m.Name, 2; r.Find(m.Name) != nil; n++ {
		m.Name = fmt.Sprint(name, "-", n)
	}
	r.Nodes = append(r.Nodes, m)
	return nil
}

// ReadRoster returns the roster of a store, which is empty if there is none.
func ReadRoster(ctx context.Context, store kv.Store) (*Roster, error) {
	r, _, err := readRoster(ctx, store)
	return r, err
}

// readRoster also returns the revision of the roster.
func readRoster(ctx context.Context, store kv.Store) (*Roster, kv.Index, error) {
	r := &Roster{Version: kv.FirstVersion}
	var compute []NodeInfo
	var revision kv.Index
	v, err := store.View(ctx, kv.Control)
	if err == nil {
		read := func(row string, to any) error {
			value, err := v.Get([]byte(row))
			if errors.Is(err, kv.ErrNotFound) {
				return nil
			} else if err != nil {
				return err
			}
			if row != IndexRow { // which is written without rosterRow
				revision = max(revision, value.Revision)
			}
			return json.Unmarshal(value.Data, to)
		}
		err = errors.Join(read(rosterRow, r), read(computeRow, &compute), read(versionRow, &r.Version),
			read(IndexRow, &r.index), v.Close())
	}
	if err != nil {
		return nil, 0, fmt.Errorf("cluster: read the roster: %w", err)
	}
	r.Nodes = append(r.Nodes, compute...)
	return r, revision, nil
}

// rows returns the values of rosterRow and computeRow.
func (r *Roster) rows() (roster, compute []byte) {
	only := func(computeOnly bool) []NodeInfo {
		return slices.DeleteFunc(r.storedNodes(), func(m NodeInfo) bool { return m.ComputeOnly != computeOnly })
	}
	roster, _ = json.Marshal(Roster{Nodes: only(false), Invitations: r.Invitations}) // cannot fail
	compute, _ = json.Marshal(only(true))
	return roster, compute
}

// ChangeRoster commits a change of the roster. change may be called several times.
func ChangeRoster(ctx context.Context, store kv.Store, change func(*Roster) error) error {
	return ChangeRosterWith(ctx, store, func(r *Roster, _ *kv.Batch) error { return change(r) })
}

// ChangeRosterWith is like ChangeRoster, and commits what change adds to the batch together with the roster. If a
// condition of the batch fails, change is called again.
func ChangeRosterWith(ctx context.Context, store kv.Store, change func(*Roster, *kv.Batch) error) error {
	for {
		r, revision, err := readRoster(ctx, store)
		if err != nil {
			return err
		}
		oldRoster, oldCompute := r.rows()
		oldVersion := r.Version
		b := new(kv.Batch)
		if err := change(r, b); err != nil {
			return err
		}
		roster, compute := r.rows()
		if slices.Equal(roster, oldRoster) && slices.Equal(compute, oldCompute) && r.Version <= oldVersion &&
			len(b.Ops) == 0 {
			return nil
		}
		b.IfRevision([]byte(rosterRow), revision)
		b.Put([]byte(rosterRow), roster)
		b.Put([]byte(computeRow), compute)
		if r.Version > oldVersion {
			b.Put([]byte(versionRow), fmt.Append(nil, r.Version))
		}
		if _, err := store.Commit(ctx, kv.Control, b); !errors.Is(err, kv.ErrConditionFailed) {
			return err
		}
	}
}
