package tags

import (
	"context"
	"errors"
	"fmt"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// RowPrefix is the prefix of all rows of this package.
const RowPrefix = "tag.r"

const schema = 1

func row(account, id string) []byte {
	return append(append([]byte(RowPrefix), account...), id...) // all account ids have the same length
}

// Put adds the tags of a new resource to the batch that creates it.
func Put(b *kv.Batch, account, id string, s Set) {
	if len(s) > 0 {
		b.Put(row(account, id), encode(s))
	}
}

// Delete adds the removal of a resource's tags to the batch that removes it.
func Delete(b *kv.Batch, account, id string) { b.Delete(row(account, id)) }

// Reader reads a row. kv.View implements Reader.
type Reader interface {
	Get(key []byte) (kv.Value, error)
}

// Of returns the tags of one resource.
func Of(v Reader, account, id string) (Set, error) {
	s, _, err := read(v, account, id)
	return s, err
}

func read(v Reader, account, id string) (Set, kv.Index, error) {
	val, err := v.Get(row(account, id))
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return nil, 0, nil
	case err != nil:
		return nil, 0, err
	}
	s, err := Decode(val.Data)
	return s, val.Revision, err
}

// All returns the tags of every tagged resource of an account whose id begins with prefix, such as "vpc-". The map's
// keys are the ids.
func All(v kv.View, account, prefix string) (_ map[string]Set, err error) {
	lower := row(account, prefix)
	it := v.Scan(kv.ScanOptions{Lower: lower, Upper: keys.PrefixEnd(lower)})
	defer func() { err = errors.Join(err, it.Close()) }()
	all := make(map[string]Set)
	skip := len(RowPrefix) + len(account)
	for ok := it.First(); ok; ok = it.Next() {
		s, err := Decode(it.Value())
		if err != nil {
			return nil, err
		}
		all[string(it.Key()[skip:])] = s
	}
	return all, nil
}

// EachResource calls found for each tagged resource of an account, with its type and id as in an ARN: "vpc/vpc-1".
func EachResource(_ context.Context, v kv.View, account string, found func(resource string, tags Set)) error {
	c := NewCursor(v, account)
	err := c.Each("", func(id string, s Set) bool {
		if kind, ok := ids.KindOf(id); ok {
			found(kind.Names().Type+"/"+id, s)
		}
		return true
	})
	return errors.Join(err, c.Close())
}

func encode(s Set) []byte {
	b := msgp.AppendArrayHeader([]byte{schema}, uint32(2*len(s)))
	for _, t := range s {
		b = msgp.AppendString(msgp.AppendString(b, t.Key), t.Value)
	}
	return b
}

var errRecord = errors.New("tags: malformed record")

// Decode returns the tags in the value of a row.
func Decode(data []byte) (Set, error) {
	if len(data) == 0 || data[0] != schema {
		return nil, fmt.Errorf("%w: schema", errRecord)
	}
	n, rest, err := msgp.ReadArrayHeaderBytes(data[1:])
	if err != nil || int64(n) > int64(len(rest)) {
		return nil, fmt.Errorf("%w: length: %w", errRecord, err)
	}
	s := make(Set, n/2)
	for i := range s {
		if s[i].Key, rest, err = msgp.ReadStringBytes(rest); err != nil {
			return nil, fmt.Errorf("%w: key: %w", errRecord, err)
		}
		if s[i].Value, rest, err = msgp.ReadStringBytes(rest); err != nil {
			return nil, fmt.Errorf("%w: value: %w", errRecord, err)
		}
	}
	return s, nil
}

// SetReserved adds to b a change to a reserved tag, which only the server can set. An empty value removes the tag.
func SetReserved(v kv.View, b *kv.Batch, account, id string, t Tag) error {
	s, revision, err := read(v, account, id)
	// nil removes the tag whatever its value.
	s = s.without(t.Key, nil)
	if t.Value != "" {
		s = s.with(t)
	}
	b.IfRevision(row(account, id), revision)
	Put(b, account, id, s)
	if len(s) == 0 {
		Delete(b, account, id)
	}
	return err
}
