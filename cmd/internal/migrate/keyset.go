package migrate

import (
	"hash/maphash"
	"slices"
	"sync"
)

// KeySet is a set of keys that needs about 12 bytes for each. It keeps 80 bits of hashes with random seeds, so a source
// cannot choose keys that collide. The zero value is empty, and safe for concurrent use.
type KeySet struct {
	mu     sync.Mutex
	seeds  [2]maphash.Seed
	hashes map[uint16][]uint64 // sorted
}

// Add adds a key, and reports whether the key is new.
func (s *KeySet) Add(key string) bool { return !s.find(key, true) }

// Has reports whether a key was added.
func (s *KeySet) Has(key string) bool { return s.find(key, false) }

func (s *KeySet) find(key string, add bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hashes == nil {
		s.hashes, s.seeds = map[uint16][]uint64{}, [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	}
	high, low := uint16(maphash.String(s.seeds[0], key)), maphash.String(s.seeds[1], key)
	i, found := slices.BinarySearch(s.hashes[high], low)
	if add && !found {
		s.hashes[high] = slices.Insert(s.hashes[high], i, low)
	}
	return found
}
