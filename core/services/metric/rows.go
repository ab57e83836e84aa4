package metric

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"math/bits"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The prefixes of rows; see the package comment. S3 object rows, in the same shards, begin with a capital letter.
const (
	listingPrefix = "mc"
	counterPrefix = "mq"
)

// family is the prefix of rows that are sorted by time and expire.
type family string

const (
	minuteRows family = "mm"
	secondRows family = "ms"
	blockRows  family = "mb"
)

// span returns the length in seconds of the time buckets (spans) by which the family's rows are grouped and expired.
func (f family) span() int64 {
	if f == secondRows {
		return int64(time.Hour / time.Second)
	}
	return int64(day / time.Second)
}

// oldest returns the earliest time that can be read, in Unix seconds.
func (f family) oldest() int64 { return f.oldestAt(time.Now()) }

func (f family) oldestAt(now time.Time) int64 {
	if f == secondRows {
		return now.Add(-SecondRetention).Unix()
	}
	return now.Add(-Retention).Unix()
}

// prefix returns the key prefix of a stream's rows for the span that contains at. A stream is the hash of a custom
// series, or the result of laneOf.
func (f family) prefix(stream []byte, at int64) []byte {
	return append(keys.AppendUint32([]byte(f), uint32(at/f.span())), stream...)
}

// key returns the key of a data row: <family> <span> <stream> <time> <suffix>.
func (f family) key(stream []byte, at int64, suffix string) []byte {
	return append(keys.AppendUint64(f.prefix(stream, at), uint64(at)), suffix...)
}

// laneOf identifies a lane: one hash partition of a node's built-in metrics.
func laneOf(node string, lane uint8) []byte { return append(keys.AppendString(nil, node), lane) }

// seriesCountKey returns the key that counts an account's custom series.
func seriesCountKey(account string) []byte { return []byte(counterPrefix + account) }

// bytesKey returns the key that counts an account's custom metric bytes over all spans.
func bytesKey(account string) []byte { return []byte(counterPrefix + account + "b") }

// spanLength is the length of the key prefix that holds the family and the span number.
const spanLength = len(minuteRows) + 4

// accountOfSpan returns the account in the key of a per-span byte counter. It returns "" for a data row, whose key is
// longer.
func accountOfSpan(key []byte) string {
	// A counter's key is <family> <span> <account>, and an account ID is as long as a hash.
	if len(key) > spanLength+len(hash{}) {
		return ""
	}
	return string(key[spanLength:])
}

func namespaceKey(account, namespace string) []byte {
	return keys.AppendString(keys.AppendString([]byte(listingPrefix), account), namespace)
}

func (s *Source) listingKey(suffix string) []byte {
	h := s.hash("")
	return append(append(namespaceKey(s.Account, s.Namespace), h[:]...), suffix...)
}

func below(prefix []byte) kv.ScanOptions {
	return kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)}
}

// Listing describes which metrics a source has.
type Listing struct {
	Source
	Names []string
	Until int64 // Unix seconds; the metrics have no later data
}

// encode serializes l with Until first, because most readers need nothing else.
func (l *Listing) encode() []byte {
	text, _ := json.Marshal(l) // strings and integers cannot fail
	return append(binary.AppendUvarint(nil, uint64(l.Until)), text...)
}

// listedUntil returns the field Until of an encoded Listing, or 0 for no data.
func listedUntil(data []byte) int64 {
	until, _ := binary.Uvarint(data)
	return int64(until)
}

func decodeListing(data []byte) (l Listing, err error) {
	r := decoder{rest: data}
	// Skip the leading copy of Until.
	r.uint(math.MaxInt64)
	err = json.Unmarshal(r.rest, &l)
	return l, err
}

// get returns the zero value for a row that does not exist.
func get(v kv.View, key []byte) (kv.Value, error) {
	value, err := v.Get(key)
	if errors.Is(err, kv.ErrNotFound) {
		return kv.Value{}, nil
	}
	return value, err
}

// appendFloat appends x as a varint. Like encoding/gob it reverses the bytes, which makes small integers short.
func appendFloat(data []byte, x float64) []byte {
	return binary.AppendUvarint(data, bits.ReverseBytes64(math.Float64bits(x)))
}

func appendBytes[T string | []byte](data []byte, text T) []byte {
	return append(binary.AppendUvarint(data, uint64(len(text))), text...)
}

// decoder reads the fields of a row. After the first error, all further reads return zero values.
type decoder struct {
	rest []byte
	err  error
}

func (r *decoder) fail() { r.rest, r.err = nil, controlstore.ErrMalformed }

func (r *decoder) uint(limit uint64) uint64 {
	x, n := binary.Uvarint(r.rest)
	if n <= 0 || x > limit {
		r.fail()
		return 0
	}
	r.rest = r.rest[n:]
	return x
}

func (r *decoder) float() float64 {
	return math.Float64frombits(bits.ReverseBytes64(r.uint(math.MaxUint64)))
}

func (r *decoder) bytes() (field []byte) {
	n := r.uint(math.MaxUint64)
	if n > uint64(len(r.rest)) {
		r.fail()
		return nil
	}
	field, r.rest = r.rest[:n], r.rest[n:]
	return field
}
