package meter

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// InboxPrefix is the key prefix of records.
	InboxPrefix = "meter.i"
	// Schema encodes records and readings.
	Schema controlstore.Schema = 1
	// MaxEntries limits the entries per Record, so that the ledger can apply a Record in one commit.
	MaxEntries = 100
	// maxTagBytes limits the tags that are kept with the usage of a resource.
	maxTagBytes = 8 << 10
)

// Meter derives usage from the rows with a key prefix. The prefixes of different meters must not overlap.
type Meter struct {
	Prefix string
	// Read depends only on its arguments. name is the key without the prefix. A row has the same Resource, or none, for
	// all its life.
	Read func(name string, value []byte) (Reading, error)
}

// One returns a single level with the value 1 for usageType.
func One(usageType string) []Level { return []Level{{usageType, 1}} }

// Add adds a level to the reading, if the level is positive.
func (r *Reading) Add(usageType string, n int64) {
	if n > 0 {
		r.Levels = append(r.Levels, Level{usageType, n})
	}
}

// EncodeTags returns a JSON object with the tags, less the longest ones if they exceed 8 KiB. So nobody can push a
// short tag off a bill by adding others.
func EncodeTags(set tags.Set) string {
	var members [][]byte
	size := 0
	for _, t := range set {
		key, _ := json.Marshal(t.Key) // encoding strings cannot fail
		value, _ := json.Marshal(t.Value)
		members, size = append(members, slices.Concat(key, []byte(":"), value)), size+len(key)+len(value)
	}
	slices.SortStableFunc(members, func(a, b []byte) int { return len(a) - len(b) })
	for last := len(members) - 1; size > maxTagBytes; last-- {
		members, size = members[:last], size-len(members[last])
	}
	return "{" + string(bytes.Join(members, []byte(","))) + "}"
}

// Encode returns the stored form of a reading, which is empty if the reading concerns no tenant.
func (r *Reading) Encode() []byte {
	if r.Resource.Account == quota.SystemAccount || r.Resource.Account == "" && r.Host == "" {
		return nil
	}
	return Schema.Encode(r)
}

// secondOf returns the Unix time at which to record usage. After downtime of unknown length it uses the system clock
// even though that is not trusted, because a new resource would otherwise be billed for the downtime. The ledger does
// not accept future times.
func secondOf(now kv.Time) int64 {
	if now.Lagging {
		return now.Latest.Unix()
	}
	return now.Steady.Unix()
}

// Journal records the changes of metered rows.
type Journal struct {
	Store  kv.Store // used only as a clock
	Meters []Meter
}

func (j Journal) meterOf(key []byte) *Meter {
	for i := range j.Meters {
		if prefix := j.Meters[i].Prefix; len(key) > len(prefix) && string(key[:len(prefix)]) == prefix {
			return &j.Meters[i]
		}
	}
	return nil
}

// Extend returns a batch for the control shard that contains b plus the readings of the rows that b changes. It does
// not modify b. Metering never refuses a commit: the ledger's daily scan reports a row that cannot be read, and notices
// rows removed by a range deletion.
func (j Journal) Extend(b *kv.Batch) *kv.Batch {
	var changes, ofTags []Change
	for _, op := range b.Ops {
		m := j.meterOf(op.Key)
		if m == nil || op.Kind != kv.OpPut && op.Kind != kv.OpDelete {
			continue
		}
		c := Change{Row: op.Key}
		if op.Kind == kv.OpPut {
			reading, err := m.Read(string(op.Key[len(m.Prefix):]), op.Value)
			if err != nil {
				continue
			}
			c.Reading = reading.Encode()
		}
		if m.Prefix == tags.RowPrefix {
			ofTags = append(ofTags, c)
		} else {
			changes = append(changes, c)
		}
	}
	// Tags come last, so that the ledger knows whether they were removed from a resource or deleted with it.
	if changes = append(changes, ofTags...); len(changes) == 0 {
		return b
	}
	extended := kv.BatchOf(slices.Clip(b.Conds), slices.Clip(b.Ops))
	PutChanges(&extended, secondOf(kv.TimeOf(j.Store)), changes)
	return &extended
}

// PutChanges adds records with changes to a batch for the control shard.
func PutChanges(b *kv.Batch, at int64, changes []Change) {
	// Clear the top bit, so that id++ cannot wrap and reorder the records.
	id := rand.Uint64() >> 1
	for part := range slices.Chunk(changes, MaxEntries) {
		(&Record{At: at, Changes: part}).Put(b, id)
		id++
	}
}

// Put adds the record to the usage ledger's inbox. Records of the same sender and time need different ids, and are
// sorted by them.
func (r *Record) Put(b *kv.Batch, id uint64) {
	key := keys.AppendString([]byte(InboxPrefix), r.Sender)
	b.Put(keys.AppendUint64(keys.AppendUint64(key, uint64(r.At)), id), Schema.Encode(r))
}
