package replicated_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// readAll reads the first shards through a node for some time, and returns how many reads have waited for the network.
func (c *cluster) readAll(id string, shards kv.Shard, d time.Duration) (waited int) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		for s := range shards {
			before := time.Now()
			if _, err := c.testNode(id).Get(c.t.Context(), s, []byte("k")); !errors.Is(err, kv.ErrNotFound) {
				testutil.Must(c.t, err)
			}
			if time.Since(before) > 0 {
				waited++
			}
		}
	}
	return waited
}

func TestLeasesAreRenewedTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const shards = 12
		c := newCluster(t, shards, 1, "a", "b", "c")
		time.Sleep(time.Minute) // until each node leads four shards
		few, all := c.readAll("c", 3, 10*time.Second), c.readAll("c", shards, 10*time.Second)
		if all > 2*few {
			t.Errorf("%d reads of %d shards have waited, and %d of one shard for each leader", all, shards, few)
		}
		for s := range kv.Shard(shards) {
			c.readAll("c", shards, time.Second)
			testutil.Must(c.t, put(c.testNode("b"), s, "k", "new"))
			c.want("c", s, "k", "new")
		}
	})
}

// A leader that is cut off steps down only after Config.Election. Its lease ends before that.
func TestLeaderAloneLosesItsLease(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		testutil.Must(c.t, put(c.testNode("a"), 0, "k", 1))
		c.isolate("a")
		time.Sleep(200 * time.Millisecond)
		if !c.testNode("a").Leads(0) {
			t.Fatal("the node is not the leader")
		}
		if v, err := c.testNode("a").Get(t.Context(), 0, []byte("k")); !errors.Is(err, kv.ErrUnavailable) {
			t.Errorf("it reads %q, %v, want ErrUnavailable", v.Data, err)
		}
	})
}
