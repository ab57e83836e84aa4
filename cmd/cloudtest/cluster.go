package cloudtest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// StartCluster starts a cluster whose nodes all have the same flags, and waits until it has settled.
func (c *Cloud) StartCluster(size int, flags ...string) []*Node {
	c.t.Helper()
	first := c.NewNode(flags...)
	first.Env = []string{"AUREOLE_NODE_NAME=" + first.Name}
	first.MustCLI("cluster", "init")
	testutil.Must(c.t, first.Start())
	nodes := []*Node{first}
	for len(nodes) < size {
		nodes = append(nodes, testutil.MustGet(first.AddNode())(c.t))
	}
	testutil.Must(c.t, first.AwaitCluster(harness.Cluster.Healthy))
	return nodes
}

// AddNode starts a node with the flags of n, which joins the cluster of n.
func (n *Node) AddNode() (*Node, error) {
	token, err := n.CLI("cluster", "token")
	if err != nil {
		return nil, err
	}
	added := n.cloud.NewNode(n.Flags...)
	added.AccessKey, added.SecretKey = n.AccessKey, n.SecretKey
	added.Env = []string{"AUREOLE_NODE_NAME=" + added.Name, "AUREOLE_JOIN=" + strings.TrimSpace(token)}
	return added, added.Start()
}

// ClusterStatus returns the cluster as this node sees it.
func (n *Node) ClusterStatus() (status harness.Cluster, err error) {
	err = n.DecodeCLI(&status, "cluster", "status", "--json")
	return status, err
}

// AwaitCluster waits for up to ten minutes until the cluster's status satisfies ok.
func (n *Node) AwaitCluster(ok func(harness.Cluster) bool) error {
	return testutil.Poll(10*time.Minute, func() error {
		status, err := n.ClusterStatus()
		if err == nil && ok(status) {
			return nil
		}
		time.Sleep(2 * time.Second) // polling costs CPU time, but virtual sleep is cheap
		return fmt.Errorf("%s still reports %+v (error: %v)", n.Name, status, err)
	})
}

const regionPort = ":9004"

// RegionFlags returns the flags of a region that can be paired, followed by further flags.
func RegionFlags(name string, flags ...string) []string {
	return append([]string{"--region", name, "--region-listen", "0.0.0.0" + regionPort}, flags...)
}

// RegionAddress returns where a node with RegionFlags listens for the other region.
func (n *Node) RegionAddress() string { return n.Host.IP.String() + regionPort }

// Pair pairs two regions that were started with RegionFlags, and shares accounts of the primary region.
func (c *Cloud) Pair(primary, secondary []*Node, accountIDs ...string) {
	c.t.Helper()
	addresses := func(nodes []*Node) (flags []string) {
		for _, n := range nodes {
			flags = append(flags, "--address", n.RegionAddress())
		}
		return flags
	}
	invite := []string{"region", "token", "--account", strings.Join(accountIDs, ",")}
	token := primary[0].MustCLI(slices.Concat(invite, addresses(primary))...)
	secondary[0].MustCLI(slices.Concat([]string{"region", "pair", token}, addresses(secondary))...)
}
