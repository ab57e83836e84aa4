package autoscaling

import (
	"sync"
	"time"
)

// healthCacheTTL is how long a group's cached health results are valid.
const healthCacheTTL = time.Minute

// healthCache caches which instances have passed EC2's health checks and have not changed since, so that a review (a
// reconciliation pass) of a large group reads only the others. It is keyed by account ID plus group name.
type healthCache struct {
	mu     sync.Mutex
	groups map[string]*groupHealth
}

type groupHealth struct {
	healthy map[string]bool // keyed by instance; only the reviews of the group use the map
	changed map[string]bool // since the last call of begin
	expires time.Time
}

// begin returns the instances that are known to be healthy. The review may add to them. It must read the metadata store
// only after this call: a later change is then noted for the next review.
func (h *healthCache) begin(key string) map[string]bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.groups[key]
	if g == nil || time.Now().After(g.expires) {
		g = &groupHealth{map[string]bool{}, map[string]bool{}, time.Now().Add(healthCacheTTL)}
		if h.groups == nil {
			h.groups = map[string]*groupHealth{}
		}
		h.groups[key] = g
	}
	for id := range g.changed {
		delete(g.healthy, id)
	}
	clear(g.changed)
	return g.healthy
}

// markChanged records that an instance or its host has changed.
func (h *healthCache) markChanged(key, instance string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if g := h.groups[key]; g != nil {
		g.changed[instance] = true
	}
}

func (h *healthCache) forget(key string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.groups, key)
}

func (h *healthCache) clear() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.groups = nil
}
