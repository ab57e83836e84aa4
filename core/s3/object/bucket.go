package object

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// bucket is the cached state of a bucket. It is immutable: a newer state is a new value.
type bucket struct {
	Bucket
	shards   rows.BucketShards
	stateRow []byte   // key of the bucket state, the row that every write is conditioned on
	revision kv.Index // revision of that row when it was read
	versions []byte   // keys of the counters that every write changes
	bytes    []byte
	class    uint8          // storage class of new objects when the request specifies none
	settings *bucketConfigs // never nil
	changed  [3]int64       // see rows.BucketState
}

func (b *bucket) counter(which byte) []byte {
	switch which {
	case rows.CntVersions:
		return b.versions
	case rows.CntBytes:
		return b.bytes
	}
	return rows.CounterKey(b.ID, which)
}

// bucketCache caches the state of buckets by name. The watch on the control shard invalidates its entries. In addition,
// every write is conditioned on the revision of the bucket state that is cached here. So a stale entry can make a write
// run again, but never lets it succeed on outdated state.
type bucketCache struct {
	gen atomic.Uint64 // incremented by every invalidation: data loaded before one must not be cached after it
	m   sync.Map      // name -> *bucket

	added atomic.Uint64 // counts insertions into m
}

// maxCachedBuckets is the number of insertions after which the cache is cleared.
const maxCachedBuckets = 64 << 10

func (c *bucketCache) get(name string) *bucket {
	if b, ok := c.m.Load(name); ok {
		return b.(*bucket)
	}
	return nil
}

// put caches b, unless something was invalidated since gen was read.
func (c *bucketCache) put(gen uint64, b *bucket) {
	if c.added.Add(1)%maxCachedBuckets == 0 {
		c.m.Clear()
	}
	c.m.Store(b.Name, b)
	// Check after inserting, so that a concurrent invalidation cannot be missed.
	if c.gen.Load() != gen {
		c.m.CompareAndDelete(b.Name, b)
	}
}

func (c *bucketCache) drop(name string) {
	c.gen.Add(1)
	c.m.Delete(name)
}

func (c *bucketCache) clear() {
	c.gen.Add(1)
	c.m.Clear()
}

// toBucket returns the bucket in the form that callers see, without its versioning state.
func toBucket(rec *rows.Bucket, name string) Bucket {
	return Bucket{
		Name:    name,
		ID:      rows.BucketID(rec.ID),
		Region:  rec.Region,
		Owner:   Owner{AccountID: rec.Account, CanonicalID: rec.CanonicalID, DisplayName: rec.DisplayName},
		Created: time.UnixMilli(rec.Created).UTC(),
		Tags:    tagging.FromPairs(rec.Tags),
	}
}
