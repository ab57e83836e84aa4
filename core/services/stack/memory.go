package stack

import "sync"

const (
	// maxAccountMemory is for the parsed templates and the secrets of an account's operations, which may wait for
	// hours.
	maxAccountMemory = 384 << 20
	// secretCopies is about how many copies of a secret a step makes.
	secretCopies = 8
)

// runCache keeps runs between their rounds, within the memory budget of each account. A run that is not kept is loaded
// again from the metadata store. A runCache is safe for concurrent use.
type runCache struct {
	mu        sync.Mutex
	byAccount map[string]map[string]cachedRun // by stack ID
}

// cachedRun is either a run, or the note that a phase waits for memory.
type cachedRun struct {
	run    *run
	memory int // bytes that run holds

	phase    int
	waitsFor int // bytes
}

// take removes the entry of a stack, and returns it.
func (c *runCache) take(k key) cachedRun {
	c.mu.Lock()
	defer c.mu.Unlock()
	cached := c.byAccount[k.account][k.id]
	delete(c.byAccount[k.account], k.id)
	if len(c.byAccount[k.account]) == 0 {
		delete(c.byAccount, k.account)
	}
	return cached
}

func (c *runCache) put(k key, cached cachedRun) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byAccount[k.account] == nil {
		c.byAccount[k.account] = map[string]cachedRun{}
	}
	c.byAccount[k.account][k.id] = cached
}

// fits reports whether an account's budget has size bytes left. A single run always fits.
func (c *runCache) fits(account string, size int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	used := 0
	for _, cached := range c.byAccount[account] {
		used += cached.memory
	}
	return used == 0 || used+size <= maxAccountMemory
}

// admit reports whether a new run may start. Otherwise the run must be dropped, and its stack waits for memory.
// Rollbacks and deletions never wait.
func (c *runCache) admit(k key, r *run) bool {
	if r.graph == nil {
		return true
	}
	var values []any
	for _, spec := range r.graph.specs {
		values = append(values, spec.Properties, spec.Masked, spec.Metadata)
	}
	r.templateMemory = r.version.parsed.Memory(values...)
	switch {
	case !r.stack.advancing() || c.fits(k.account, r.templateMemory):
		return true
	case r.stack.Parent != "": // would wait forever for the memory of its own ancestors
		r.failure = "The account has too many operations with large templates in progress. Try again later."
		return true
	}
	c.put(k, cachedRun{phase: r.stack.Phase, waitsFor: r.templateMemory})
	return false
}

// keep stores a run until its next round. If its secrets do not fit, that round reads them again.
func (c *runCache) keep(k key, r *run) {
	memory := r.templateMemory + secretCopies*int(r.secretBytes.Load())
	if !c.fits(k.account, memory) {
		memory = r.templateMemory
		for _, t := range r.order {
			t.secrets = nil
		}
	}
	c.put(k, cachedRun{run: r, memory: memory})
}
