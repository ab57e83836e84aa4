package replicated_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The clock is that of synctest, so the times do not depend on the machine. Silence takes longer to notice than a
// closed connection.
func TestFailover(t *testing.T) {
	for _, ids := range [][]string{{"a", "b", "c"}, {"a", "b", "c", "d", "e"}} {
		t.Run(fmt.Sprint(len(ids)), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1, 1, ids...)
				var reads, writes []time.Duration
				for i := range *kills {
					read, write := c.loseLeader(i)
					reads, writes = append(reads, read), append(writes, write)
				}
				for name, took := range map[string][]time.Duration{"reads": reads, "writes": writes} {
					slices.Sort(took)
					p99 := took[(*kills-1)*99/100]
					t.Logf("%s after %d lost leaders: median %v, p99 %v, longest %v", name, *kills, took[*kills/2], p99,
						took[*kills-1])
					if p99 > time.Second {
						t.Errorf("%s went on after %v", name, p99)
					}
				}
			})
		})
	}
}

// The network delay is longer than the gap between the followers' election timeouts, so both become candidates.
func TestSimultaneousCandidatesNeedOneElection(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		for i := range 20 {
			time.Sleep(10 * time.Second) // until leadership is transferred back
			leader, others := c.leader(0)
			before := c.testNode(leader).Status()[0].Term
			c.lag.Store(int64(70 * time.Millisecond))
			time.Sleep(time.Second)
			c.isolate(leader)
			testutil.Must(c.t, put(c.testNode(others[0]), 0, "k", i))
			if term := c.testNode(others[0]).Status()[0].Term; term != before+1 {
				t.Fatalf("the term went from %d to %d", before, term)
			}
			c.lag.Store(0)
			c.net.Partition(nil)
		}
	})
}

// loseLeader cuts the leader of shard 0 off, and returns how long the next read and the next write take.
func (c *cluster) loseLeader(value int) (read, write time.Duration) {
	time.Sleep(time.Second + time.Duration(c.rng.Int64N(int64(time.Second))))
	c.awaitConvergence()
	leader, others := c.leader(0)
	c.rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	testutil.Must(c.t, put(c.testNode(leader), 0, "k", value))
	begun := time.Now()
	c.isolate(leader)
	defer c.net.Partition(nil)
	var writing sync.WaitGroup
	var err error
	writing.Go(func() { err, write = put(c.testNode(others[0]), 0, "other", value), time.Since(begun) })
	c.want(others[1], 0, "k", value)
	read = time.Since(begun)
	writing.Wait()
	testutil.Must(c.t, err)
	return read, write
}
