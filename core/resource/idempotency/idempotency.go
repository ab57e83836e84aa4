// Package idempotency ensures that a call with a client token takes effect once. A client that repeats the call with
// the same token and the same parameters gets the resources that the first call created, even after a crash.
//
// # Guarantees
//
//   - The record of a token is part of the commit that creates the resource ([Token.Record]), so neither exists without
//     the other. Of two concurrent calls, one creates the resource and the other finds it.
//   - The same token with other parameters is an *errs.E with ParameterMismatch.
//   - Records are kept for at least [Retention]. [Sweep] removes older records.
//
// # Use
//
//	made, seen, err := tok.Lookup(view)      // in the view that the decision is made on
//	if err != nil || seen { … return what was made … }
//	…
//	tok.Record(&batch, id)                   // and commit; on kv.ErrConditionFailed begin again
//
// The zero Token represents a call without a client token: Lookup finds nothing and Record adds nothing.
//
// The package is independent of actions and resources: ids are plain strings.
//
// # Control shard rows
//
//	idem.t<account><action><token>    record: hash of the parameters, time, ids
package idempotency

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ParameterMismatch is the error reason for a token that is reused with other parameters.
const ParameterMismatch errs.Reason = "IdempotentParameterMismatch"

// Retention is the minimum time for which a client token is stored.
const Retention = 48 * time.Hour

// RowPrefix is the key prefix of all rows in this package.
const RowPrefix = "idem.t"

const (
	schema = 1
	// sweepBatch bounds one commit of Sweep.
	sweepBatch = 512
	// sweepKept limits the unexpired records that one call to Sweep reads.
	sweepKept = 50_000
)

// Token is a call's token. The zero value is a call without one.
type Token struct {
	Account string
	Action  string
	Token   string
	Hash    [32]byte  // hash of the parameters
	Time    time.Time // time of the call
}

// IsSet reports whether the call has a token.
func (t *Token) IsSet() bool { return t.Token != "" }

func (t *Token) key() []byte {
	k := append([]byte(RowPrefix), t.Account...) // all account ids have the same length
	return keys.AppendString(keys.AppendString(k, t.Action), t.Token)
}

// Getter is the subset of kv.View that Lookup needs.
type Getter interface {
	Get(key []byte) (kv.Value, error)
}

// Lookup returns the ids of the resources that an earlier call with this token created, if there was such a call.
func (t *Token) Lookup(v Getter) (made []string, seen bool, err error) {
	if !t.IsSet() {
		return nil, false, nil
	}
	val, err := v.Get(t.key())
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return nil, false, nil
	case err != nil:
		return nil, false, err
	}
	r, err := decode(val.Data)
	if err != nil {
		return nil, false, err
	}
	if r.hash != t.Hash {
		return nil, true, errs.New(errs.Invalid, ParameterMismatch,
			"The client token you have provided is associated with a request with different parameters.").On(t.Token)
	}
	return r.ids, true, nil
}

// Record adds to b a record that this call created ids, on condition that no other call has used the token meanwhile.
func (t *Token) Record(b *kv.Batch, ids ...string) {
	if !t.IsSet() {
		return
	}
	k := t.key()
	b.IfAbsent(k)
	b.Put(k, encode(record{hash: t.Hash, time: t.Time, ids: ids}))
}

// Sweep removes the records that are older than a given time, and returns their number. It reads one page at a time,
// and sleeps between pages, so that it takes at most a tenth of a core. It stops after about 50,000 unexpired records.
// from holds the position for the next call; nil is the beginning.
func Sweep(ctx context.Context, s kv.Store, before time.Time, from *[]byte) (int, error) {
	if *from == nil {
		*from = []byte(RowPrefix)
	}
	for total, read := 0, sweepBatch; ; read += sweepBatch {
		began := time.Now()
		n, err := sweepSome(ctx, s, before, from)
		total += n
		// read-total is the number of unexpired records seen.
		if err != nil || *from == nil || read-total >= sweepKept {
			return total, err
		}
		controller.Sleep(ctx, 9*time.Since(began))
	}
}

// sweepSome removes the expired records in the page that starts at *from. It advances *from to the next page, or sets
// it to nil after the last.
func sweepSome(ctx context.Context, s kv.Store, before time.Time, from *[]byte) (n int, err error) {
	v, err := s.View(ctx, kv.Control)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	it := v.Scan(kv.ScanOptions{Lower: *from, Upper: keys.PrefixEnd([]byte(RowPrefix))})
	var b kv.Batch
	ok := it.First()
	for read := 0; ok && read < sweepBatch; read, ok = read+1, it.Next() {
		r, err := decode(it.Value())
		if err != nil {
			return 0, errors.Join(err, it.Close())
		}
		if r.time.Before(before) {
			k := append([]byte(nil), it.Key()...)
			b.IfRevision(k, it.Revision())
			b.Delete(k)
			n++
		}
	}
	*from = nil
	if ok {
		*from = append(*from, it.Key()...)
	}
	if err := it.Close(); err != nil || n == 0 {
		return 0, err
	}
	_, err = s.Commit(ctx, kv.Control, &b)
	return n, err
}

// record is the stored data of a token.
type record struct {
	hash [32]byte
	time time.Time
	ids  []string
}

func encode(r record) []byte {
	b := append([]byte{schema}, r.hash[:]...)
	b = msgp.AppendInt64(b, r.time.Unix())
	b = msgp.AppendArrayHeader(b, uint32(len(r.ids)))
	for _, id := range r.ids {
		b = msgp.AppendString(b, id)
	}
	return b
}

var errRecord = errors.New("idempotency: malformed record")

func decode(data []byte) (r record, err error) {
	if len(data) < 1+len(r.hash) || data[0] != schema {
		return r, fmt.Errorf("%w: schema", errRecord)
	}
	copy(r.hash[:], data[1:])
	sec, rest, err := msgp.ReadInt64Bytes(data[1+len(r.hash):])
	if err != nil {
		return r, fmt.Errorf("%w: %w", errRecord, err)
	}
	r.time = time.Unix(sec, 0)
	n, rest, err := msgp.ReadArrayHeaderBytes(rest)
	if err != nil || int(n) > len(rest) {
		return r, fmt.Errorf("%w: ids: %w", errRecord, err)
	}
	r.ids = make([]string, n)
	for i := range r.ids {
		if r.ids[i], rest, err = msgp.ReadStringBytes(rest); err != nil {
			return r, fmt.Errorf("%w: id: %w", errRecord, err)
		}
	}
	return r, nil
}

// Forget deletes the token's record, in the batch that deletes what an unfinished request has created.
func (t *Token) Forget(b *kv.Batch) { b.Delete(t.key()) }
