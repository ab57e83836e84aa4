package network

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// table holds all records of one kind. Records are never changed, only replaced. It has few methods, because each
// package that can reach a Service compiles them again for every kind.
type table[T any] struct {
	kind      ids.Kind // kind of the resources; empty if the records are not resources
	tag       byte
	rows      map[string]versioned[T]
	byAccount index
	owner     func(*T) string       // nil if the records belong to no account
	link      func(t *T, id string) // adds a record to the indexes of its kind
	unlink    func(t *T, id string) // removes a record from the indexes
	decode    func([]byte) (*T, error)
	// external, if set, looks up records that are stored elsewhere. rows and byAccount are then empty.
	external func(id string) versioned[T]
}

// record is a pointer to T that can be encoded.
type record[T any] interface {
	*T
	controlstore.Record
	msgp.Unmarshaler
}

// newTable creates the table of a kind and adds it to the state. The rest of the package needs no other declaration for
// a new kind.
func newTable[T any, P record[T]](
	st *state, kind ids.Kind, tag byte, owner func(*T) string, link, unlink func(*T, string),
) *table[T] {
	t := &table[T]{
		kind: kind, tag: tag, rows: map[string]versioned[T]{}, byAccount: index{}, owner: owner, link: link,
		unlink: unlink,
		decode: func(data []byte) (*T, error) {
			v := new(T)
			return v, schema.Decode(data, P(v))
		},
	}
	st.byTag[tag] = tableRows[T]{t}
	if kind != "" {
		st.byKind[kind] = tableRows[T]{t}
	}
	return t
}

// get returns a record, or nil if there is none.
func (t *table[T]) get(id string) *T { return t.row(id).v }

// orZero returns a copy of a record, or the zero value if there is none.
func orZero[T any](t *table[T], id string) (v T) {
	if found := t.get(id); found != nil {
		v = *found
	}
	return v
}

func (t *table[T]) row(id string) versioned[T] {
	if t.external != nil {
		return t.external(id)
	}
	return t.rows[id]
}

// tableRows adapts a table to the non-generic interfaces rowSink, anyTable and ownedTable.
type tableRows[T any] struct{ *table[T] }

// rowOf returns the row of a record in a view, and the owner of the record. The owner is an account or, for a rule, its
// security group.
func (t tableRows[T]) rowOf(v kv.View, id string) (row []byte, owner string, err error) {
	row = rowKey(t.tag, id)
	val, err := v.Get(row)
	if err != nil {
		return nil, "", err
	}
	r, err := t.decode(val.Data)
	if err != nil {
		return nil, "", err
	}
	if h, ok := any(r).(*holderRecord); ok {
		return row, h.ID, nil
	}
	return row, t.owner(r), nil
}

// put adds or replaces the record that a row contains.
func (t tableRows[T]) put(id string, data []byte, rev kv.Index) error {
	v, err := t.decode(data)
	if err != nil {
		return fmt.Errorf("row %c of %q: %w", t.tag, id, err)
	}
	old, had := t.rows[id]
	if had && t.unlink != nil {
		t.unlink(old.v, id)
	}
	if t.owner != nil && (!had || t.owner(old.v) != t.owner(v)) {
		if had {
			t.byAccount.del(t.owner(old.v), id)
		}
		t.byAccount.add(t.owner(v), id)
	}
	t.rows[id] = versioned[T]{v, rev}
	if t.link != nil {
		t.link(v, id)
	}
	return nil
}

// remove removes a record, if there is one.
func (t tableRows[T]) remove(id string) {
	old, ok := t.rows[id]
	if !ok {
		return
	}
	delete(t.rows, id)
	if t.owner != nil {
		t.byAccount.del(t.owner(old.v), id)
	}
	if t.unlink != nil {
		t.unlink(old.v, id)
	}
}

// weight returns a record's cost against Config.CachedRecords, or 0 if there is no such record.
func (t tableRows[T]) weight(id string) int {
	if v := t.get(id); v != nil {
		return 1 + any(v).(msgp.Sizer).Msgsize()/128
	}
	return 0
}

func (t tableRows[T]) idsOf(account string) []string { return slices.Clone(t.byAccount[account]) }

// recordsOf returns the records of an account, sorted by id.
func recordsOf[T any](t *table[T], account string) []*T { return recordsAfter(t, account, "", 0) }

// recordsAfter returns at most n records of an account, sorted by id, whose ids are greater than id. If n is less than
// 1, it returns all of them.
func recordsAfter[T any](t *table[T], account, id string, n int) []*T {
	at, has := slices.BinarySearch(t.byAccount[account], id)
	if has {
		at++
	}
	page := t.byAccount[account][at:]
	if n > 0 {
		page = page[:min(n, len(page))]
	}
	all := make([]*T, len(page))
	for k, id := range page {
		all[k] = t.get(id)
	}
	return all
}

// pick returns the records with the given ids, sorted by id. It skips missing ones.
func pick[T any](t *table[T], ids iter.Seq[string]) []*T {
	sorted := slices.AppendSeq(make([]string, 0, 8), ids)
	slices.Sort(sorted)
	all := make([]*T, 0, len(sorted))
	for _, id := range sorted {
		if v := t.get(id); v != nil {
			all = append(all, v)
		}
	}
	return all
}

// index maps a key to a set of ids, in ascending order. Most sets are small, and quotas bound the others.
type index map[string][]string

func (x index) add(key, id string) {
	if key != "" {
		x[key] = insertSorted(x[key], id)
	}
}

func (x index) del(key, id string) {
	if rest := deleteSorted(x[key], id); len(rest) > 0 {
		x[key] = rest
	} else {
		delete(x, key)
	}
}

func (x index) has(key, id string) bool {
	_, found := slices.BinarySearch(x[key], id)
	return found
}

func (x index) ids(key string) iter.Seq[string] { return slices.Values(x[key]) }
func (x index) count(key string) int            { return len(x[key]) }

func insertSorted[T cmp.Ordered](set []T, item T) []T {
	if at, has := slices.BinarySearch(set, item); !has {
		return slices.Insert(set, at, item)
	}
	return set
}

func deleteSorted[T cmp.Ordered](set []T, item T) []T {
	if at, has := slices.BinarySearch(set, item); has {
		return slices.Delete(set, at, at+1)
	}
	return set
}

// countFunc returns the number of items that match.
func countFunc[T any](items []T, match func(T) bool) (n int) {
	for _, item := range items {
		if match(item) {
			n++
		}
	}
	return n
}

// ownerOf returns the account of a record that exists.
func (t tableRows[T]) ownerOf(id string) string { return t.owner(t.get(id)) }
