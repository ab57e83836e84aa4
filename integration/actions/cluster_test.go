//go:build long

package actions

import (
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestLookupFindsTheCallsToEveryNode(t *testing.T) {
	env := []string{"AUREOLE_CLUSTER_ADDRESS=127.0.0.1:0", "AUREOLE_ELECTION_TIMEOUT=5s"}
	nodes := []*fixture{start(t, env...)}
	first := nodes[0]
	for range 2 {
		s := harness.Start(t, harness.Options{
			Args: []string{"--hypervisor", "off"},
			Env:  append(env, "AUREOLE_JOIN="+testutil.MustGet(first.server.Token())(t)),
		})
		nodes = append(nodes, connect(t, s))
	}
	testutil.MustGet(first.server.ClusterWhen(3*time.Minute, harness.Cluster.Settled))(t)
	for i, f := range nodes {
		f.must(f.root, "iam:CreateGroup", object{"GroupName": "group" + "abc"[i:i+1]})
	}
	for _, f := range nodes {
		testutil.Eventually(t, "the three calls, newest first", func() bool { // the cluster's version may yet rise
			records, code := f.lookup(f.root, "CreateGroup")
			return code == "" && len(records) == 3 && strings.Contains(records[0], "groupc") &&
				strings.Contains(records[2], "groupa")
		})
	}
	testutil.Must(t, nodes[2].server.Stop(t.Context()))
	testutil.Eventually(t, "two calls, and then an error for the stopped node", func() bool {
		records, code := first.lookup(first.root, "CreateGroup")
		return len(records) == 2 && code == "OperationNotPermittedException"
	})
	testutil.Must(t, nodes[2].server.Start())
	testutil.Eventually(t, "all three calls after the node's restart", func() bool {
		records, code := first.lookup(first.root, "CreateGroup")
		return len(records) == 3 && code == ""
	})
}
