//go:build system

package cluster

import (
	"flag"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var kills = flag.Int("faults.kills", 1, "nodes that TestFailover kills")

// TestFailover kills the node that leads the control shard, which every request needs, and a third of the other shards.
// It logs how long the next read and the next write take.
func TestFailover(t *testing.T) {
	a, b, c := three(t)
	a.fill(0, 1)
	var reads, writes []time.Duration
	for range *kills {
		_, err := b.ClusterWhen(waitTimeout, func(s harness.Cluster) bool { return s.Nodes[0].Coordinator })
		testutil.Must(t, err)
		time.Sleep(200*time.Millisecond + rand.N(200*time.Millisecond))
		a.Kill()
		killed := time.Now()
		var reading sync.WaitGroup
		reading.Go(func() { b.check(1); reads = append(reads, time.Since(killed)) })
		c.fill(2, 3)
		writes = append(writes, time.Since(killed))
		reading.Wait()
		testutil.Must(t, a.Start())
	}
	for name, took := range map[string][]time.Duration{"reads": reads, "writes": writes} {
		slices.Sort(took)
		t.Logf("%s after %d kills: median %v, p99 %v, longest %v", name, *kills, took[*kills/2],
			took[(*kills-1)*99/100], took[*kills-1])
	}
}
