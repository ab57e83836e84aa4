//go:build long

package cluster

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func (m *node) boto3(t *testing.T, args ...string) {
	out, problems, err := harness.Try(t, harness.Command{
		Path: harness.Tool(t, "python"), Args: append([]string{"-B", "testdata/waiting.py"}, args...), Env: m.AWSEnv(),
	})
	t.Log(out)
	if err != nil {
		t.Errorf("boto3 with its defaults: %v: %s", err, problems)
	}
}

func TestBoto3SeesNoErrorWhileTheLeaderIsKilled(t *testing.T) {
	a, b, c := three(t)
	all := []*node{a, b, c}
	for range 3 * *kills {
		leader := -1
		_, err := b.ClusterWhen(waitTimeout, func(s harness.Cluster) bool {
			for _, n := range s.Nodes {
				if n.Coordinator {
					leader = slices.IndexFunc(all, func(m *node) bool { return m.name == n.Name })
				}
			}
			return s.Tolerates == 1 && leader >= 0
		})
		testutil.Must(t, err)
		all[(leader+1)%3].boto3(t, fmt.Sprint(all[leader].PID()))
		all[leader].Kill()
		testutil.Must(t, all[leader].Start())
	}
}

func TestBoto3WaitsForANodeThatStarts(t *testing.T) {
	a := alone(t)
	b := a.add()
	a.settle()
	a.Kill()
	b.Kill()
	testutil.Must(t, a.Launch())
	testutil.EventuallySucceeds(t, "the node listens", func() error { _, err := a.Metrics(); return err })
	var client sync.WaitGroup
	defer client.Wait()
	client.Go(func() { a.boto3(t) })
	time.Sleep(8 * time.Second) // the length of the fault: the start lasts until there is a majority
	testutil.Must(t, b.Start())
}
