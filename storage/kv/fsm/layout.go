// Package fsm applies batches to Pebble. It has the deterministic state machine that all engines of the metadata store
// use, and defines the format of keys and values in Pebble.
//
// # Guarantees
//
//   - The same batches in the same order result in the same bytes. Apply depends on neither time, randomness, nor map
//     iteration order.
//   - The record of a shard (its index and log position) is written in the same Pebble batch as the changes of a
//     commit, so a crash cannot separate them.
//   - Log entries that were already applied are skipped, so a log can be replayed safely.
//   - All data of a shard is in one range of keys ([Span]), which can be scanned, copied and removed separately.
//
// # Format
//
//	shard (2 bytes, big endian) | class (1 byte) | key
//
// Class 0 is for records of the shard itself, class 1 for the keys of users. The shard number 0xFFFF is for data about
// the whole store: its [Format], and the keys with [DerivedPrefix] or [ChangeLogPrefix]. A value in Pebble is
//
//	revision (8 bytes, big endian) | data
//
// # Dependencies
//
// The package does not handle durability, locks, logs or elections: the engine decides when a Pebble batch is written
// and synced. Apply must not be called concurrently for one shard. Different shards are independent.
package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	classMeta = 0
	classUser = 1

	// PrefixLen is the length of a key's prefix in Pebble.
	PrefixLen = 3
	// RevisionLen is the length of the revision in front of the data.
	RevisionLen = 8

	// MaxShards is the maximum number of shards.
	MaxShards = 4096

	storeShard = 0xFFFF // shard number for data about the whole store

	// DerivedPrefix is the Pebble key prefix of the tables that a node computes for itself: class 2 of storeShard.
	DerivedPrefix = "\xff\xff\x02"
	// ChangeLogPrefix is the Pebble key prefix of a node's list of recently changed keys: class 3 of storeShard.
	ChangeLogPrefix = "\xff\xff\x03"
)

// ErrCorrupt means that a stored value is not in the format of this package.
var ErrCorrupt = errors.New("fsm: corrupt record")

// Reader is the source of reads: a pebble.DB, a pebble.Snapshot or an indexed batch.
type Reader interface {
	Get(key []byte) (value []byte, closer io.Closer, err error)
}

// AppendKey appends the Pebble key for a user's key.
func AppendKey(dst []byte, s kv.Shard, key []byte) []byte {
	dst = keys.AppendByte(keys.AppendUint16(dst, uint16(s)), classUser)
	return keys.AppendBytesFixed(dst, key)
}

// UserBounds returns the Pebble keys that are the bounds of the user's keys in [lower, upper). A nil bound is the
// beginning or the end of the shard.
func UserBounds(s kv.Shard, lower, upper []byte) (lo, hi []byte) {
	lo = AppendKey(nil, s, lower)
	if upper == nil {
		return lo, keys.AppendByte(keys.AppendUint16(nil, uint16(s)), classUser+1)
	}
	return lo, AppendKey(nil, s, upper)
}

// Span returns the bounds of all data of a shard, including its own records.
func Span(s kv.Shard) (lower, upper []byte) {
	return keys.AppendUint16(nil, uint16(s)), keys.AppendUint16(nil, uint16(s)+1)
}

// Split splits a value from Pebble into its revision and its data.
func Split(stored []byte) (kv.Index, []byte, error) {
	if len(stored) < RevisionLen {
		return 0, nil, fmt.Errorf("%w: value of %d bytes", ErrCorrupt, len(stored))
	}
	return kv.Index(binary.BigEndian.Uint64(stored)), stored[RevisionLen:], nil
}

// RecordKey returns the Pebble key of the Record of a shard.
func RecordKey(s kv.Shard) []byte {
	return keys.AppendByte(keys.AppendByte(keys.AppendUint16(nil, uint16(s)), classMeta), 'i')
}

// Record is a shard's applied state: how far its commits and its log have progressed.
type Record struct {
	Index    kv.Index // index of the last commit
	Position uint64   // position of the last applied entry in the engine's log; 0 if the engine has no log
}

const recordLen = 16

func (r Record) put(dst []byte) {
	binary.BigEndian.PutUint64(dst, uint64(r.Index))
	binary.BigEndian.PutUint64(dst[8:], r.Position)
}

// ReadRecord returns the record of a shard; the zero Record if nothing was committed yet.
func ReadRecord(r Reader, s kv.Shard) (Record, error) {
	v, closer, err := r.Get(RecordKey(s))
	if errors.Is(err, pebble.ErrNotFound) {
		return Record{}, nil
	}
	if err != nil {
		return Record{}, fmt.Errorf("fsm: record of shard %d: %w", s, err)
	}
	defer closer.Close()
	if len(v) != recordLen {
		return Record{}, fmt.Errorf("%w: record of shard %d has %d bytes", ErrCorrupt, s, len(v))
	}
	return Record{
		Index:    kv.Index(binary.BigEndian.Uint64(v)),
		Position: binary.BigEndian.Uint64(v[8:]),
	}, nil
}

// SplitKey splits a Pebble key into the shard and the user's key. It returns false for records of the metadata store
// itself.
func SplitKey(physical []byte) (s kv.Shard, key []byte, ok bool) {
	if len(physical) < PrefixLen || physical[2] != classUser {
		return 0, nil, false
	}
	return kv.Shard(binary.BigEndian.Uint16(physical)), physical[PrefixLen:], true
}

// RaiseIndex makes sure that the next commit of a shard gets an index above least. It is for a shard whose record was
// lost.
func RaiseIndex(db *pebble.DB, s kv.Shard, least kv.Index) error {
	rec, err := ReadRecord(db, s)
	if err != nil || rec.Index >= least {
		return err
	}
	rec.Index = least
	v := make([]byte, recordLen)
	rec.put(v)
	return db.Set(RecordKey(s), v, pebble.Sync)
}
