package rows_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func TestSpreadUsesAllShardsAndMovesNoBucket(t *testing.T) {
	m, homes := rows.NewShardMap(16), map[rows.BucketID]kv.Shard{}
	for _, id := range []rows.BucketID{0, 1, 1 << 55, 1<<56 - 1, 1 << 56, 1<<64 - 1} {
		homes[id] = m.Bucket(id).Home()
	}
	for range 3 { // as after each restore
		spread := rows.NewSpread(slices.Collect(maps.Keys(homes)), 257)
		for range 5000 { // created by nodes that do not know the spread
			id := rows.NewBucketID()
			homes[id] = m.Bucket(id).Home()
		}
		m.Overlay(testutil.MustGet(rows.DecodeSpread(spread.Encode()))(t), func(s kv.Shard) kv.Shard { return s })
		testutil.Must(t, m.Validate(257))
		for id, want := range homes {
			if got := m.Bucket(id).Home(); got != want {
				t.Fatalf("bucket %x has moved from shard %d to shard %d", id, want, got)
			}
		}
		used := map[kv.Shard]bool{}
		for range 10_000 {
			id := spread.NewBucketID()
			homes[id] = m.Bucket(id).Home()
			used[homes[id]] = true
		}
		if len(used) != 256 {
			t.Errorf("new buckets are in %d shards, want 256", len(used))
		}
	}
}
