package hostaccess

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Limits in bytes, far above what hosts need. Many nodes keep or receive what a host writes, and the rows count for
// the quotas of tenants.
const (
	maxRecord  = 256 << 10 // of a host, an instance or a volume
	maxText    = 64 << 10  // of an error in another record
	maxName    = 255
	maxPadding = 512 // what a record may have besides the fields that this program would encode
)

// writeRule decides about the operations on the rows with a prefix. rest is the key without the prefix.
type writeRule struct {
	prefix string
	allows func(w *write, op kv.Op, rest string) bool
}

// writeRules lists what a host may write to the control shard. The rules are applied in this order, so that a row can
// be allowed because of an earlier row of its batch. No prefix may begin with another. Keep SECURITY.md true.
func writeRules() []writeRule {
	return []writeRule{
		{records.LeasePrefix, (*write).lease},
		{records.InstancePrefix, (*write).instance},
		{records.VolumePrefix, (*write).volume},
		{records.AssignmentPrefix, (*write).assignment},
		{records.VolumeWorkPrefix, (*write).volumeWork},
		{records.ObsoleteVolumePrefix, (*write).obsoleteVolume},
		{records.TerminatedPrefix, (*write).terminated},
		{records.RecycledPrefix, (*write).recycled},
		{records.GroupPrefix, (*write).placementGroup},
		{records.HostPrefix, (*write).hostRecord},
		{records.FastRestorePrefix, (*write).fastRestore},
		{records.SnapshotPrefix, (*write).snapshot},
		{records.CopyPrefix, (*write).snapshotCopy},
		{records.ImagePrefix, (*write).image},
		{records.UsedPrefix, (*write).hostCounter},
		{records.CounterPrefix, (*write).accountCounter},
		{records.StatePrefix, func(w *write, op kv.Op, _ string) bool {
			return op.Kind == kv.OpAdd && -int64(len(w.instances)) <= op.Delta && op.Delta <= int64(len(w.instances))
		}},
		{records.UsePrefix, func(w *write, op kv.Op, rest string) bool {
			_, account, _ := strings.Cut(rest, "/")
			return isMark(op) && slices.Contains(w.accounts, account)
		}},
		{quota.CounterPrefix, (*write).usage},
		{network.InterfacePrefix, (*write).networkInterface},
		{network.PrivatePrefix, (*write).privateAddress},
		{network.PublicPrefix, (*write).publicAddress},
		{network.ElasticIPPrefix, (*write).elasticIP},
		{network.FlowLogPrefix, (*write).flowLog},
		{network.CounterPrefix, (*write).networkCounter},
		{network.NATRowPrefix, (*write).natGateway},
		{network.FrontendRowPrefix, (*write).frontend},
		{balancer.ObservedRowPrefix, (*write).targetHealth},
		{rows.CtlLeases, (*write).lease},
		{tags.RowPrefix, func(w *write, op kv.Op, rest string) bool {
			return op.Kind == kv.OpDelete && slices.Contains(w.deleted, rest)
		}},
		{records.FreeChunksRow, func(_ *write, op kv.Op, rest string) bool { return rest == "" && isMark(op) }},
		{chunk.RowPrefix, func(_ *write, op kv.Op, _ string) bool { // snapshots share their chunks
			return op.Kind == kv.OpDelete || op.Kind == kv.OpPut && chunk.WellFormed(op.Key, op.Value)
		}},
	}
}

// write is the check of one batch.
type write struct {
	*call
	batch *kv.Batch
	err   error // why a rule could not decide

	// What the rules have allowed so far.
	instances  []change[records.Instance]
	volumes    []change[records.Volume]
	snapshots  []*records.Snapshot
	interfaces []change[network.Interface]
	restores   []string         // the snapshots of fast restores
	accounts   []string         // whose usage may change
	deleted    []string         // each is an account and the id of a resource
	released   map[string]int64 // by quota and account: the usage that other accounts get back
}

// change is a record before and after a batch. after is nil if the batch deletes the record.
type change[T any] struct{ before, after *T }

func (c *call) checkBatch(b *kv.Batch) error {
	for n, cond := range b.Conds {
		switch ok, err := c.mayRead(cond.Key); {
		case err != nil:
			return err
		case !ok && hasPrefix(cond.Key, network.RowPrefix): // the row may just have left the host's share
			return conflict(b, n)
		case !ok || cond.Kind == kv.CondValue:
			return refuse("test", cond.Key)
		}
	}
	w := &write{call: c, batch: b}
	rules := c.writable
	if c.shard != kv.Control {
		rules = []writeRule{{"", func(w *write, op kv.Op, _ string) bool { return w.indexRow(op) }}}
	}
	last := 0
	for _, op := range b.Ops {
		at := slices.IndexFunc(rules, func(r writeRule) bool { return hasPrefix(op.Key, r.prefix) })
		if last = max(last, at); at < 0 || op.Kind == kv.OpDeleteRange {
			return refuse("change", op.Key)
		}
	}
	for _, rule := range rules[:last+1] {
		for _, op := range b.Ops {
			if !hasPrefix(op.Key, rule.prefix) {
				continue
			}
			rest := string(op.Key[len(rule.prefix):])
			if rest == "" && op.Kind == kv.OpDelete && isPlaceholder(rule.prefix) {
				continue
			}
			if !rule.allows(w, op, rest) || w.err != nil {
				return cmp.Or(w.err, refuse("make this change to", op.Key))
			}
		}
	}
	return nil
}

// isPlaceholder reports whether a key never has a row, and is deleted because a full store accepts small batches that
// delete.
func isPlaceholder(key string) bool {
	return key == records.LeasePrefix || key == rows.CtlLeases || key == network.PublicPrefix ||
		key == network.FrontendRowPrefix
}

func conflict(b *kv.Batch, n int) error {
	return &kv.ConditionError{Cond: n, Kind: b.Conds[n].Kind, Key: b.Conds[n].Key}
}

// holds returns ok unless there is an error, which it keeps. A missing row is no error.
func (w *write) holds(ok bool, err error) bool {
	w.err = cmp.Or(w.err, records.IgnoreNotFound(err))
	return ok && err == nil
}

// load decodes a row, and reports whether that row exists.
func (w *write) load(key []byte, into msgp.Unmarshaler) bool {
	_, err := records.Get(w, key, into)
	return w.holds(true, err)
}

// unchanged reports whether the batch requires a row to stay as it was read, which may be absent.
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

// puts reports whether an operation writes a record. Rules build that record from the stored one and the fields that
// a host may change, so a new field is closed to hosts.
func puts[T any, P record[T]](op kv.Op, want P) bool {
	encoded := records.Schema.Encode(want)
	if op.Kind != kv.OpPut || bytes.Equal(op.Value, encoded) {
		return op.Kind == kv.OpPut
	}
	got := P(new(T)) // an empty list may be encoded or left out
	return len(op.Value) <= len(encoded)+maxPadding && records.Schema.Decode(op.Value, got) == nil &&
		bytes.Equal(records.Schema.Encode(got), encoded) && hasDistinctFields(op.Value[1:])
}

// hasDistinctFields reports whether all readers agree on a record: some take the first of equal fields, some the last.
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

// isMark reports whether an operation writes a row without a value.
func isMark(op kv.Op) bool { return op.Kind == kv.OpPut && len(op.Value) == 0 }

// isSubset reports whether each of some is the same as one of all.
func isSubset[T any](some, all []T, same func(a, b T) bool) bool {
	return len(some) <= len(all) && !slices.ContainsFunc(some, func(a T) bool {
		return !slices.ContainsFunc(all, func(b T) bool { return same(a, b) })
	})
}

func equal[T comparable](a, b T) bool { return a == b }
