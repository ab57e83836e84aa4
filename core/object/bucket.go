package object

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// bucket is the cached state of a bucket. It is immutable: a newer state is a new value.
type bucket struct {
	Bucket
	shards   rows.BucketShards
	stateRow []byte   // key of the bucket state, the row that every write is conditioned on
	revision kv.Index // of that row when it was read
	versions []byte   // keys of the counters that every write changes
	bytes    []byte
	class    uint8          // storage class of new objects when the request names none
	settings *bucketConfigs // never nil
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
// every write is conditioned on the revision of the bucket state that is cached here. So a stale entry can make a write run
// again, but never lets it succeed on outdated state.
type bucketCache struct {
	gen atomic.Uint64 // incremented by every invalidation: what was loaded before one must not be cached after it
	m   sync.Map      // name -> *bucket
}

func (c *bucketCache) get(name string) *bucket {
	if b, ok := c.m.Load(name); ok {
		return b.(*bucket)
	}
	return nil
}

// put caches b, unless something was invalidated since gen was read.
func (c *bucketCache) put(gen uint64, b *bucket) {
	c.m.Store(b.Name, b)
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

// bucket returns the state of a bucket, from the cache or the store.
func (s *Service) bucket(ctx context.Context, name string) (*bucket, error) {
	if b := s.buckets.get(name); b != nil {
		return b, nil
	}
	return s.loadBucket(ctx, name)
}

// loadBucket reads the state of a bucket from the store and caches it.
func (s *Service) loadBucket(ctx context.Context, name string) (*bucket, error) {
	if len(name) < 3 || len(name) > 63 {
		return nil, noSuchBucket(name)
	}
	gen := s.buckets.gen.Load()
	named, _, err := s.readBucketByName(ctx, name)
	if err != nil {
		return nil, err
	}
	b, err := s.readBucketState(ctx, named.Bucket, named.settings)
	if err != nil {
		return nil, err
	}
	s.buckets.put(gen, b)
	return b, nil
}

// readBucketState reads the bucket state row and returns the complete state of a bucket. A bucket without that row is being
// created or deleted, and does not exist for callers.
func (s *Service) readBucketState(ctx context.Context, outer Bucket, st *bucketConfigs) (*bucket, error) {
	b := &bucket{
		Bucket: outer, shards: s.shards.Bucket(outer.ID), stateRow: rows.BucketStateKey(outer.ID),
		versions: rows.CounterKey(outer.ID, rows.CntVersions), bytes: rows.CounterKey(outer.ID, rows.CntBytes), settings: st,
	}
	v, err := s.kv.Get(ctx, b.shards.Home(), b.stateRow)
	if errors.Is(err, kv.ErrNotFound) {
		return nil, noSuchBucket(outer.Name)
	} else if err != nil {
		return nil, err
	}
	var p rows.BucketState
	if err := rows.Decode(v.Data, &p); err != nil {
		return nil, err
	}
	b.revision = v.Revision
	b.Versioning = Versioning(p.Versioning)
	b.Lock = lockConfigOf(&p)
	b.class = p.Class
	b.Encryption = bucketEncryptionOf(&p)
	b.Quota = Quota{Objects: p.QuotaObjects, Bytes: p.QuotaBytes}
	return b, nil
}

// refresh returns the current state of a bucket after a commit failed because b was stale. If the bucket was deleted and
// created again under the same name, it returns a not-found error: the new bucket is another one, and the request was not
// meant for it.
func (s *Service) refresh(ctx context.Context, b *bucket) (*bucket, error) {
	if stale, err := s.isStale(ctx, b); err != nil || !stale {
		return b, err // the conflict had another reason
	}
	n, err := s.loadBucket(ctx, b.Name)
	if err != nil {
		return nil, err
	}
	if n.ID != b.ID {
		return nil, noSuchBucket(b.Name)
	}
	return n, nil
}

// checkBucketExists returns an error if b was deleted. Callers use it before they report that something in b does not exist,
// because another node may have deleted the bucket or created it again.
func (s *Service) checkBucketExists(ctx context.Context, b *bucket) error {
	_, err := s.isStale(ctx, b)
	return err
}

// checkInView is like checkBucketExists, for the time of a view.
func (s *Service) checkInView(v kv.View, b *bucket) error {
	_, err := v.Get(b.stateRow)
	if errors.Is(err, kv.ErrNotFound) {
		s.buckets.drop(b.Name)
		return noSuchBucket(b.Name)
	}
	return err
}

// isStale reports whether b is outdated. If the bucket does not exist any more, it returns an error.
func (s *Service) isStale(ctx context.Context, b *bucket) (bool, error) {
	v, err := s.kv.Get(ctx, b.shards.Home(), b.stateRow)
	if errors.Is(err, kv.ErrNotFound) {
		s.buckets.drop(b.Name)
		return true, noSuchBucket(b.Name)
	} else if err != nil {
		return false, err
	}
	stale := v.Revision != b.revision
	if stale {
		s.buckets.drop(b.Name)
	}
	return stale, nil
}

// toBucket returns the bucket in the form that callers see, without its versioning state.
func toBucket(rec *rows.Bucket, name string) Bucket {
	return Bucket{
		Name:    name,
		ID:      rows.BucketID(rec.ID),
		Region:  rec.Region,
		Owner:   Owner{AccountID: rec.Account, CanonicalID: rec.CanonicalID, DisplayName: rec.DisplayName},
		Created: time.UnixMilli(rec.Created).UTC(),
		Tags:    toTags(rec.Tags),
	}
}

// forget clears the caches of data from the control shard.
func (s *Service) forget() {
	s.buckets.clear()
	s.quotas.changed()
}

// rowChanged removes from the caches what depends on a row of the control shard.
func (s *Service) rowChanged(row []byte) {
	if bytes.HasPrefix(row, []byte(rows.CtlQuota)) {
		s.quotas.changed()
		return
	}
	if bytes.HasPrefix(row, []byte(rows.CtlAccess)) {
		s.buckets.clear() // which buckets the account owns is not known here, and this changes rarely
		return
	}
	if name, ok := bytes.CutPrefix(row, []byte(rows.CtlName)); ok {
		s.buckets.drop(string(name))
	} else if rest, ok := bytes.CutPrefix(row, []byte(rows.CtlConfig)); ok {
		d := keys.Decode(rest)
		if name := d.String(); d.Err() == nil || name != "" {
			s.buckets.drop(name)
		} else {
			s.buckets.clear()
		}
	}
}
