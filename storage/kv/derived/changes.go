package derived

import (
	"iter"
	"strings"

	"github.com/RaduBerinde/btreemap"
)

// changeMap is a sorted map. It is an interface because Go compiles the methods of a generic type again in every
// package that can reach the type through exported ones, and half of all packages reach a Table.
type changeMap interface {
	Get(key string) (_ string, value []byte, ok bool)
	ReplaceOrInsert(key string, value []byte) (_ string, old []byte, had bool)
	Delete(key string) (_ string, old []byte, had bool)
	Clear(keepNodes bool)

	all() iter.Seq2[string, []byte]
	// first returns the first change whose key is at least from. The key is "" if there is none or it lacks the prefix.
	first(prefix, from string) (key string, value []byte)
}

type changeTree struct {
	*btreemap.BTreeMap[string, []byte]
}

func newChangeMap() changeMap { return changeTree{btreemap.New[string, []byte](16, strings.Compare)} }

func (t changeTree) all() iter.Seq2[string, []byte] {
	return t.Ascend(btreemap.Min[string](), btreemap.Max[string]())
}

func (t changeTree) first(prefix, from string) (key string, value []byte) {
	t.AscendFunc(btreemap.GE(from), btreemap.Max[string](), func(k string, v []byte) bool {
		if strings.HasPrefix(k, prefix) {
			key, value = k, v
		}
		return false
	})
	return key, value
}
