// Package accountcache decides which accounts a service has in memory.
//
// A service cannot cache the rows of all accounts, so it loads an account on demand. Commits continue during the load,
// so the loaded snapshot may be older or newer than the state in memory. The Cache shares one load between all callers
// and passes it the commits that arrived since it began. Over the size limit, it evicts accounts with the CLOCK
// algorithm, but never one that a caller has pinned. The service holds the rows themselves.
package accountcache

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	maxLoads = 8 // accounts that are read at a time

	// LoadTimeout limits a load. A load does not use a request's context, because other requests may wait for the same
	// load.
	LoadTimeout = 30 * time.Second
)

// Cache holds the accounts that are loaded or being loaded. Set the fields before the first use. The service's lock
// guards the Cache: unless a method says otherwise, hold it for writing.
type Cache struct {
	// Lock locks the service's state for writing. The service applies commits under the same lock.
	Lock sync.Locker
	// Limit is the total weight (a cost defined by the service) above which Trim evicts accounts.
	Limit int
	// MaxWeight is the most that an account counts for. Otherwise a few large accounts would displace all others and
	// each other, and be read again for each request.
	MaxWeight int
	// Read reads a snapshot of an account without the lock, and returns once the service has applied all commits that
	// the snapshot includes.
	Read func(ctx context.Context, account string) (Merge, error)
	// Drop removes the rows of an account from the service's state, even after a load that has failed.
	Drop func(*Account)
	// Keep, if not nil, reports whether an account must stay.
	Keep func(account string) bool

	accounts map[string]*Account
	loading  map[*Account][]kv.Event // the commits since each load began
	queue    []*Account              // the loaded accounts, in the order in which Trim visits them
	slots    chan struct{}           // has an element for each account that is being read
	weight   int
}

// Merge adds a snapshot to the service's state, under the lock, and returns the weight of the account. missed has the
// commits that the service has applied since the load began.
type Merge func(a *Account, missed []kv.Event) (weight int, err error)

// Account is an account that is loaded or being loaded.
type Account struct {
	ID    string
	Value any // the service's cached data for the account

	loaded bool
	weight int
	done   chan struct{} // closed when the load has ended
	err    error         // error of the load; valid once done is closed
	used   atomic.Bool   // accessed since Trim last visited it
	pins   atomic.Int32
}

// Touch records a use, which saves the account from the next visit of Trim. It needs no lock, and a may be nil.
func (a *Account) Touch() {
	if a != nil && !a.used.Load() { // a write would make the cores contend for the cache line
		a.used.Store(true)
	}
}

// Pin prevents the account's eviction until Unpin. A read lock is sufficient.
func (a *Account) Pin() { a.pins.Add(1) }

// Unpin undoes Pin or Load. It needs no lock.
func (a *Account) Unpin() { a.pins.Add(-1) }

// Weight returns the weight of the account without regard to Cache.MaxWeight.
func (a *Account) Weight() int { return a.weight }

// Get returns an account if it is loaded, or nil. A read lock is sufficient.
func (c *Cache) Get(account string) *Account {
	if a := c.accounts[account]; a != nil && a.loaded {
		return a
	}
	return nil
}

// Follows reports whether an account is loaded or being loaded. A read lock is sufficient.
func (c *Cache) Follows(account string) bool { return c.accounts[account] != nil }

// Len returns the number of accounts that are loaded or being loaded. A read lock is sufficient.
func (c *Cache) Len() int { return len(c.accounts) }

// Weight returns the total weight of the cached accounts. A read lock is sufficient.
func (c *Cache) Weight() int { return c.weight }

// Admit returns an account, which counts as loaded from now on. It is for a service that reads the rows by itself.
func (c *Cache) Admit(account string) *Account {
	a := c.accounts[account]
	if a == nil {
		a = c.add(account)
		a.loaded, c.queue = true, append(c.queue, a)
		close(a.done)
	}
	return a
}

func (c *Cache) add(account string) *Account {
	if c.accounts == nil {
		c.accounts, c.loading = map[string]*Account{}, map[*Account][]kv.Event{}
		c.slots = make(chan struct{}, maxLoads)
	}
	a := &Account{ID: strings.Clone(account), done: make(chan struct{})} // the id may share memory with a request
	c.accounts[a.ID] = a
	return a
}

// Grow changes the weight of an account. It does nothing unless the account is loaded.
func (c *Cache) Grow(account string, by int) {
	if a := c.Get(account); a != nil {
		c.weight += min(a.weight+by, c.MaxWeight) - min(a.weight, c.MaxWeight)
		a.weight += by
	}
}

// Applied tells the loads in progress of a commit that the service has applied, and calls Trim.
func (c *Cache) Applied(ev kv.Event) {
	for a, earlier := range c.loading {
		c.loading[a] = append(earlier, ev)
	}
	c.Trim()
}

// Load loads an account, or waits for the caller that does, and returns the account pinned. The caller must not hold
// the lock. After an error nothing is pinned, and the next call reads again.
func (c *Cache) Load(account string) (*Account, error) {
	c.Lock.Lock()
	a := c.accounts[account]
	first := a == nil
	if first {
		a = c.add(account)
		c.loading[a] = nil
	}
	a.Pin()
	c.Lock.Unlock()
	if first {
		merge, err := c.read(a.ID)
		c.finish(a, merge, err)
	}
	<-a.done
	if a.err != nil {
		return nil, a.err
	}
	return a, nil
}

func (c *Cache) read(account string) (Merge, error) {
	ctx, cancel := context.WithTimeout(context.Background(), LoadTimeout)
	defer cancel()
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
		return c.Read(ctx, account)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// finish ends a load with the result of read.
func (c *Cache) finish(a *Account, merge Merge, err error) {
	c.Lock.Lock()
	defer c.Lock.Unlock()
	defer close(a.done)
	weight, missed := 0, c.loading[a]
	delete(c.loading, a)
	if err == nil {
		weight, err = merge(a, missed)
	}
	a.err = err
	if err != nil {
		c.drop(a)
		return
	}
	a.loaded, c.queue = true, append(c.queue, a)
	c.Grow(a.ID, weight)
	c.Trim()
}

// Trim drops accounts until the weight is within the limit, or a single account is left. An account that was used since
// the last visit gets a second chance.
func (c *Cache) Trim() {
	c.visit(func() bool { return len(c.queue) > 1 && c.weight > c.Limit })
}

// Forget removes a loaded account whose last row was deleted, without a call of Drop. Such accounts weigh nothing, so
// they never make Trim drop anything.
func (c *Cache) Forget(a *Account) {
	delete(c.accounts, a.ID)
	c.queue = slices.DeleteFunc(c.queue, func(other *Account) bool { return other == a })
}

// Clear drops all accounts that are neither pinned nor kept.
func (c *Cache) Clear() {
	c.visit(func() bool { return len(c.queue) > 0 })
}

// visit runs the CLOCK sweep while more returns true, for at most two passes. It evicts accounts that are not recently
// used, pinned or kept.
func (c *Cache) visit(more func() bool) {
	for n := 2 * len(c.queue); n > 0 && more(); n-- {
		a := c.queue[0]
		c.queue[0], c.queue = nil, c.queue[1:]
		if a.used.Swap(false) || a.pins.Load() > 0 || c.Keep != nil && c.Keep(a.ID) {
			c.queue = append(c.queue, a)
		} else {
			c.drop(a)
		}
	}
}

func (c *Cache) drop(a *Account) {
	c.Grow(a.ID, -a.weight)
	delete(c.accounts, a.ID)
	c.Drop(a)
	a.Value = nil // free the data, because callers of Touch may still hold a
}
