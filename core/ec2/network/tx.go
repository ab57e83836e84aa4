package network

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Tx collects the changes of the network for one batch. It sees its own changes. It is not safe for concurrent use.
// After an error, drop the batch.
//
// A Tx reads the Service's in-memory state, which may be older than the metadata store. So it adds every row that a
// decision depends on to the conditions of the batch, and the commit fails if such a row has changed.
type Tx struct {
	s        *Service
	b        *kv.Batch
	account  string
	now      time.Time
	rows     map[string]*txRow
	counters map[string]*txCounter
	tagged   map[string]tags.Set // tags of new resources
	untagged []string            // deleted resources
	ipv6     []netip.Addr        // new addresses where a prefix could be delegated
	partial  *state              // see commitRows
}

// txRow is a row that the transaction has read or writes.
type txRow struct {
	cond  rowCond
	rev   kv.Index
	write rowWrite
	value any // *T, or nil
	data  controlstore.Record
}

type rowCond uint8

const (
	condNone rowCond = iota
	condExists
	condRevision
	condAbsent
)

type rowWrite uint8

const (
	writeNone rowWrite = iota
	writePut
	writeDelete
)

type txCounter struct {
	delta int64
	limit int64 // negative if there is none
	gone  bool  // the counter is deleted with its resource
}

// Begin returns a Tx that adds to the batch b. account is the account that makes the request.
func (s *Service) Begin(b *kv.Batch, account string) *Tx {
	return &Tx{s: s, b: b, account: account, now: time.Now().UTC().Truncate(time.Millisecond),
		rows: map[string]*txRow{}, counters: map[string]*txCounter{}, tagged: map[string]tags.Set{}}
}

// locked loads the transaction's account and calls decide with Service.mu read-locked. It is for the methods that other
// packages call. Other accounts may not be loaded.
func (tx *Tx) locked(decide func() error) error { return tx.lockedWith(only(tx.account), decide) }

func (tx *Tx) lockedWith(needed owners, decide func() error) error {
	defer tx.s.mu.RUnlock()
	if err := tx.s.rlockLoaded(needed); err != nil {
		return err
	}
	return decide()
}

func (tx *Tx) state() *state {
	if tx.partial != nil {
		return tx.partial
	}
	return tx.s.mu.state
}

// row returns the transaction's pending change to a row. The caller may change it.
func (tx *Tx) row(tag byte, id string) *txRow {
	key := string(rowKey(tag, id))
	r := tx.rows[key]
	if r == nil {
		r = &txRow{}
		tx.rows[key] = r
	}
	return r
}

// peek returns a record without adding a condition. It is for error messages, and for records that other conditions
// cover.
func peek[T any](tx *Tx, t *table[T], id string) *T {
	if r := tx.rows[string(rowKey(t.tag, id))]; r != nil && r.write != writeNone {
		v, _ := r.value.(*T)
		return v
	}
	return t.get(id)
}

// require returns a record, or nil if there is none. The commit fails if the record is deleted meanwhile.
func require[T any](tx *Tx, t *table[T], id string) *T {
	v := peek(tx, t, id)
	if v == nil {
		return nil
	}
	if r := tx.row(t.tag, id); r.cond == condNone && r.write == writeNone {
		r.cond = condExists
	}
	return v
}

// read returns a record, or nil if there is none. The commit fails if the record changes meanwhile.
func read[T any](tx *Tx, t *table[T], id string) *T {
	v := peek(tx, t, id)
	if v == nil {
		return nil
	}
	// A row created in this transaction has no revision to check.
	if r := tx.row(t.tag, id); r.cond != condAbsent {
		r.cond, r.rev = condRevision, t.row(id).rev
	}
	return v
}

// create adds a new record. The commit fails if there is one with that id.
func create[T any, P record[T]](tx *Tx, t *table[T], id string, v P) {
	r := tx.row(t.tag, id)
	// A row that the transaction has already read or written keeps its condition, so it can be dropped and recreated.
	if r.cond == condNone && r.write == writeNone {
		r.cond = condAbsent
	}
	r.write, r.value, r.data = writePut, (*T)(v), v
}

// update replaces a record, which the transaction must have read.
func update[T any, P record[T]](tx *Tx, t *table[T], id string, v P) {
	r := tx.row(t.tag, id)
	r.write, r.value, r.data = writePut, (*T)(v), v
}

// touch rewrites a record unchanged, so that the commit conflicts with concurrent changes that have read the record.
func touch[T any, P record[T]](tx *Tx, t *table[T], id string) {
	if v := read(tx, t, id); v != nil {
		update(tx, t, id, P(v))
	}
}

// drop deletes a record. It adds no condition; read does that.
func drop[T any](tx *Tx, t *table[T], id string) {
	r := tx.row(t.tag, id)
	if r.cond == condAbsent { // made in this transaction
		delete(tx.rows, string(rowKey(t.tag, id)))
		return
	}
	r.write, r.value, r.data = writeDelete, nil, nil
}

// count adds delta to a counter.
func (tx *Tx) count(name string, delta int64) { tx.counter(name).delta += delta }

// limit makes the commit fail if the counter, including the changes of this transaction, is greater than n.
func (tx *Tx) limit(name string, n int) { tx.counter(name).limit = int64(n) }

func (tx *Tx) counter(name string) *txCounter {
	c := tx.counters[name]
	if c == nil {
		c = &txCounter{limit: -1}
		tx.counters[name] = c
	}
	return c
}

// use adds n to a resource's reference count. It adds no condition: the caller must have read the resource, or have
// called require.
func (tx *Tx) use(id string, n int64) { tx.count(usersOf(id), n) }

// requireUnused makes the commit fail if a resource has users, and deletes its counter. It is for resources that are
// being deleted.
func (tx *Tx) requireUnused(id string) {
	tx.limit(usersOf(id), 0)
	tx.counter(usersOf(id)).gone = true
}

// dropCounter deletes a counter, together with the resource that it belongs to.
func (tx *Tx) dropCounter(name string) { tx.counter(name).gone = true }

// Flush adds the conditions and rows of the network to the batch. Call it once, after all other calls.
func (tx *Tx) Flush() {
	for _, key := range slices.Sorted(maps.Keys(tx.rows)) {
		r, k := tx.rows[key], []byte(key)
		switch r.cond {
		case condExists:
			tx.b.IfExists(k)
		case condRevision:
			tx.b.IfRevision(k, r.rev)
		case condAbsent:
			tx.b.IfAbsent(k)
		}
		switch r.write {
		case writePut:
			tx.b.Put(k, schema.Encode(r.data))
		case writeDelete:
			tx.b.Delete(k)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(tx.counters)) {
		c, k := tx.counters[name], rowKey(tagCounter, name)
		if c.gone {
			if c.limit >= 0 {
				tx.b.IfCounterAtMost(k, c.limit-c.delta) // the value before this transaction's changes
			}
			tx.b.Delete(k)
			continue
		}
		tx.b.Add(k, c.delta)
		if c.limit >= 0 {
			tx.b.IfCounterAtMost(k, c.limit)
		}
	}
	tx.flushTags()
}

// The resources that have quotas, per account or per VPC.
const (
	quotaVPCs       = "vpcs"
	quotaSubnets    = "subnets"
	quotaGroups     = "groups"
	quotaInterfaces = "interfaces"
	quotaElasticIPs = "addresses"
	quotaPublic     = "public" // omits addresses allocated by older releases, so the in-memory count is checked too
	quotaGateways   = "gateways"
	quotaTables     = "tables"
	quotaACLs       = "acls"
	quotaDHCP       = "dhcp"
	quotaNATs       = "nats-" // followed by a zone
	quotaRequests   = "peering-requests"
	quotaEndpoints  = "endpoints"
	quotaLists      = "prefix-lists"
)

// quotasOfVPC returns the quotas that are counted for each VPC.
func quotasOfVPC() []string { return []string{quotaSubnets, quotaGroups, quotaTables, quotaACLs} }

// quota charges one resource to an owner's quota. It returns an error if the quota is exhausted. have is the number in
// memory, which is enough for a good error message; the counter makes the commit fail if concurrent requests exceed the
// quota.
func (tx *Tx) quota(owner, what string, have, limit int, r errs.Reason, msg string) error {
	name := quotaOf(owner, what)
	if c := tx.counters[name]; c != nil {
		have += int(c.delta)
	}
	if have >= limit {
		return exceeded(r, "%s", msg).On(owner)
	}
	tx.count(name, 1)
	tx.limit(name, limit)
	return nil
}
