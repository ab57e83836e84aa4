package rows

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/bits"
	"sort"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// NewShardMap returns a map that assigns equal ranges of bucket IDs to the index shards.
func NewShardMap(shards int) *ShardMap {
	// Shard 0 is the control shard.
	n := shards - 1
	m := &ShardMap{Version: 1, Ranges: make([]ShardRange, n)}
	for i := range n {
		start, _ := bits.Div64(uint64(i), 0, uint64(n)) // i/n of 2^64
		m.Ranges[i] = ShardRange{From: binary.BigEndian.AppendUint64(nil, start), Shard: uint16(i + 1)}
	}
	return m
}

// BucketShards says where the rows of one bucket are. It is the only way from a bucket or a key to a shard, and its
// methods distinguish the reasons for which a caller needs a shard.
//
// Today all rows of a bucket are in one shard, so all methods lead to that shard. Splitting a bucket by key changes
// this type; DESIGN.md lists the commits that would then span shards.
type BucketShards struct{ shard kv.Shard }

// Bucket returns the shards of a bucket.
func (m *ShardMap) Bucket(b BucketID) BucketShards {
	next := sort.Search(len(m.Ranges), func(i int) bool {
		return binary.BigEndian.Uint64(m.Ranges[i].From) > uint64(b)
	})
	return BucketShards{kv.Shard(m.Ranges[max(next-1, 0)].Shard)}
}

// Of returns the shard with the rows of a key: its versions, data, uploads, annotations and outbox rows.
func (s BucketShards) Of(key string) kv.Shard { return s.shard }

// Home returns the shard with the rows that belong to no key: the bucket state and the counters.
func (s BucketShards) Home() kv.Shard { return s.shard }

// All returns every shard that may have rows of the bucket.
func (s BucketShards) All() []kv.Shard { return []kv.Shard{s.shard} }

// Read calls read with a snapshot of all rows of the bucket, for reads that span keys. The rules of kv.Read apply.
func (s BucketShards) Read(ctx context.Context, store kv.Store, read func(kv.View) error) error {
	return kv.Read(ctx, store, s.shard, read)
}

// Validate checks the invariants that Bucket relies on.
func (m *ShardMap) Validate(shards int) error {
	for i, r := range m.Ranges {
		switch {
		case len(r.From) != 8:
			return fmt.Errorf("object: shard map: range %d splits a bucket, which this binary cannot follow", i)
		case i == 0 && !bytes.Equal(r.From, make([]byte, 8)):
			return fmt.Errorf("%w: shard map: range %d begins at %x", ErrMalformed, i, r.From)
		case i > 0 && bytes.Compare(m.Ranges[i-1].From, r.From) >= 0:
			return fmt.Errorf("%w: shard map: range %d is out of order", ErrMalformed, i)
		case int(r.Shard) >= shards || r.Shard == uint16(kv.Control):
			return fmt.Errorf("object: shard map names shard %d, the metadata store has %d", r.Shard, shards)
		}
	}
	if len(m.Ranges) == 0 {
		return fmt.Errorf("%w: empty shard map", ErrMalformed)
	}
	return nil
}

// Span returns the options for a scan over the rows of a family and a bucket, beginning at lower.
func Span(fam byte, b BucketID, lower []byte) kv.ScanOptions {
	p := BucketPrefix(fam, b)
	if lower == nil {
		lower = p
	}
	return kv.ScanOptions{Lower: lower, Upper: keys.PrefixEnd(p)}
}

// PrefixSpan returns the options for a scan over the rows of a family and a bucket whose object keys have a prefix.
func PrefixSpan(fam byte, b BucketID, prefix string) kv.ScanOptions {
	lower := ObjectKey(b, prefix)
	if fam != FamObject {
		lower = keys.AppendStringPrefix(BucketPrefix(fam, b), prefix)
	}
	return kv.ScanOptions{Lower: lower, Upper: keys.PrefixEnd(lower)}
}
