package adminapi

import (
	"context"
	"net/http"
	"time"
)

// ClusterBackend is the part of Backend for the members of a cluster.
type ClusterBackend interface {
	// CatchUp returns once this server knows all that was changed through other members.
	CatchUp(ctx context.Context) error
	Invite(ctx context.Context, in Invitation) (Invitation, error)
	Cluster(ctx context.Context) (Cluster, error)
	ChangeMember(ctx context.Context, c MemberChange) (MemberPlan, error)
}

// Invitation asks for a token, and returns it.
type Invitation struct {
	Valid   time.Duration `json:"valid"`             // in nanoseconds
	Address string        `json:"address,omitempty"` // where this server listens for members
	Token   string        `json:"token,omitempty"`
}

// Cluster is the cluster as one member sees it. A server that is alone has no members.
type Cluster struct {
	Members       []Member `json:"members"`
	Hosts         []Host   `json:"hosts,omitempty"`   // not known without a majority
	Problem       string   `json:"problem,omitempty"` // why this member cannot answer requests
	Tolerates     int      `json:"tolerates"`         // members that may fail now without stopping writes
	Exposed       int      `json:"exposed"`           // partitions whose replicas the ring puts on one machine
	PendingVotes  int      `json:"pendingVotes"`      // votes that are yet to be given or taken
	PendingMoves  int      `json:"pendingMoves"`      // replicas of partitions that later steps of the ring move
	PendingCopies int64    `json:"pendingCopies"`     // copies of blobs that are missing or misplaced; -1 if not known
}

// Member is a server of a cluster.
type Member struct {
	ID          string   `json:"id"`
	Name        string   `json:"name"`
	Address     string   `json:"address"`
	Zone        string   `json:"zone,omitempty"`
	State       string   `json:"state"` // joining, active or draining
	Up          bool     `json:"up"`
	Failure     string   `json:"failure,omitempty"` // of its store
	Version     string   `json:"version,omitempty"`
	Host        bool     `json:"host"`        // it runs instances
	ComputeOnly bool     `json:"computeOnly"` // it stores no records and no blobs
	Coordinator bool     `json:"coordinator"` // it does the background work that runs once
	Votes       int      `json:"votes"`       // number of shards
	Leads       int      `json:"leads"`
	Devices     []uint16 `json:"devices"`
	Blobs       int64    `json:"blobs"`
	Bytes       int64    `json:"bytes"`
}

// Host is a member that runs instances.
type Host struct {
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
	Instances    []HostInstance `json:"instances"`
}

// HostInstance is an instance of a host. Other hosts are named by their ids.
type HostInstance struct {
	ID         string `json:"id"`
	State      string `json:"state"`
	RecoversOn string `json:"recoversOn,omitempty"` // if its host is lost now
	MovesTo    string `json:"movesTo,omitempty"`
	MoveError  string `json:"moveError,omitempty"`
}

// MemberChange is a change of a member.
type MemberChange struct {
	Verb   string `json:"verb"`   // cordon, drain, remove or promote; with Plan also join
	Member string `json:"member"` // name, address or id
	Force  bool   `json:"force,omitempty"`
	Plan   bool   `json:"plan,omitempty"` // change nothing

	InstancesOnly bool `json:"instancesOnly,omitempty"` // a drain leaves votes and blobs

	// For a join.
	Zone   string  `json:"zone,omitempty"`
	Weight float64 `json:"weight,omitempty"` // size of its disk in GiB; 0 is that of the largest device
}

// HostOnly reports whether the change leaves the votes and the blobs of the member.
func (c MemberChange) HostOnly() bool {
	return c.Verb == "cordon" || c.Verb == "drain" && c.InstancesOnly
}

// MemberPlan is what a change moves, and what is left afterwards.
type MemberPlan struct {
	Shards int   `json:"shards"` // whose voters change
	Moves  int   `json:"moves"`  // replicas of partitions
	Bytes  int64 `json:"bytes"`  // an estimate
	Voters int   `json:"voters"` // of the control shard
	Copies int   `json:"copies"` // of each blob

	Instances int `json:"instances"` // that the member has
	Volumes   int `json:"volumes"`
}

const clusterPath = "/admin/v1/cluster"

func (h *handler) cluster(r *http.Request) (any, error) { return h.Backend.Cluster(r.Context()) }

func (h *handler) invite(r *http.Request) (any, error) {
	var in Invitation
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	return h.Backend.Invite(r.Context(), in)
}

func (h *handler) changeMember(r *http.Request) (any, error) {
	var c MemberChange
	if err := readJSON(r, &c); err != nil {
		return nil, err
	}
	return h.Backend.ChangeMember(r.Context(), c)
}

// Cluster returns the state of the cluster.
func (c *Client) Cluster(ctx context.Context) (out Cluster, err error) {
	return out, c.call(ctx, http.MethodGet, "cluster", nil, &out)
}

// Invite returns a token for one new member.
func (c *Client) Invite(ctx context.Context, in Invitation) (out Invitation, err error) {
	return out, c.call(ctx, http.MethodPost, "cluster/tokens", in, &out)
}

// ChangeMember changes a member, or only plans that.
func (c *Client) ChangeMember(ctx context.Context, ch MemberChange) (p MemberPlan, err error) {
	return p, c.call(ctx, http.MethodPost, "cluster/changes", ch, &p)
}
