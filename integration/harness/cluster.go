package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// Cluster is what "aureole cluster status --json" prints.
type Cluster struct {
	Nodes []struct {
		Name, State, Failure string
		Up, Coordinator      bool
		// Votes and Leads count the Raft shards in which the node is a voter and the leader.
		Votes, Leads int
		Blobs        int64
	} `json:"members"`
	Hosts []struct {
		Name      string
		Volumes   int
		Instances []struct{ ID string }
	}
	Problem, Summary                                     string
	Problems                                             []struct{ Kind, What, Fix string }
	Tolerates, PendingVotes, PendingMoves, PendingCopies int
	ClusterVersion                                       int
	Redundancy                                           struct {
		Code      string
		Tolerates int
		Repair    struct{ BlobsLeft, BytesDone, SecondsLeft int64 }
	}
}

// Settled reports whether all nodes respond and nothing is left to move.
func (c Cluster) Settled() bool {
	for _, m := range c.Nodes {
		if !m.Up || m.State == "joining" || m.Failure != "" {
			return false
		}
	}
	return c.Problem == "" && c.PendingVotes == 0 && c.PendingMoves == 0 && c.PendingCopies == 0
}

// Healthy reports whether the cluster is settled, and has no problem with its nodes, stores and devices.
func (c Cluster) Healthy() bool {
	for _, p := range c.Problems {
		// Ignore these kinds: "other" is, for example, a missing hypervisor, and the rest are symptoms that linger
		// after their cause is fixed.
		if !slices.Contains([]string{"other", "instance", "requests", "job", "queue"}, p.Kind) {
			return false
		}
	}
	return c.Settled()
}

// ClusterWhen waits until the cluster, as this node sees it, satisfies ok.
func (s *Server) ClusterWhen(limit time.Duration, ok func(Cluster) bool) (Cluster, error) {
	for end := time.Now().Add(limit); ; time.Sleep(300 * time.Millisecond) {
		var c Cluster
		out, err := s.CLI("cluster", "status", "--json")
		if err == nil {
			err = json.Unmarshal([]byte(out), &c)
		}
		if err != nil || ok(c) {
			return c, err
		}
		if time.Now().After(end) {
			return c, fmt.Errorf("the cluster after %v: %+v", limit, c)
		}
	}
}

// Token returns a token with which one more node can join.
func (s *Server) Token() (string, error) {
	out, err := s.CLI("cluster", "token")
	return strings.TrimSpace(out), err
}

// inCluster starts two nodes if the environment asks for a cluster, and returns them with the options by which a third
// node joins.
func inCluster(t testing.TB, opts Options) (_ Options, others []*Server) {
	if opts.Standalone || os.Getenv("AUREOLE_TEST_CLUSTER") == "" {
		return opts, nil
	}
	env := append(opts.Env, "AUREOLE_CLUSTER_ADDRESS=127.0.0.1:0", "AUREOLE_ELECTION_TIMEOUT=2s")
	opts.Env = env
	for range 2 {
		s, err := New(Options{Dir: t.TempDir(), Args: opts.Args, Env: opts.Env})
		if err != nil {
			t.Fatalf("start node: %v", err)
		}
		t.Cleanup(func() { finish(t, s) })
		token, err := s.Token()
		if err != nil {
			t.Fatal(err)
		}
		opts.Env = append([]string{"AUREOLE_JOIN=" + token}, env...)
		others = append(others, s)
	}
	return opts, others
}

// AwaitLeaders waits until the server leads its share of the shards, if Start has made it a cluster node.
func (s *Server) AwaitLeaders() error {
	if len(s.others) == 0 {
		return nil
	}
	_, err := s.ClusterWhen(2*time.Minute, func(c Cluster) bool {
		var leads []int
		for _, m := range c.Nodes {
			leads = append(leads, m.Leads)
		}
		return c.Settled() && slices.Min(leads) > 0 && slices.Max(leads)-slices.Min(leads) <= 1
	})
	return err
}

// RestartAll restarts the server and, sequentially, the nodes that Start has started with it.
func (s *Server) RestartAll(ctx context.Context) error {
	for _, m := range append([]*Server{s}, s.others...) {
		if err := m.Stop(ctx); err != nil {
			return err
		}
		if err := m.Start(); err != nil {
			return err
		}
	}
	return nil
}
