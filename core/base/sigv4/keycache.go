package sigv4

import (
	"crypto/subtle"
	"strings"
	"sync"
	"time"
)

// keyCache caches signing keys, because deriving a key costs four HMACs and a client uses the same key all day. The
// cache has two generations. When the young generation is full or has reached generationTime, it becomes the old one,
// and entries that are used again move to the new young generation. So the cache is bounded, and new keys evict those
// of past days, expired sessions and deleted users.
type keyCache struct {
	size int // size of one generation

	mu struct {
		sync.RWMutex
		young, old map[keyID]*keyEntry
		rotated    time.Time // when the young generation began
	}
}

const generationTime = 5 * time.Minute

type keyID struct{ accessKeyID, date, region, service string }

// keyEntry holds its own copies of the strings in its id. Verified uses these copies instead of the request's strings.
type keyEntry struct {
	keyID
	secret string
	key    [32]byte
}

func newKeyCache(size int) *keyCache {
	c := &keyCache{size: max(1, size/2)}
	c.mu.young = make(map[keyID]*keyEntry)
	return c
}

// get returns the entry of id for secret, and derives it if necessary. If fresh is true, the entry is not cached yet.
// The caller calls put only after the entry has verified a signature, so that unauthenticated clients cannot evict the
// keys of users.
func (c *keyCache) get(id keyID, secret string) (e *keyEntry, fresh bool) {
	c.mu.RLock()
	e = c.mu.young[id]
	young := e != nil
	if !young {
		e = c.mu.old[id]
	}
	c.mu.RUnlock()
	if e != nil && subtle.ConstantTimeCompare([]byte(e.secret), []byte(secret)) == 1 {
		// An entry of the old generation counts as fresh, so that put moves it to the young one.
		return e, !young
	}
	return &keyEntry{
		keyID: keyID{
			accessKeyID: strings.Clone(id.accessKeyID),
			date:        strings.Clone(id.date),
			region:      strings.Clone(id.region),
			service:     strings.Clone(id.service),
		},
		secret: strings.Clone(secret),
		key:    DeriveKey(secret, id.date, id.region, id.service),
	}, true
}

// put adds e to the cache.
func (c *keyCache) put(e *keyEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.young[e.keyID] == e {
		return
	}
	if len(c.mu.young) >= c.size || time.Since(c.mu.rotated) >= generationTime {
		c.mu.old, c.mu.young, c.mu.rotated = c.mu.young, make(map[keyID]*keyEntry), time.Now()
	}
	c.mu.young[e.keyID] = e
}
