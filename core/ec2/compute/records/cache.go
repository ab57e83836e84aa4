package records

import (
	"sync"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// recordCache keeps decoded records by the revision of their rows, so that a listing does not decode unchanged rows
// again. It never returns stale records: the caller reads the rows and their revisions from its view, and the cache is
// only asked for the record of that revision. The records are shared and must not be changed.
type recordCache[T any] struct {
	mu         sync.Mutex
	young, old map[string]cachedRecord[T]
}

type cachedRecord[T any] struct {
	rev kv.Index
	v   T
}

// cacheSize is how many records the map young holds. When it is full, it replaces old, so the records that were not
// used recently are dropped.
const cacheSize = 16384

func (m *recordCache[T]) get(key []byte, rev kv.Index) (v T, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e, ok := m.young[string(key)]
	if !ok {
		if e, ok = m.old[string(key)]; ok && e.rev == rev {
			m.put(string(key), e)
		}
	}
	return e.v, ok && e.rev == rev
}

func (m *recordCache[T]) set(key []byte, rev kv.Index, v T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.put(string(key), cachedRecord[T]{rev, v})
}

// size returns the number of all records in the cache.
func (m *recordCache[T]) size() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.young) + len(m.old)
}

// drop removes the record of a deleted row.
func (m *recordCache[T]) drop(key []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.young, string(key))
	delete(m.old, string(key))
}

func (m *recordCache[T]) put(key string, e cachedRecord[T]) {
	if len(m.young) >= cacheSize || m.young == nil {
		m.young, m.old = make(map[string]cachedRecord[T]), m.young
	}
	m.young[key] = e
}
