package metric

import (
	"context"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// lanes is the number of hash partitions into which a node divides its metric sources (account, namespace and
	// dimensions). A query reads the blocks of only one lane.
	lanes = 16
	// blockBytes is the size at which a Recorder begins a further block.
	blockBytes = 128 << 10
)

func (h hash) lane() uint8 { return h[0] % lanes }

// Block holds one minute of a node's datapoints for the sources of one lane.
type Block struct {
	Minute int64 // Unix seconds
	Lane   uint8
	ID     uint64 // random, so that a block which is delivered twice is stored once
	// Data holds the number of columns, the name and the unit of each, and then the entries. An entry has its length,
	// the hash of a source, and pairs of a column's number and a Distribution.
	Data []byte
}

// Report is what a Recorder delivers in one call.
type Report struct {
	Listings []Listing `json:",omitempty"`
	Blocks   []Block   `json:",omitempty"`
	// Usage holds billing counts, which are delivered the same way as metrics. A report with Usage has nothing else.
	Usage []meter.Record `json:",omitempty"`
}

// Deliver stores the report of a node, as [Store.Accept] does.
type Deliver func(ctx context.Context, node string, r *Report) error

type column struct{ name, unit string }

type blockBuilder struct {
	columns []column
	entries []byte
}

func (b *blockBuilder) add(source hash, values []Value) {
	entry := append(make([]byte, 0, 256), source[:]...)
	for _, v := range values {
		if v.Data.Count == 0 || !InRange(v.Data.Sum) {
			continue
		}
		n := slices.Index(b.columns, column{v.Name, v.Unit})
		if n < 0 {
			n, b.columns = len(b.columns), append(b.columns, column{v.Name, v.Unit})
		}
		entry = v.Data.appendTo(binary.AppendUvarint(entry, uint64(n)))
	}
	b.entries = appendBytes(b.entries, entry)
}

func (b *blockBuilder) encode() []byte {
	data := binary.AppendUvarint(nil, uint64(len(b.columns)))
	for _, c := range b.columns {
		data = appendBytes(appendBytes(data, c.name), c.unit)
	}
	return append(data, b.entries...)
}

// searchBlock calls found with a block's data for one metric of a source.
func searchBlock(data []byte, source hash, name string, found func(unit string, d Distribution)) error {
	r, units := decoder{rest: data}, map[uint64]string{}
	// Read the columns. The argument of uint is the largest valid value.
	for n := range r.uint(uint64(len(data))) {
		if have, unit := r.bytes(), r.bytes(); string(have) == name {
			units[n] = string(unit)
		}
	}
	for len(r.rest) > 0 && len(units) > 0 {
		entry := r.bytes()
		if len(entry) < len(source) || hash(entry) != source {
			continue
		}
		for values := (decoder{rest: entry[len(source):]}); len(values.rest) > 0; {
			n, d := values.uint(math.MaxUint64), values.distribution()
			if values.err != nil {
				return values.err
			}
			if unit, ok := units[n]; ok {
				found(unit, d)
			}
		}
	}
	return r.err
}

// Accept stores the report of a node. It is idempotent. It drops blocks that a node with a wrong clock has dated too
// far ahead, because such rows would not expire.
func (s *Store) Accept(ctx context.Context, node string, r *Report) error {
	byShard := map[kv.Shard]map[string]Listing{}
	for _, l := range r.Listings {
		// Nodes may list only built-in (AWS/) metrics.
		if !Reserved(l.Namespace) {
			continue
		}
		shard := s.shardOf(l.Account)
		if byShard[shard] == nil {
			byShard[shard] = map[string]Listing{}
		}
		l.Until = min(l.Until, time.Now().Add(2*day).Unix())
		byShard[shard][string(l.listingKey(node))] = l
	}
	for shard, listings := range byShard {
		err := s.update(ctx, shard, func(v kv.View, b *kv.Batch) error { return planListings(v, b, listings) })
		if err != nil {
			return err
		}
	}
	var b kv.Batch
	for _, block := range r.Blocks {
		if block.Minute >= blockRows.oldest() && block.Minute <= time.Now().Add(maxAhead).Unix() {
			b.Put(keys.AppendUint64(blockRows.key(laneOf(node, block.Lane), block.Minute, ""), block.ID), block.Data)
		}
	}
	if len(b.Ops) == 0 {
		return nil
	}
	_, err := s.cfg.Store.Commit(ctx, s.shardOf(node), &b)
	return controlstore.Failed("metric.Accept", err)
}

// planListings merges listings, the index of each source's metric names, into the stored ones. It keeps names that are
// already listed, because some metrics are recorded only occasionally.
func planListings(v kv.View, b *kv.Batch, listings map[string]Listing) error {
	for key, l := range listings {
		row, err := get(v, []byte(key))
		var old Listing
		// Revision 0 means that the row does not exist.
		if row.Revision != 0 {
			old, err = decodeListing(row.Data)
		}
		if err != nil {
			return err
		}
		l.Names = slices.Compact(slices.Sorted(slices.Values(append(old.Names, l.Names...))))
		if l.Until = max(l.Until, old.Until); l.Until > old.Until || len(l.Names) > len(old.Names) {
			b.IfRevision([]byte(key), row.Revision)
			b.Put([]byte(key), l.encode())
		}
	}
	return nil
}
