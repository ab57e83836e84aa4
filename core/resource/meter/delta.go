package meter

import (
	"context"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// DeltaPrefix is the key prefix of delta counters. It is followed by the time in seconds, as a uint64.
const DeltaPrefix = "meter.d"

// AppendKey appends the resource to a key. Keys are sorted by account.
func (r Resource) AppendKey(key []byte) []byte {
	return keys.AppendString(keys.AppendString(keys.AppendString(key, r.Account), r.Service), r.ID)
}

// ReadResource decodes a key that was encoded by AppendKey.
func ReadResource(d *keys.Decoder) Resource {
	return Resource{Account: d.String(), Service: d.String(), ID: d.String()}
}

// AddDelta records that a level (a gauge, such as a bucket's size) changes by n. b is a batch for an index shard, and
// needs no condition for this.
func AddDelta(b *kv.Batch, now kv.Time, r Resource, usageType string, n int64) {
	if n == 0 || r.Account == quota.SystemAccount {
		return
	}
	key := append(make([]byte, 0, 40+len(r.ID)+len(usageType)), DeltaPrefix...)
	b.Add(append(r.AppendKey(keys.AppendUint64(key, uint64(secondOf(now)))), usageType...), n)
}

// DecodeDelta decodes a counter row written by [AddDelta].
func DecodeDelta(key, value []byte) (a Amount, err error) {
	d := keys.Decode(key[len(DeltaPrefix):])
	a.At = int64(d.Uint64())
	a.Resource = ReadResource(&d)
	a.Type = string(d.Rest())
	if err = d.Err(); err == nil {
		a.N, err = kv.DecodeCounter(value)
	}
	if err != nil {
		return a, fmt.Errorf("meter: row %q: %w", key, err)
	}
	return a, nil
}

// Stock describes how to recount the levels that [AddDelta] changes. The usage ledger recounts to pick up data that
// predates it, and to verify its totals.
type Stock struct {
	Shard kv.Shard
	Type  string // usage type of the part of Total that Count does not report
	// Total returns the sum of the levels. The error is kv.ErrNotFound if the resource has just been deleted.
	Total func(kv.View) (int64, error)
	// Count adds the levels of other types to found. It begins at a key, stops soon after the deadline, and returns the
	// key to resume from, or nil. Count may be nil.
	Count func(ctx context.Context, v kv.View, from []byte, deadline time.Time, found map[string]int64) ([]byte, error)
}

// Locate returns the stock of a resource, or nil if the resource holds nothing.
type Locate func(context.Context, Resource) (*Stock, error)
