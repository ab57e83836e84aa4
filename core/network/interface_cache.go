package network

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// loadTimeout limits the reading of an account's interfaces.
const loadTimeout = 30 * time.Second

// interfaceCache decides which accounts have their interfaces in an interfaceSet. Once loaded, an account has all its
// interfaces there, as of the same commit as the rest of the state. Service.mu guards the cache.
type interfaceCache struct {
	nics     *interfaceSet
	limit    int // of interfaces and accounts together
	accounts map[string]*cachedAccount
	loading  map[*cachedAccount]map[string]bool // the interfaces that were deleted since each load began
	queue    []*cachedAccount                   // the loaded accounts, in the order in which evict visits them
}

type cachedAccount struct {
	id     string
	loaded bool
	done   chan struct{} // closed when the load has ended
	err    error         // of the load; valid once done is closed
	used   atomic.Bool   // since the last visit of evict
	pins   atomic.Int32  // the callers that have asked for the load and have yet to lock the state
}

func newInterfaceCache(nics *interfaceSet, limit int) *interfaceCache {
	return &interfaceCache{nics: nics, limit: limit, accounts: map[string]*cachedAccount{},
		loading: map[*cachedAccount]map[string]bool{}}
}

func (c *interfaceCache) put(id string, data []byte, rev kv.Index) error {
	if c.accounts[controlstore.Field("a")(nil, data)] == nil {
		return nil
	}
	defer c.evict()
	return c.nics.put(id, data, rev)
}

func (c *interfaceCache) remove(id string) {
	for _, deleted := range c.loading {
		deleted[id] = true
	}
	c.nics.remove(id)
}

// lacks reports whether an account has yet to be loaded, and otherwise notes the use. A lock for reading is enough.
func (c *interfaceCache) lacks(account string) bool {
	a := c.accounts[account]
	if a == nil || !a.loaded {
		return account != ""
	}
	a.used.Store(true)
	return false
}

// evict drops accounts by the clock algorithm until the cache is within its limit, or has a single account.
func (c *interfaceCache) evict() {
	for n := 2 * len(c.queue); n > 0 && len(c.queue) > 1 && len(c.nics.byID)+len(c.queue) > c.limit; n-- {
		a := c.queue[0]
		if c.queue = c.queue[1:]; a.used.Swap(false) || a.pins.Load() > 0 {
			c.queue = append(c.queue, a)
		} else {
			c.drop(a)
		}
	}
}

func (c *interfaceCache) drop(a *cachedAccount) {
	for _, k := range slices.Backward(slices.Clone(c.nics.ofAccount.of(a.id).slots)) {
		c.nics.removeSlot(k)
	}
	delete(c.accounts, a.id)
}

// finish ends a load with the result of readInterfaces. A commit that was applied meanwhile has precedence.
func (c *interfaceCache) finish(a *cachedAccount, rows []interfaceRow, err error) {
	for _, row := range rows {
		if err == nil && !c.loading[a][row.id] && c.nics.find(row.id) == 0 {
			err = c.nics.put(row.id, row.Data, row.Revision)
		}
	}
	delete(c.loading, a)
	if a.err, a.loaded = err, err == nil; a.loaded {
		c.queue = append(c.queue, a)
		c.evict()
	} else {
		c.drop(a)
	}
	close(a.done)
}

// owners returns the accounts whose interfaces a call needs. Empty ids are ignored.
type owners func(*state) []string

func only(account string) owners { return func(*state) []string { return []string{account} } }

func ownerOfVPC(id string) owners {
	return func(st *state) []string { return []string{st.vpcs.orZero(id).Account} }
}

// rlockLoaded locks s.mu for reading at a moment when the state has the interfaces of some accounts. The lock is held
// after an error too.
func (s *Service) rlockLoaded(needed owners) error {
	for s.mu.RLock(); s.mu.state.cache != nil; {
		accounts := needed(s.mu.state)
		k := slices.IndexFunc(accounts, s.mu.state.cache.lacks)
		if k < 0 {
			break
		}
		s.mu.RUnlock()
		a := loadAccount(s, accounts[k])
		defer a.pins.Add(-1)
		if s.mu.RLock(); a.err != nil {
			return controlstore.Failed("network.LoadInterfaces", a.err)
		}
	}
	return nil
}

// rlockWith is like rlockLoaded, for reads that return no error. See [Service.LoadInterfaces].
func (s *Service) rlockWith(needed owners) {
	if err := s.rlockLoaded(needed); err != nil {
		s.log.Error("the interfaces of an account are unreadable", "err", err)
	}
}

// LoadInterfaces brings the interfaces of an account into memory, unless they are there. Every read of interfaces does
// so too, but only logs a failure of the store. So a request that lists interfaces calls LoadInterfaces or
// [Service.Ensure] first.
func (s *Service) LoadInterfaces(account string) error {
	defer s.mu.RUnlock()
	return s.rlockLoaded(only(account))
}

// loadAccount loads an account, or waits for the caller that does. The result is pinned.
func loadAccount(s *Service, account string) *cachedAccount {
	s.mu.Lock()
	c := s.mu.state.cache
	if a := c.accounts[account]; a != nil {
		a.pins.Add(1)
		s.mu.Unlock()
		<-a.done
		return a
	}
	a := &cachedAccount{id: strings.Clone(account), done: make(chan struct{})}
	a.pins.Add(1)
	c.accounts[a.id], c.loading[a] = a, map[string]bool{}
	subnets := s.mu.state.subnets.of(account) // the interfaces of later subnets come with their commits
	s.mu.Unlock()

	rows, err := readInterfaces(s, subnets)
	s.mu.Lock()
	defer s.mu.Unlock()
	c.finish(a, rows, err)
	return a
}

type interfaceRow struct {
	id string
	kv.Value
}

// readInterfaces reads the interfaces of some subnets from a snapshot, and returns once the state includes that
// snapshot. Every interface has a private address, so the rows of the addresses serve as the index.
func readInterfaces(s *Service, subnets []*Subnet) (rows []interfaceRow, _ error) {
	if len(subnets) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	v, err := s.conf.Replica.View(ctx, kv.Control)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	var holders []string
	for _, sub := range subnets {
		prefix := rowKey(tagPrivate, sub.ID+"/")
		it := v.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
		for ok := it.First(); ok; ok = it.Next() {
			holders = append(holders, strings.Clone(controlstore.Field("i")(nil, it.Value())))
		}
		if err := it.Close(); err != nil {
			return nil, err
		}
	}
	slices.Sort(holders)
	for _, id := range slices.Compact(holders) {
		if value, err := v.Get(rowKey(tagInterface, id)); err == nil {
			rows = append(rows, interfaceRow{id, value})
		} else if !errors.Is(err, kv.ErrNotFound) {
			return nil, fmt.Errorf("interface %s: %w", id, err)
		}
	}
	return rows, s.Await(ctx, v.Index())
}

// uncachedInterface reads an interface from the store, or returns nil if there is none. It loads no account, because
// the id may be from another tenant.
func uncachedInterface(s *Service, id string) *Interface {
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	stored := new(Interface)
	row, err := s.conf.Replica.Get(ctx, kv.Control, rowKey(tagInterface, id))
	if err == nil {
		err = schema.Decode(row.Data, stored)
	}
	if err != nil {
		if !errors.Is(err, kv.ErrNotFound) && !errors.Is(err, kv.ErrTooLarge) {
			s.log.Error("an interface is unreadable", "err", err)
		}
		return nil
	}
	return stored
}
