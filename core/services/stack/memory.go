package stack

import (
	"slices"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

const (
	// maxNestedMemory is the limit up to which nested stacks may exceed the account's budget while their ancestors hold
	// all of it.
	maxNestedMemory = controller.AccountMemory * 3 / 2
	// secretCopies is about how many copies of a secret a step makes.
	secretCopies = 8
)

// runCache keeps runs (the in-memory state of stack operations) between reconciliations, within the memory budget of
// each account. A run that is not kept is loaded again from the metadata store. A runCache is safe for concurrent use.
type runCache struct {
	budget *controller.Memory

	mu        sync.Mutex
	byAccount map[string]accountRuns
}

// accountRuns holds the entries of an account by stack ID.
type accountRuns map[string]cachedRun

// cachedRun is either a run, or a placeholder for a stack that is waiting for memory.
type cachedRun struct {
	run    *run   // nil while the phase waits
	memory int    // bytes that the run holds, or that the phase waits for
	parent string // stack ID
	phase  int
}

func (c cachedRun) held() int {
	if c.run == nil {
		return 0
	}
	return c.memory
}

// usedByOthers returns the bytes that the runs of other stacks hold.
func (all accountRuns) usedByOthers(id string) (used int) {
	for other, cached := range all {
		if other != id {
			used += cached.held()
		}
	}
	return used
}

// mayStart reports whether a stack's run may start. It may if it fits in the budget, or if it would otherwise wait
// forever: no other run holds memory, or it is a nested stack and all active runs are parents waiting for nested
// stacks.
func (all accountRuns) mayStart(id string, budget int) bool {
	if used := all.usedByOthers(id); used == 0 || used+all[id].memory <= budget {
		return true
	}
	if all[id].parent == "" {
		return false
	}
	isParent := map[string]bool{}
	for _, cached := range all {
		isParent[cached.parent] = true
	}
	for other, cached := range all {
		if cached.run != nil && !isParent[other] {
			return false
		}
	}
	return true
}

// get returns the run of a stack, or nil. waiting indicates that the given phase still waits for memory.
func (c *runCache) get(k key, phase int) (r *run, waiting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.byAccount[k.account]
	cached, ok := all[k.id]
	waiting = ok && cached.run == nil && cached.phase == phase && !all.mayStart(k.id, c.budget.Unreserved(k.account))
	return cached.run, waiting
}

// set replaces an entry. The caller holds c.mu.
func (c *runCache) set(k key, cached cachedRun) {
	all := c.byAccount[k.account]
	c.budget.Retain(k.account, cached.held()-all[k.id].held())
	all[k.id] = cached
}

// close returns all memory to the budget. The controller must have stopped.
func (c *runCache) close() {
	for account, all := range c.byAccount {
		for id := range all {
			c.remove(key{account, id})
		}
	}
}

func (c *runCache) remove(k key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.budget.Retain(k.account, -c.byAccount[k.account][k.id].held())
	delete(c.byAccount[k.account], k.id)
	if len(c.byAccount[k.account]) == 0 {
		delete(c.byAccount, k.account)
	}
}

// admit stores a new run if it may start. Otherwise the run must be dropped, and its stack waits for memory.
func (c *runCache) admit(k key, r *run) bool {
	r.templateMemory = r.estimateMemory()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byAccount[k.account] == nil {
		c.byAccount[k.account] = accountRuns{}
	}
	all := c.byAccount[k.account]
	cached := cachedRun{memory: r.templateMemory, parent: idIn(r.stack.Parent), phase: r.stack.Phase}
	// Store a placeholder first, from which mayStart reads the memory needed.
	c.set(k, cached)
	if !all.mayStart(k.id, c.budget.Unreserved(k.account)) {
		return false
	}
	if used := all.usedByOthers(k.id); used > 0 && used+cached.memory > maxNestedMemory && r.stack.advancing() {
		r.failure = "The parents of nested stacks hold all of the account's memory. Use smaller templates."
	}
	cached.run = r
	c.set(k, cached)
	return true
}

// countSecrets adds the secrets of an admitted run to its memory. If they do not fit, the next round reads them again.
func (c *runCache) countSecrets(k key, r *run) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.byAccount[k.account]
	cached := all[k.id]
	cached.memory = r.templateMemory + secretCopies*int(r.secretBytes.Load())
	if used := all.usedByOthers(k.id); used > 0 && used+cached.memory > c.budget.Unreserved(k.account) {
		cached.memory = r.templateMemory
		for _, t := range r.order {
			t.secrets = nil
		}
	}
	c.set(k, cached)
}

// estimateMemory returns about how many bytes a run takes by the end of its phase, without secrets.
func (r *run) estimateMemory() (size int) {
	if r.graph != nil {
		size = r.version.parsed.Memory()
		for _, spec := range r.graph.specs {
			size += 2 * spec.memory() // its resource gets a copy
		}
	}
	for _, t := range r.order {
		for _, p := range append(slices.Clip(t.Obsolete), t.Current, t.Former) {
			if p != nil {
				size += p.Spec.memory() + p.Previous.memory() + template.Memory(p.Attributes)
			}
		}
	}
	return size + len(r.version.Body.Original) + len(r.version.Body.Processed)
}

func (s *Spec) memory() int {
	if s == nil {
		return 0
	}
	return template.Memory([]any{s.Properties, s.Masked, s.Metadata, s.CreationPolicy, s.UpdatePolicy})
}
