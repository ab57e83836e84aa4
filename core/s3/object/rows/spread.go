package rows

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// spreadZone is the upper bound of the bucket IDs that are reserved for a Spread. No other new bucket gets such an ID,
// so a range that is found unused stays unused.
const spreadZone = 1 << 56

// Spread is a range of bucket IDs that is divided among all shards of an external index. New buckets get their IDs from
// the range, while older buckets keep their IDs and so their shards.
type Spread struct {
	From   BucketID
	Width  uint64 // IDs for each shard
	Shards uint16 // index shards
}

// NewBucketID returns a random ID that is in no Spread.
func NewBucketID() BucketID { return BucketID(spreadZone + random()%(1<<64-spreadZone)) }

// NewBucketID returns a random ID of the range.
func (s Spread) NewBucketID() BucketID { return s.From + BucketID(random()%(s.Width*uint64(s.Shards))) }

func random() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never returns an error
	return binary.BigEndian.Uint64(b[:])
}

// NewSpread returns the widest Spread without a used ID. shards includes the control shard.
func NewSpread(used []BucketID, shards int) Spread {
	s, from := Spread{Shards: uint16(shards - 1)}, BucketID(1)
	// Find the widest gap between used IDs. spreadZone closes the last gap.
	for _, id := range slices.Sorted(slices.Values(append(slices.Clone(used), spreadZone))) {
		if id < from || id > spreadZone {
			continue
		}
		if width := uint64(id-from) / uint64(s.Shards); width > s.Width {
			s.From, s.Width = from, width
		}
		from = id + 1
	}
	return s
}

// Encode returns the value of the row CtlSpread.
func (s Spread) Encode() []byte {
	data, _ := binary.Append(nil, binary.BigEndian, s) // cannot fail
	return data
}

// DecodeSpread decodes the row CtlSpread.
func DecodeSpread(data []byte) (s Spread, err error) {
	if _, err := binary.Decode(data, binary.BigEndian, &s); err != nil || s.Width == 0 || s.Shards == 0 {
		return s, fmt.Errorf("%w: range of new buckets", ErrMalformed)
	}
	return s, nil
}

// Overlay assigns the IDs of s to shards. shardOf returns the shard for each index shard of s.
func (m *ShardMap) Overlay(s Spread, shardOf func(kv.Shard) kv.Shard) {
	start := func(i uint16) BucketID { return s.From + BucketID(uint64(i)*s.Width) }
	end := start(s.Shards)
	// IDs beyond the spread must keep their shard.
	after := m.Bucket(end).shard
	m.Ranges = slices.DeleteFunc(m.Ranges, func(r ShardRange) bool {
		id := BucketID(binary.BigEndian.Uint64(r.From))
		return s.From <= id && id <= end
	})
	add := func(from BucketID, shard kv.Shard) {
		m.Ranges = append(m.Ranges, ShardRange{binary.BigEndian.AppendUint64(nil, uint64(from)), uint16(shard)})
	}
	for i := range s.Shards {
		add(start(i), shardOf(kv.Shard(i+1)))
	}
	add(end, after)
	slices.SortFunc(m.Ranges, func(a, b ShardRange) int { return slices.Compare(a.From, b.From) })
}
