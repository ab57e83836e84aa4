package share

import (
	"iter"

	"github.com/RaduBerinde/btreemap"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// view is a snapshot of a Copy.
type view struct {
	rows  *btreemap.BTreeMap[string, kv.Value]
	index kv.Index
}

func (v view) Index() kv.Index { return v.index }
func (v view) Close() error    { return nil }

func (v view) Get(key []byte) (kv.Value, error) {
	_, value, ok := v.rows.Get(string(key))
	if !ok {
		return value, kv.ErrNotFound
	}
	return value, nil
}

func (v view) Scan(o kv.ScanOptions) kv.Iterator {
	it := &iterator{view: v, lower: string(o.Lower), upper: string(o.Upper)}
	if o.Upper == nil {
		last, _, _ := v.rows.Max()
		it.upper = last + "\x00"
	}
	return it
}

type iterator struct {
	view
	lower, upper string
	key          string
	value        kv.Value
	valid        bool
}

// moveTo moves to the first of rows, or else to the position end.
func (it *iterator) moveTo(rows iter.Seq2[string, kv.Value], end string) bool {
	it.key, it.valid = end, false
	for it.key, it.value = range rows {
		it.valid = true
		break
	}
	return it.valid
}

func (it *iterator) from(key string) bool {
	return it.moveTo(it.rows.Ascend(btreemap.GE(max(key, it.lower)), btreemap.LT(it.upper)), it.upper)
}

func (it *iterator) before(key string) bool {
	return it.moveTo(it.rows.Descend(btreemap.LT(min(key, it.upper)), btreemap.GE(it.lower)), "")
}

func (it *iterator) First() bool            { return it.from("") }
func (it *iterator) Last() bool             { return it.before(it.upper) }
func (it *iterator) Next() bool             { return it.from(it.key + "\x00") }
func (it *iterator) Prev() bool             { return it.before(it.key) }
func (it *iterator) SeekGE(key []byte) bool { return it.from(string(key)) }
func (it *iterator) SeekLT(key []byte) bool { return it.before(string(key)) }
func (it *iterator) Valid() bool            { return it.valid }
func (it *iterator) Key() []byte            { return []byte(it.key) }
func (it *iterator) Value() []byte          { return it.value.Data }
func (it *iterator) Revision() kv.Index     { return it.value.Revision }
