package hostaccess

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// These limits are far above what hosts need. They exist because a host's writes are replicated to many nodes.
const (
	maxBatch   = 4096     // operations and conditions
	maxText    = 64 << 10 // bytes of an error message in a record
	maxPadding = 512      // bytes that a record may have besides the fields that this binary would encode
)

// writeRule authorizes operations on the rows with the given prefix. rest is the key without the prefix.
type writeRule struct {
	prefix string
	allows func(w *write, op kv.Op, rest string) bool
}

// writeRules lists what a host may write to the control shard. No prefix may begin with another. A new kind of report
// belongs in package hostapi. Keep SECURITY.md in sync.
func writeRules() []writeRule {
	return []writeRule{
		{records.LeasePrefix, (*write).lease},
		{network.PublicPrefix, (*write).publicAddress},
		{network.NATRowPrefix, (*write).natGateway},
		{network.FrontendRowPrefix, (*write).frontend},
		{balancer.ObservedRowPrefix, (*write).targetHealth},
	}
}

// write holds the state for authorizing one batch.
type write struct {
	*call
	batch *kv.Batch
	err   error // why a rule could not decide
}

// change is a record before and after a batch. after is nil if the batch deletes the record.
type change[T any] struct{ before, after *T }

// checkBatch returns nil if the host may read every row in the batch's conditions, and a writeRule allows every
// operation.
func (c *call) checkBatch(b *kv.Batch) error {
	if c.shard != kv.Control || len(b.Ops)+len(b.Conds) > maxBatch {
		return fmt.Errorf("%w commit %d operations to shard %d", ErrRefused, len(b.Ops), c.shard)
	}
	for n, cond := range b.Conds {
		switch ok, err := c.mayRead(cond.Key); {
		case err != nil:
			return err
		case !ok && hasPrefix(cond.Key, network.RowPrefix): // the row may just have left the host's share
			return conflict(b, n)
		// A value condition could be used to guess the redacted fields of a row.
		case !ok || cond.Kind == kv.CondValue:
			return refuse("test", cond.Key)
		}
	}
	w := &write{call: c, batch: b}
	for _, op := range b.Ops {
		at := slices.IndexFunc(c.writable, func(r writeRule) bool { return hasPrefix(op.Key, r.prefix) })
		if at < 0 || op.Kind == kv.OpDeleteRange {
			return refuse("change", op.Key)
		}
		rule := c.writable[at]
		rest := string(op.Key[len(rule.prefix):])
		// Target health rows are not MessagePack, and their rule validates them.
		if op.Kind == kv.OpPut && rule.prefix != balancer.ObservedRowPrefix && !isComplete(op.Value) ||
			!rule.allows(w, op, rest) || w.err != nil {
			return cmp.Or(w.err, refuse("make this change to", op.Key))
		}
	}
	return nil
}

// isComplete reports whether a record contains as many elements as its length headers claim. The decoder allocates
// memory by those headers, so they must be checked first.
func isComplete(record []byte) bool {
	body, err := records.Schema.Open(record)
	if err == nil {
		_, err = msgp.Skip(body)
	}
	return err == nil && len(record) <= 2*maxText
}

// lease lets a host renew its own lease, and validates the value. One undecodable lease would keep the coordinator from
// reading the others. A lease of zero length would never expire, so the host's instances would never be recovered.
func (w *write) lease(op kv.Op, host string) bool {
	var l, last records.HostLease
	if host != w.host || op.Kind != kv.OpPut || len(op.Value) > maxPadding ||
		records.Schema.Decode(op.Value, &l) != nil || l.Expired || l.Millis <= 0 {
		return false
	}
	if l.Millis <= w.cfg.MaxLease.Milliseconds() {
		return true
	}
	// After a restart with a shorter lease, a host renews its previous lease once.
	if w.load(op.Key, &last) && l.Millis == last.Millis {
		return true
	}
	w.err = cmp.Or(w.err, fmt.Errorf("%w take a lease above %v; give all nodes the same --host-lease", ErrRefused,
		w.cfg.MaxLease))
	return false
}

func conflict(b *kv.Batch, n int) error {
	return &kv.ConditionError{Cond: n, Kind: b.Conds[n].Kind, Key: b.Conds[n].Key}
}

// holds returns ok && err == nil. It saves err in w.err, unless err is a not-found error.
func (w *write) holds(ok bool, err error) bool {
	w.err = cmp.Or(w.err, records.IgnoreNotFound(err))
	return ok && err == nil
}

// load decodes a row, and reports whether that row exists.
func (w *write) load(key []byte, into msgp.Unmarshaler) bool {
	_, err := records.Get(w, key, into)
	return w.holds(true, err)
}

// unchanged reports whether the batch is conditional on the row still having v's revision, or still being absent.
func (w *write) unchanged(key []byte, v kv.Value, err error) bool {
	n := slices.IndexFunc(w.batch.Conds, func(c kv.Cond) bool {
		return (c.Kind == kv.CondRevision || c.Kind == kv.CondAbsent && v.Revision == 0) && bytes.Equal(c.Key, key)
	})
	if err = records.IgnoreNotFound(err); err == nil && n >= 0 && w.batch.Conds[n].Revision != v.Revision {
		err = conflict(w.batch, n)
	}
	return w.holds(n >= 0, err)
}

type record[T any] interface {
	*T
	controlstore.Record
	msgp.Unmarshaler
}

// changeOf decodes the record that an operation replaces or deletes, and the new record.
func changeOf[T any, P record[T]](w *write, op kv.Op) (c change[T], ok bool) {
	v, err := w.Get(op.Key)
	if !w.unchanged(op.Key, v, err) || err != nil {
		return c, false
	}
	c.before = new(T)
	if !w.holds(true, records.Schema.Decode(v.Data, P(c.before))) {
		return c, false
	}
	if op.Kind == kv.OpDelete {
		return c, true
	}
	c.after = new(T)
	return c, op.Kind == kv.OpPut && records.Schema.Decode(op.Value, P(c.after)) == nil
}

// putsExactly reports whether op writes exactly the record want. Rules build want from the stored record plus the
// fields that a host may change, so a newly added field is read-only for hosts by default.
func putsExactly[T any, P record[T]](op kv.Op, want P) bool {
	encoded := records.Schema.Encode(want)
	if op.Kind != kv.OpPut || bytes.Equal(op.Value, encoded) {
		return op.Kind == kv.OpPut
	}
	got := P(new(T)) // an empty list may be encoded or left out
	// The first byte of a value is its schema version.
	return len(op.Value) <= len(encoded)+maxPadding && records.Schema.Decode(op.Value, got) == nil &&
		bytes.Equal(records.Schema.Encode(got), encoded) && hasDistinctFields(op.Value[1:])
}

// hasDistinctFields reports whether a record is free of duplicate fields. Some decoders take the first duplicate and
// others the last, so a duplicate could bypass validation.
func hasDistinctFields(body []byte) bool {
	n, body, err := msgp.ReadMapHeaderBytes(body)
	seen := map[string]bool{}
	for ; n > 0 && err == nil; n-- {
		var name string
		if name, body, err = msgp.ReadStringBytes(body); err != nil || seen[name] {
			return false
		}
		seen[name] = true
		body, err = msgp.Skip(body)
	}
	return err == nil
}
