package xl

import (
	"cmp"
	"errors"
	"fmt"
	"iter"

	"github.com/tinylib/msgp/msgp"
)

// decoder reads MessagePack without copying. After the first error, all methods return zero values.
type decoder struct {
	rest []byte
	err  error
}

func decode[T any](d *decoder, read func([]byte) (T, []byte, error)) (value T) {
	if d.err == nil {
		value, d.rest, d.err = read(d.rest)
	}
	return value
}

func (d *decoder) fail(err error) { d.err = cmp.Or(d.err, err) }

func (d *decoder) skip() {
	if d.err == nil {
		d.rest, d.err = msgp.Skip(d.rest)
	}
}

// null skips the next value if it is nil.
func (d *decoder) null() bool {
	if !msgp.IsNil(d.rest) {
		return false
	}
	d.skip()
	return true
}

func (d *decoder) int() int64 { return decode(d, msgp.ReadInt64Bytes) }

// bytes reads a string, binary data or nil.
func (d *decoder) bytes() []byte {
	switch {
	case d.null():
		return nil
	case msgp.NextType(d.rest) == msgp.StrType:
		return decode(d, msgp.ReadStringZC)
	}
	return decode(d, msgp.ReadBytesZC)
}

func (d *decoder) uuid() (id [16]byte) {
	if b := d.bytes(); len(b) == len(id) {
		return [16]byte(b)
	}
	d.fail(errors.New("an ID does not have 16 bytes"))
	return id
}

// count reads the header of an array or a map with at most limit elements. Nil has none.
func (d *decoder) count(header func([]byte) (uint32, []byte, error), limit int) int {
	if d.null() {
		return 0
	}
	n := int(decode(d, header))
	if n > limit || n > len(d.rest) {
		d.fail(fmt.Errorf("a list of %d elements is too long", n))
		return 0
	}
	return n
}

// fields yields the keys of a map. The caller must read or skip each value.
func (d *decoder) fields() iter.Seq[[]byte] {
	const maxFields = 2048
	return func(yield func([]byte) bool) {
		for range d.count(msgp.ReadMapHeaderBytes, maxFields) {
			if name := d.bytes(); d.err != nil || !yield(name) {
				return
			}
		}
	}
}

func (d *decoder) ints(limit int) []int64 {
	all := make([]int64, d.count(msgp.ReadArrayHeaderBytes, limit))
	for i := range all {
		all[i] = d.int()
	}
	return all
}
