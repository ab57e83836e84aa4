package table

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const schema controlstore.Schema = 1

// Table holds records of one type, by account and name. It has no state. It needs a Prefix, and either Authority or
// NoAuthority.
type Table[T any] struct {
	Prefix string     // prefix of the form "package.x"
	Quota  quota.Name // counts the records of each account
	Hosts  bool       // replicate an account's rows to the hosts that run its resources
	// Secrets returns the fields that are sealed with the master key. Their context must be the row's [Table.Key].
	Secrets func(*T) []*[]byte
	// EC2Tags returns the field for tags that package tags stores under the record's name. The field must not be
	// encoded. The tags are read with the record, written when the record is created, and deleted with it.
	EC2Tags func(*T) *tags.Set
	// Service and Resources are for records that contain their tags. Resources calls found as [Tagged] describes.
	Service   string
	Resources func(record *T, found func(resource string, tags tags.Set))
	// Usage returns the billable usage of the record's first resource. [Billed] declares the usage types.
	Usage func(*T) []meter.Level
	// Authority returns the work that a record schedules or the access that it grants. NoAuthority declares that no
	// record does either.
	Authority   func(name string, record *T) []Authority
	NoAuthority bool
}

// Reader reads a control shard row. kv.View implements Reader.
type Reader interface {
	Get(key []byte) (kv.Value, error)
}

// Key returns the key of a record's row.
func (t *Table[T]) Key(account, name string) []byte { return []byte(t.Prefix + account + name) }

// Encode returns the value of a record's row.
func (t *Table[T]) Encode(record *T) ([]byte, error) {
	text, err := json.Marshal(record)
	if err != nil {
		return nil, fmt.Errorf("a row of %s: %w", t.Prefix, err)
	}
	return append([]byte{byte(schema)}, text...), nil
}

// Decode returns the record in the value of a row, without its EC2Tags.
func (t *Table[T]) Decode(value []byte) (*T, error) {
	record := new(T)
	text, err := schema.Open(value)
	if err == nil {
		err = json.Unmarshal(text, record)
	}
	if err != nil {
		return nil, fmt.Errorf("a row of %s: %w", t.Prefix, err)
	}
	return record, nil
}

func (t *Table[T]) decodeWithTags(r Reader, account, name string, value []byte) (*T, error) {
	record, err := t.Decode(value)
	if err != nil || t.EC2Tags == nil {
		return record, err
	}
	*t.EC2Tags(record), err = tags.Of(r, account, name)
	return record, err
}

// row returns a row, which has the revision 0 if it does not exist.
func (t *Table[T]) row(r Reader, account, name string) (kv.Value, error) {
	key := t.Key(account, name)
	if len(key) > kv.MaxKeyLen { // an overlong name from a client
		return kv.Value{}, nil
	}
	value, err := r.Get(key)
	if errors.Is(err, kv.ErrNotFound) {
		return kv.Value{}, nil
	}
	return value, err
}

// Read returns a record and the revision of its row, or nil and 0 if the record does not exist.
func (t *Table[T]) Read(r Reader, account, name string) (*T, kv.Index, error) {
	value, err := t.row(r, account, name)
	if err != nil || value.Revision == 0 {
		return nil, 0, err
	}
	record, err := t.decodeWithTags(r, account, name, value.Data)
	return record, value.Revision, err
}

// Get returns a record, or nil if the record does not exist.
func (t *Table[T]) Get(r Reader, account, name string) (*T, error) {
	record, _, err := t.Read(r, account, name)
	return record, err
}

// Load is like Get, and also conditions the commit on the row remaining unchanged or absent.
func (t *Table[T]) Load(tx Tx, name string) (*T, error) {
	record, revision, err := t.Read(tx.View, tx.Account, name)
	if key := t.Key(tx.Account, name); len(key) <= kv.MaxKeyLen {
		tx.Batch.IfRevision(key, revision)
	}
	return record, err
}

// exists reports whether a row exists, taking the transaction's earlier writes into account. It conditions the commit
// on the row's revision.
func (t *Table[T]) exists(tx Tx, name string) (bool, error) {
	value, err := t.row(tx.View, tx.Account, name)
	if err != nil {
		return false, err
	}
	key := t.Key(tx.Account, name)
	tx.Batch.IfRevision(key, value.Revision)
	for _, op := range slices.Backward(tx.Batch.Ops) {
		if bytes.Equal(op.Key, key) {
			return op.Kind == kv.OpPut, nil
		}
	}
	return value.Revision != 0, nil
}

// Put creates or replaces a record. If a new record exceeds the quota, the error has the kind errs.Limit.
func (t *Table[T]) Put(tx Tx, name string, record *T) error {
	value, err := t.Encode(record)
	if err != nil {
		return err
	}
	exists, err := t.exists(tx, name)
	if err != nil {
		return err
	}
	if !exists {
		if err := tx.Charge(t.Quota, 1); err != nil {
			return err
		}
	}
	// The writes below replace the transaction's earlier writes to the same keys.
	defer supersede(tx.Batch, len(tx.Batch.Ops))
	if !exists && t.EC2Tags != nil {
		tags.Put(tx.Batch, tx.Account, name, *t.EC2Tags(record))
	}
	tx.Batch.Put(t.Key(tx.Account, name), value)
	return nil
}

// Create puts the result of build. If the client token has been used before, Create returns the record of that call
// instead. If that record has been deleted since, Create returns only its name.
func (t *Table[T]) Create(
	tx Tx, token idempotency.Token, build func() (name string, record *T, err error),
) (name string, record *T, _ error) {
	made, repeated, err := token.Lookup(tx.View)
	if err != nil {
		return "", nil, err
	}
	if repeated {
		record, err = t.Get(tx.View, tx.Account, made[0])
		return made[0], record, err
	}
	if name, record, err = build(); err != nil {
		return "", nil, err
	}
	token.Record(tx.Batch, name)
	return name, record, t.Put(tx, name, record)
}

// Delete deletes a record if it exists.
func (t *Table[T]) Delete(tx Tx, name string) error {
	if exists, err := t.exists(tx, name); err != nil || !exists {
		return err
	}
	if err := tx.Charge(t.Quota, -1); err != nil {
		return err
	}
	defer supersede(tx.Batch, len(tx.Batch.Ops))
	tx.Batch.Delete(t.Key(tx.Account, name))
	if t.EC2Tags != nil {
		tags.Delete(tx.Batch, tx.Account, name)
	}
	return nil
}

// supersede drops each of the first n operations in b whose key a later operation also writes. A commit may change a
// key only once.
func supersede(b *kv.Batch, n int) {
	later := b.Ops[n:]
	b.Ops = append(slices.DeleteFunc(b.Ops[:n], func(old kv.Op) bool {
		return slices.ContainsFunc(later, func(op kv.Op) bool { return bytes.Equal(op.Key, old.Key) })
	}), later...)
}

// Range selects records of an account by name. The zero value selects all.
type Range struct {
	Prefix string
	From   string // inclusive lower bound on the name
	After  string // if set, list only names that sort after it
}

// Row is a record in a listing.
type Row[T any] struct {
	Name     string
	Record   *T
	Revision kv.Index
	Size     int // size of the stored value, in bytes
}

// List returns records of an account, sorted by name. An error ends the sequence.
func (t *Table[T]) List(v kv.View, account string, r Range) iter.Seq2[Row[T], error] {
	from := max(r.Prefix, r.From)
	if r.After != "" {
		from = max(from, r.After+"\x00")
	}
	bounds := kv.ScanOptions{Lower: t.Key(account, from), Upper: keys.PrefixEnd(t.Key(account, r.Prefix))}
	return func(yield func(Row[T], error) bool) {
		if bytes.Compare(bounds.Lower, bounds.Upper) >= 0 {
			return
		}
		it := v.Scan(bounds)
		var err error
		more := true
		for ok := it.First(); ok && more; ok = it.Next() {
			name := string(it.Key()[len(t.Prefix)+len(account):])
			row := Row[T]{Name: name, Revision: it.Revision(), Size: len(it.Value())}
			if row.Record, err = t.decodeWithTags(v, account, name, it.Value()); err != nil {
				break
			}
			more = yield(row, nil)
		}
		if err = errors.Join(err, it.Close()); err != nil && more {
			yield(Row[T]{}, err)
		}
	}
}

// Declaration returns the declaration of the table and of its quota.
func (t *Table[T]) Declaration() Declaration {
	var d Declaration
	if !t.Quota.IsZero() {
		d = Quotas(t.Quota)
	}
	d.Prefixes = append(d.Prefixes, t.Prefix)
	if t.Hosts {
		d.Hosts = controlstore.SharedByAccount(t.Prefix)
	}
	if t.Secrets != nil {
		d.Sealed = []SealedRows{{Prefix: t.Prefix, Rewrite: t.rewriteSecrets}}
	}
	if t.Resources != nil {
		d.Tagged = []Tagged{{Service: t.Service, Each: t.eachResource}}
	}
	if t.Authority != nil {
		d.Authority = append(d.Authority, AuthorityRows{Prefix: t.Prefix, Read: t.readAuthority})
	} else if t.NoAuthority {
		d.Authority = append(d.Authority, NoAuthority(t.Prefix)...)
	}
	if t.Usage != nil {
		d.Meters = []meter.Meter{{Prefix: t.Prefix, Read: t.readUsage}}
	}
	return d
}

func (t *Table[T]) rewriteSecrets(key, value []byte, visit func(string, *[]byte)) ([]byte, error) {
	record, err := t.Decode(value)
	if err != nil {
		return nil, err
	}
	for _, sealed := range t.Secrets(record) {
		if len(*sealed) > 0 {
			visit(string(key), sealed)
		}
	}
	return t.Encode(record)
}

func (t *Table[T]) eachResource(_ context.Context, v kv.View, account string, found func(string, tags.Set)) error {
	for row, err := range t.List(v, account, Range{}) {
		if err != nil {
			return err
		}
		t.Resources(row.Record, found)
	}
	return nil
}
