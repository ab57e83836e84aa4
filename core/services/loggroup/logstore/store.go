// Package logstore stores the streams and the events of log groups in the index shards.
//
// # Guarantees
//
//   - An append is one commit: it is atomic, and durable when it returns. Any node may write to any stream.
//   - An event keeps its [Position], so pages neither repeat nor skip events, even if chunks are merged between reads.
//   - The quota of bytes is exact.
//
// # How it works
//
// A chunk holds sorted events of one stream and one hour, compressed and then encrypted. An append adds a chunk. The
// small chunks of a stream are its tail. An append that would make the tail too long merges the tail with the new
// events instead. Chunks may overlap in time, so a read lists those of an hour, and opens them in the order of time.
//
// # Rows
//
// All rows of an account are in one shard, and begin with "lg" and the account. The bare prefix is the key of the
// account's byte counter.
//
//	<group>                            the bytes of the group's chunks
//	<group> n <name>                   a stream
//	<group> e <time> <name>            the streams by their last events
//	<group> d <stream> <chunk>         the data of a chunk
//	<group> t <time> <stream> <chunk>  its description, by the time of its last event
//	<group> s <stream> <time> <chunk>  the same for each stream
//
// # Out of scope
//
// The names and settings of groups, any protocol, and authorization.
package logstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"hash/crc32"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The errors for streams have the names of AWS's exceptions as their reasons.
var (
	ErrNoStream     = errs.New(errs.NotFound, "ResourceNotFoundException", "The specified log stream does not exist.")
	ErrStreamExists = errs.New(errs.Exists, "ResourceAlreadyExistsException", "The specified log stream already exists")
)

// Bytes is the quota for the streams and the compressed events of an account.
var Bytes = quota.Define(quota.Spec{Name: "log-bytes", Default: 10 << 30, Reason: "LimitExceededException"})

// GroupID identifies the data of a group. A later group with the same name has another ID.
type GroupID struct {
	Account string
	Number  uint64
}

// The kinds of a group's rows.
const (
	streamRows, streamsByTime              = "n", "e"
	dataRows, chunksByTime, chunksByStream = "d", "t", "s"
)

func accountKey(account string) []byte { return []byte("lg" + account) }

func (g GroupID) key(kind string, numbers ...int64) []byte {
	key := append(keys.AppendUint64(accountKey(g.Account), g.Number), kind...)
	for _, n := range numbers {
		key = keys.AppendUint64(key, uint64(n))
	}
	return key
}

func below(prefix []byte) kv.ScanOptions {
	return kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)}
}

// Store holds the events of all accounts. It is safe for concurrent use. Errors have a kind of package errs.
type Store struct {
	index     kv.Store
	shards    int
	quotas    *quota.Service
	contended *controller.FairSemaphore
	codec     func() (*zstd.Encoder, *zstd.Decoder)
}

// New returns a Store. shards is the embedded store's shard count, so that accounts keep their shards after a migration
// to an external database.
func New(index kv.Store, shards int, quotas *quota.Service) *Store {
	return &Store{index, shards, quotas, controller.NewFairSemaphore(1, controller.SpareSlots),
		sync.OnceValues(newCodec)}
}

func (s *Store) shardOf(account string) kv.Shard {
	// Shard 0 is the control shard.
	return kv.Shard(1 + crc32.ChecksumIEEE([]byte(account))%uint32(s.shards-1))
}

func (s *Store) view(ctx context.Context, account string, read func(kv.View) error) error {
	return controlstore.Failed("logstore.Read", kv.Read(ctx, s.index, s.shardOf(account), read))
}

// change holds one attempt at a transaction on a log group.
type change struct {
	GroupID
	view  kv.View
	batch kv.Batch
	grown int64 // net bytes added, charged to the quota
}

// update commits what plan has changed. After a conflict, retries are queued fairly between accounts.
func (s *Store) update(ctx context.Context, g GroupID, plan func(*change) error) error {
	attempt := func() error {
		c := &change{GroupID: g}
		err := s.view(ctx, g.Account, func(v kv.View) error {
			c.view = v
			if err := plan(c); err != nil || c.grown == 0 {
				return err
			}
			return s.charge(c)
		})
		if err == nil && len(c.batch.Ops) > 0 {
			_, err = s.index.Commit(ctx, s.shardOf(g.Account), &c.batch)
		}
		return err
	}
	err := attempt()
	for n := 1; errors.Is(err, kv.ErrConditionFailed); n++ {
		if n == controlstore.MaxAttempts {
			return errs.Wrap("logstore.Write", errs.Unavailable, err)
		}
		err = s.contended.Do(controller.ForAccount(ctx, g.Account), attempt)
	}
	return controlstore.Failed("logstore.Write", err)
}

// charge adds c.grown to the account's byte counter and billed usage. If it grows, the commit is conditional on the
// quota.
func (s *Store) charge(c *change) error {
	counter, limit := accountKey(c.Account), s.quotas.Limit(c.Account, Bytes)
	s.meter(c, c.grown)
	c.batch.Add(counter, c.grown)
	if c.grown < 0 {
		return nil
	}
	used, err := controlstore.Counter(c.view, counter)
	if err == nil && c.grown > limit-used {
		return s.quotas.Exceeded(c.Account, Bytes)
	}
	c.batch.IfCounterAtMost(counter, limit)
	return err
}

// UsageType is the billing usage type for the bytes that count toward the quota. They belong to the account as a whole.
const UsageType = "TimedStorage-ByteHrs"

func (s *Store) meter(c *change, n int64) {
	meter.AddDelta(&c.batch, kv.TimeOf(s.index), meter.Resource{Account: c.Account, Service: "logs"}, UsageType, n)
}

// Stock implements meter.Locate: it tells usage metering where to read an account's stored log bytes.
func (s *Store) Stock(_ context.Context, r meter.Resource) (*meter.Stock, error) {
	// Stored bytes are billed to the account as a whole, not to single groups.
	if r.ID != "" {
		return nil, nil
	}
	return &meter.Stock{Shard: s.shardOf(r.Account), Type: UsageType, Total: func(v kv.View) (int64, error) {
		return controlstore.Counter(v, accountKey(r.Account))
	}}, nil
}

func (s *Store) counter(ctx context.Context, account string, key []byte) (n int64, err error) {
	err = s.view(ctx, account, func(v kv.View) error {
		n, err = controlstore.Counter(v, key)
		return err
	})
	return n, err
}

// Used returns an account's usage of the [Bytes] quota.
func (s *Store) Used(ctx context.Context, account string) (int64, error) {
	return s.counter(ctx, account, accountKey(account))
}

// Stored returns the bytes of a group's chunks.
func (s *Store) Stored(ctx context.Context, g GroupID) (int64, error) {
	return s.counter(ctx, g.Account, g.key(""))
}

// scan calls row for the rows within the bounds, until row returns false or an error.
func scan(v kv.View, bounds kv.ScanOptions, backward bool, row func(kv.Iterator) (bool, error)) (err error) {
	if bytes.Compare(bounds.Lower, bounds.Upper) >= 0 {
		return nil
	}
	it := v.Scan(bounds)
	first, next := it.First, it.Next
	if backward {
		first, next = it.Last, it.Prev
	}
	for more := first(); more; more = more && err == nil && next() {
		more, err = row(it)
	}
	return cmp.Or(it.Close(), err)
}

func encode(record any) []byte {
	value, _ := json.Marshal(record) // cannot fail: only strings and numbers
	return value
}

func decode(value []byte, record any) error {
	return errs.Wrap("logstore.Decode", errs.Corrupt, json.Unmarshal(value, record))
}
