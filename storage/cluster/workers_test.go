package cluster

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// wideStore is a store with 256 index shards in a database.
type wideStore struct {
	*Store
	db kv.Database
}

func (wideStore) Shards() int             { return 257 }
func (s wideStore) Database() kv.Database { return s.db }

type unreachable struct{ kv.Database }

func (unreachable) Occupied(context.Context, []kv.Shard, kv.ScanOptions) ([]kv.Shard, error) {
	return nil, kv.ErrUnavailable
}

// assignment returns the shards of each node that has some, and checks that every shard has exactly one node. The node
// cutOff cannot reach the database.
func (c *testCluster) assignment(cutOff string) map[string][]kv.Shard {
	c.t.Helper()
	byNode := make(map[string][]kv.Shard)
	for range 2 { // the first call shows the coordinator that the jobs run
		time.Sleep(15 * time.Second)
		for id, n := range c.running {
			store := wideStore{Store: n.store}
			if id == cutOff {
				store.db = unreachable{}
			}
			shards, err := kv.Assigned(c.t.Context(), store)
			c.check("ask for the shards of "+id, err)
			byNode[id] = shards
		}
	}
	maps.DeleteFunc(byNode, func(_ string, shards []kv.Shard) bool { return len(shards) == 0 })
	all := slices.Concat(slices.Collect(maps.Values(byNode))...)
	slices.Sort(all)
	if !slices.Equal(all, kv.IndexShards(wideStore{})) {
		c.t.Fatalf("the assignment is %v, want each shard once", byNode)
	}
	return byNode
}

func TestShardsAreSpreadOverTheNodesThatCanWork(t *testing.T) {
	withCluster(t, kv.BinaryVersion, func(c *testCluster) {
		before := c.assignment("")
		for _, id := range []string{"a", "b", "c"} {
			if n := len(before[id]); n < 64 || len(before) != 3 {
				c.t.Errorf("node %s, one of %d, has %d of 256 shards, want about a third", id, len(before), n)
			}
			c.stop(id)
			for other, now := range c.assignment("") {
				if slices.ContainsFunc(before[other], func(s kv.Shard) bool { return !slices.Contains(now, s) }) {
					c.t.Errorf("node %s has lost shards when %s stopped, want it to keep them", other, id)
				}
			}
			c.upgrade(kv.BinaryVersion, id)
		}
		if got := c.assignment("b"); len(got["b"]) > 0 {
			c.t.Errorf("a node without the database has the shards %v, want none", got["b"])
		}
		if got := c.assignment(""); !maps.EqualFunc(got, before, slices.Equal) {
			c.t.Errorf("with all nodes back the assignment is %v, want %v", got, before)
		}
	})
}
