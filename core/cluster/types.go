package cluster

import (
	"time"

	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// Invitation is both the request and the response for creating a join token.
type Invitation struct {
	Valid   time.Duration `json:"valid"`             // token lifetime, in nanoseconds
	Address string        `json:"address,omitempty"` // where this server listens for nodes
	Token   string        `json:"token,omitempty"`
}

// Status is the state of the cluster as one node sees it. For a single server it lists no nodes.
type Status struct {
	Nodes        []NodeStatus `json:"members"`
	Hosts        []HostStatus `json:"hosts,omitempty"`   // not known without a majority
	Problem      string       `json:"problem,omitempty"` // why this node cannot serve requests
	Tolerates    int          `json:"tolerates"`         // nodes that may fail now without stopping requests
	Exposed      int          `json:"exposed"`           // partitions with all replicas on one node
	PendingVotes int          `json:"pendingVotes"`      // Raft voters still to be added or removed
	PendingMoves int          `json:"pendingMoves"`      // partition replicas still to be rebalanced
	// replicas of blobs that are missing or misplaced; -1 if not known
	PendingReplicas int64      `json:"pendingCopies"`
	Redundancy      Redundancy `json:"redundancy,omitzero"` // missing if an older release responds

	// Problems and Summary are copied from health.Verdict. They are missing if an older release responds.
	Problems []health.Problem `json:"problems,omitempty"`
	Summary  string           `json:"summary,omitempty"`

	// Version is the cluster version: the lowest that any node runs. It is missing if an older release responds.
	Version kv.Version `json:"clusterVersion,omitempty"`
}

// NodeStatus is the state of a node.
type NodeStatus struct {
	ID          string   `json:"id"`
	Name        string   `json:"name"`
	Address     string   `json:"address"`
	Zone        string   `json:"zone,omitempty"`
	State       string   `json:"state"` // joining, active or draining
	Up          bool     `json:"up"`
	Failure     string   `json:"failure,omitempty"` // why a node that is up cannot be relied on
	Version     string   `json:"version,omitempty"`
	Host        bool     `json:"host"`        // it runs instances
	ComputeOnly bool     `json:"computeOnly"` // it stores no records and no blobs
	Coordinator bool     `json:"coordinator"` // it runs the background work that only one node of the cluster does
	Votes       int      `json:"votes"`       // shards in which the node is a Raft voter
	Leads       int      `json:"leads"`
	Devices     []uint16 `json:"devices"`
	Blobs       int64    `json:"blobs"`
	Bytes       int64    `json:"bytes"`
}

// HostStatus is the state of a node that runs instances.
type HostStatus struct {
	ID           string         `json:"id"`
	Name         string         `json:"name"`
	Address      string         `json:"address"`
	Zones        []string       `json:"zones"`
	Architecture string         `json:"architecture"`
	Hypervisor   string         `json:"hypervisor"`
	State        string         `json:"state"` // up, lost, or down with Problem
	Problem      string         `json:"problem,omitempty"`
	Cordoned     bool           `json:"cordoned"`
	Draining     bool           `json:"draining"`
	VCPUs        int64          `json:"vcpus"`
	UsedVCPUs    int64          `json:"usedVcpus"`
	MemoryMiB    int64          `json:"memoryMiB"`
	UsedMiB      int64          `json:"usedMiB"`
	Volumes      int            `json:"volumes"`
	NATGateways  int            `json:"natGateways"`
	Balancers    int            `json:"loadBalancers"`
	Instances    []HostInstance `json:"instances"`
	// Brief means that the four fields above are omitted, because the region is large or the caller is a compute-only
	// node.
	Brief bool `json:"brief,omitempty"`
}

// HostInstance is an instance of a host. Other hosts are named by id.
type HostInstance struct {
	ID         string `json:"id"`
	State      string `json:"state"`
	RecoversOn string `json:"recoversOn,omitempty"` // the host that would take over the instance
	MovesTo    string `json:"movesTo,omitempty"`
	MoveError  string `json:"moveError,omitempty"`
}

// Change is an operator's request to change a node's state.
type Change struct {
	Verb  string `json:"verb"`   // cordon, drain, remove or promote; with Plan also join
	Node  string `json:"member"` // name, address or id
	Force bool   `json:"force,omitempty"`
	Plan  bool   `json:"plan,omitempty"` // dry run

	InstancesOnly bool `json:"instancesOnly,omitempty"` // drain only instances, not Raft voters or blobs

	// For a join.
	Zone   string  `json:"zone,omitempty"`
	Weight float64 `json:"weight,omitempty"` // size of its disk in GiB; 0 means the size of the largest device
}

// HostOnly reports whether the change affects only the node's instances, and not its Raft membership or blobs.
func (c Change) HostOnly() bool {
	return c.Verb == "cordon" || c.Verb == "drain" && c.InstancesOnly
}

// Plan describes the data movement that a change causes, and the resulting state.
type Plan struct {
	Shards   int   `json:"shards"` // number of shards whose voters change
	Moves    int   `json:"moves"`  // partition replicas to move
	Bytes    int64 `json:"bytes"`  // an estimate
	Voters   int   `json:"voters"` // number of voters of the control shard
	Replicas int   `json:"copies"` // number of replicas of each blob
	// Converts is set if all large objects are converted: to this erasure code, or to "replicas".
	Converts string          `json:"converts,omitempty"`
	Forecast repair.Forecast `json:"forecast,omitzero"`

	Instances int `json:"instances"` // number of instances on the node
	Volumes   int `json:"volumes"`
}
