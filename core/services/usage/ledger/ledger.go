package ledger

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Shard holds the rows of the ledger.
const Shard kv.Shard = 1

const (
	headRow                                 = "uh"
	readingPrefix, statePrefix, sheetPrefix = "ur", "us", "ud"
	bytesPrefix, outagePrefix, senderPrefix = "ub", "uo", "ui"

	schema controlstore.Schema = 1
	// pageRows is about how many rows one view reads or one commit writes, and pageBytes how many bytes.
	pageRows, pageBytes = 2000, 4 << 20
)

// Lengths of time, in seconds.
const (
	Hour = 3600
	Day  = 24 * Hour
	// HourlyFor is how long usage is kept at hourly resolution.
	HourlyFor = 14 * Day
)

// Quota limits the bytes that the ledger stores per account and month. Further usage counts for the account as a whole,
// without resources and tags.
var Quota = quota.Define(quota.Spec{Name: "usage-bytes", Default: 1 << 30})

// Ledger stores hourly usage per resource. All fields are required. It keeps no state in memory, so any number of
// processes may use it at once. A call that loses a race returns kv.ErrConditionFailed.
type Ledger struct {
	Store  kv.Store // must have the control shard and the index shards
	Meters []meter.Meter
	Stocks map[string]meter.Locate // keyed by service
	Limit  func(account string) int64
	Logger *slog.Logger
}

// MonthOf returns the start of the UTC month that contains at, shifted by later months.
func MonthOf(at int64, later int) int64 {
	year, month, _ := time.Unix(at, 0).UTC().Date()
	return time.Date(year, month+time.Month(later), 1, 0, 0, 0, 0, time.UTC).Unix()
}

// DayOf returns the start of the UTC day that contains at.
func DayOf(at int64) int64 { return at - at%Day }

func stateKey(r meter.Resource) []byte { return r.AppendKey([]byte(statePrefix)) }

func monthKey(prefix string, at int64) []byte {
	return keys.AppendUint64([]byte(prefix), uint64(max(MonthOf(at, 0), 0)))
}

func sheetKey(r meter.Resource, day int64) []byte {
	return append(r.AppendKey(monthKey(sheetPrefix, day)), byte((day-MonthOf(day, 0))/Day))
}

// dayOfSheet returns the day in the key of a sheet (a resource's usage row for one day).
func dayOfSheet(key []byte) int64 {
	d := keys.Decode(key[len(sheetPrefix):])
	return int64(d.Uint64()) + int64(key[len(key)-1])*Day
}

func decodeResource(encoded []byte) (meter.Resource, error) {
	d := keys.Decode(encoded)
	r := meter.ReadResource(&d)
	return r, d.Err()
}

func below[T string | []byte](prefix T) kv.ScanOptions {
	return kv.ScanOptions{Lower: []byte(prefix), Upper: keys.PrefixEnd([]byte(prefix))}
}

// get decodes a row and returns its revision. For a row that does not exist, get returns 0 and leaves record alone.
func get(v kv.View, key []byte, record msgp.Unmarshaler) (kv.Index, error) {
	value, err := v.Get(key)
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	} else if err == nil {
		err = schema.Decode(value.Data, record)
	}
	if err != nil {
		return 0, fmt.Errorf("ledger: row %q: %w", key, err)
	}
	return value.Revision, nil
}

// scan calls row for the rows within the bounds until row returns false. next is the key of the first unvisited row, or
// nil.
func scan(v kv.View, bounds kv.ScanOptions, row func(kv.Iterator) (bool, error)) (next []byte, err error) {
	if bytes.Compare(bounds.Lower, bounds.Upper) >= 0 {
		return nil, nil
	}
	it, more := v.Scan(bounds), true
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		if !more {
			next = bytes.Clone(it.Key())
			break
		}
		more, err = row(it)
	}
	return next, errors.Join(err, it.Close())
}

// ReadHead returns the head and its revision. Both are zero before the first commit.
func ReadHead(v kv.View) (h Head, revision kv.Index, err error) {
	revision, err = get(v, []byte(headRow), &h)
	return h, revision, err
}

// Rewrite adds the head to a batch, which then succeeds only if no other commit has written the head since a revision.
func (h *Head) Rewrite(b *kv.Batch, revision kv.Index) {
	b.IfRevision([]byte(headRow), revision)
	b.Put([]byte(headRow), schema.Encode(h))
}

func readOutages(v kv.View) (map[string]outages, error) {
	all := map[string]outages{}
	_, err := scan(v, below(outagePrefix), func(it kv.Iterator) (bool, error) {
		var times outages
		err := schema.Decode(it.Value(), &times)
		all[string(it.Key()[len(outagePrefix):])] = times
		return true, err
	})
	return all, err
}

// Used returns an account's usage of [Quota] in the current month.
func (l *Ledger) Used(ctx context.Context, account string) (n int64, err error) {
	err = kv.Read(ctx, l.Store, Shard, func(v kv.View) error {
		n, err = controlstore.Counter(v, append(monthKey(bytesPrefix, l.now()), account...))
		return err
	})
	return n, err
}

func (l *Ledger) now() int64 { return kv.TimeOf(l.Store).Steady.Unix() }
