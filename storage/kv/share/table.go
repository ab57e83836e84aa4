package share

import (
	"hash/maphash"
	"iter"
)

// A Copy tracks thousands of rows for which it stores only a hash. The containers in this file avoid per-item pointers,
// so they are compact and the garbage collector need not scan them.

// ref is the index of an item in a slab. The zero value refers to nothing.
type ref uint32

const chunkLen = 128

// slab holds items that never move. The zero value is empty.
type slab[T any] struct {
	chunks []*[chunkLen]T
	last   ref
	free   []ref
}

func (s *slab[T]) at(r ref) *T { return &s.chunks[r/chunkLen][r%chunkLen] }

func (s *slab[T]) len() int { return int(s.last) - len(s.free) }

func (s *slab[T]) add(item T) (r ref) {
	if n := len(s.free) - 1; n >= 0 {
		r, s.free = s.free[n], s.free[:n]
	} else {
		s.last++
		if r = s.last; int(r/chunkLen) == len(s.chunks) {
			s.chunks = append(s.chunks, new([chunkLen]T))
		}
	}
	*s.at(r) = item
	return r
}

func (s *slab[T]) remove(r ref) { *s.at(r), s.free = *new(T), append(s.free, r) }

// interned holds each string once, for as long as the string has users. The empty string has the ref 0.
type interned struct {
	refs  map[string]ref
	items slab[internedString]
}

type internedString struct {
	text  string
	users int
}

func (in *interned) text(r ref) string {
	if r == 0 {
		return ""
	}
	return in.items.at(r).text
}

func (in *interned) acquire(text []byte) ref {
	if len(text) == 0 {
		return 0
	}
	r := in.refs[string(text)]
	if r == 0 {
		if in.refs == nil {
			in.refs = map[string]ref{}
		}
		r = in.items.add(internedString{text: string(text)})
		in.refs[in.text(r)] = r
	}
	in.items.at(r).users++
	return r
}

func (in *interned) release(r ref) {
	if r == 0 {
		return
	}
	item := in.items.at(r)
	if item.users--; item.users == 0 {
		delete(in.refs, item.text)
		in.items.remove(r)
	}
}

// suffixLen is how many bytes at the end of a key are not interned. Most keys differ only in an id at their end.
const suffixLen = 19

// table is a compact hash map from row keys to values, with interned key prefixes.
type table[V any] struct {
	seed     maphash.Seed
	byHash   map[uint32]ref // the first entry with each hash
	entries  slab[entry[V]]
	prefixes interned
}

type entry[V any] struct {
	value        V
	prefix, next ref // next is the next entry with the same hash
	length       uint8
	suffix       [suffixLen]byte
}

func newTable[V any]() table[V] { return table[V]{seed: maphash.MakeSeed(), byHash: map[uint32]ref{}} }

func (t *table[V]) at(r ref) *V { return &t.entries.at(r).value }

func (t *table[V]) hash(key []byte) uint32 { return uint32(maphash.Bytes(t.seed, key)) }

func (t *table[V]) appendKey(to []byte, r ref) []byte {
	e := t.entries.at(r)
	return append(append(to, t.prefixes.text(e.prefix)...), e.suffix[:e.length]...)
}

// find returns the entry for key, or 0 if there is none.
func (t *table[V]) find(key []byte) ref {
	r, cut := t.byHash[t.hash(key)], max(0, len(key)-suffixLen)
	for ; r != 0; r = t.entries.at(r).next {
		e := t.entries.at(r)
		if string(e.suffix[:e.length]) == string(key[cut:]) && t.prefixes.text(e.prefix) == string(key[:cut]) {
			break
		}
	}
	return r
}

// insert is like find, but adds a missing key, which must not be empty.
func (t *table[V]) insert(key []byte) ref {
	r := t.find(key)
	if r == 0 {
		hash, cut := t.hash(key), max(0, len(key)-suffixLen)
		e := entry[V]{prefix: t.prefixes.acquire(key[:cut]), next: t.byHash[hash]}
		e.length = uint8(copy(e.suffix[:], key[cut:]))
		r = t.entries.add(e)
		t.byHash[hash] = r
	}
	return r
}

func (t *table[V]) remove(r ref) {
	hash := t.hash(t.appendKey(make([]byte, 0, 128), r))
	first := t.byHash[hash]
	link := &first
	for *link != r {
		link = &t.entries.at(*link).next
	}
	*link = t.entries.at(r).next
	t.byHash[hash] = first
	if first == 0 {
		delete(t.byHash, hash)
	}
	t.prefixes.release(t.entries.at(r).prefix)
	t.entries.remove(r)
}

// all returns the keys and values in no order. A key is valid until the next one.
func (t *table[V]) all() iter.Seq2[[]byte, V] {
	return func(yield func([]byte, V) bool) {
		var key []byte
		for r := ref(1); r <= t.entries.last; r++ {
			// A free slot has an empty key.
			if key = t.appendKey(key[:0], r); len(key) > 0 && !yield(key, *t.at(r)) {
				return
			}
		}
	}
}
