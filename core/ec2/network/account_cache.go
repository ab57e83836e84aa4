package network

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// loadTimeout limits the reading of an account.
const loadTimeout = 30 * time.Second

// accountCache decides which accounts have their rows in a state. Once loaded, an account has all its rows there, as of
// the same commit as the rest of the state. A peering is a row of both sides. Service.mu guards the cache.
type accountCache struct {
	st       *state
	tables   map[byte]ownedTable
	weight   int // of the records in tables, less the excess of each account
	limit    int // of weight, interfaces and accounts together
	accounts map[string]*cachedAccount
	loading  map[*cachedAccount]map[string]bool // the names of the rows that were deleted since each load began
	queue    []*cachedAccount                   // the loaded accounts, in the order in which evict visits them
}

// ownedTable is a table whose records belong to accounts.
type ownedTable interface {
	rowSink
	weight(id string) int
	idsOf(account string) []string
}

// ownedTables returns the tables that are loaded by account, except for that of the interfaces.
func ownedTables(st *state) map[byte]ownedTable {
	all := map[byte]ownedTable{}
	for tag, t := range st.byTag {
		if !slices.Contains([]byte{tagInterface, tagPublic, tagIPv6Block, tagName, tagRule}, tag) {
			all[tag] = t.(ownedTable)
		}
	}
	return all
}

// accountsOfRow returns the accounts that a row is loaded with. The second is empty for most rows.
func accountsOfRow(tag byte, id string, data []byte) [2]string {
	switch tag {
	case tagDefaults:
		return [2]string{id}
	case tagPeering:
		if p := new(Peering); schema.Decode(data, p) == nil {
			return p.accounts()
		}
	}
	return [2]string{controlstore.Field("a")(nil, data)}
}

type cachedAccount struct {
	id     string
	loaded bool
	excess int           // see weigh
	done   chan struct{} // closed when the load has ended
	err    error         // of the load; valid once done is closed
	used   atomic.Bool   // since the last visit of evict
	pins   atomic.Int32  // the holds, and the callers that have asked for the load and have yet to lock the state
}

// newAccountCache makes an empty state ignore the rows of the accounts that are not loaded.
func newAccountCache(st *state, limit int) *accountCache {
	c := &accountCache{st: st, tables: ownedTables(st), limit: limit, accounts: map[string]*cachedAccount{},
		loading: map[*cachedAccount]map[string]bool{}}
	st.byTag[tagInterface] = cachedKind{c, tagInterface}
	for tag := range c.tables {
		st.byTag[tag] = cachedKind{c, tag}
	}
	st.frontends.owner, st.oldLists.owner = func(f *Frontend) string { return f.Account }, st.prefixLists.owner
	// The rows of names and rules have no account. The names follow from the groups, and no call reads the rules.
	delete(st.byTag, tagName)
	delete(st.byTag, tagRule)
	st.groups.link = func(g *Group, id string) {
		st.linkGroup(g, id)
		st.names.rows[groupName(g.VPC, g.Name)] = versioned[holderRecord]{v: &holderRecord{ID: id}}
	}
	st.groups.unlink = func(g *Group, id string) {
		st.unlinkGroup(g, id)
		st.names.remove(groupName(g.VPC, g.Name))
	}
	return c
}

// cachedKind passes the commits of one kind of row to the cache.
type cachedKind struct {
	c   *accountCache
	tag byte
}

func (k cachedKind) put(id string, data []byte, rev kv.Index) error {
	if !k.c.follows(accountsOfRow(k.tag, id, data)) {
		return nil
	}
	return k.c.put(k.tag, id, data, rev)
}

func (k cachedKind) remove(id string) {
	for _, deleted := range k.c.loading {
		deleted[rowName(k.tag, id)] = true
	}
	k.c.remove(k.tag, id)
}

func (c *accountCache) follows(accounts [2]string) bool {
	return c.accounts[accounts[0]] != nil || c.accounts[accounts[1]] != nil
}

func (c *accountCache) has(tag byte, id string) bool {
	if tag == tagInterface {
		return c.st.nics.find(id) != 0
	}
	return c.tables[tag].weight(id) > 0
}

func (c *accountCache) put(tag byte, id string, data []byte, rev kv.Index) error {
	if tag == tagInterface {
		return c.st.nics.put(id, data, rev)
	}
	t := c.tables[tag]
	before := t.weight(id)
	err := t.put(id, data, rev)
	c.weight += t.weight(id) - before
	return err
}

func (c *accountCache) remove(tag byte, id string) {
	if tag == tagInterface {
		c.st.nics.remove(id)
		return
	}
	c.weight -= c.tables[tag].weight(id)
	c.tables[tag].remove(id)
}

func (c *accountCache) size() int { return c.weight + len(c.st.nics.byID) + len(c.queue) }

// maxWeight is the most that an account counts for. Otherwise a large account would displace all others, and be
// read again after each of their calls. The quota record-bytes limits the excess.
const maxWeight = 8192

// weigh brings the excess of an account over maxWeight up to date.
func (c *accountCache) weigh(a *cachedAccount) {
	weight := len(c.st.nics.ofAccount.of(a.id).slots)
	for _, t := range c.tables {
		for _, id := range t.idsOf(a.id) {
			weight += t.weight(id)
		}
	}
	excess := max(0, weight-maxWeight)
	c.weight, a.excess = c.weight+a.excess-excess, excess
}

// lacks reports whether an account has yet to be loaded, and otherwise notes the use. A lock for reading is enough.
func (c *accountCache) lacks(account string) bool {
	a := c.accounts[account]
	if a == nil || !a.loaded {
		return account != ""
	}
	a.used.Store(true)
	return false
}

// evict drops accounts by the clock algorithm until the cache is within its limit, or has a single account.
func (c *accountCache) evict() {
	for n := 2 * len(c.queue); n > 0 && len(c.queue) > 1 && c.size() > c.limit; n-- {
		a := c.queue[0]
		if c.queue = c.queue[1:]; a.used.Swap(false) || a.pins.Load() > 0 {
			c.queue = append(c.queue, a)
			c.weigh(a)
		} else {
			c.drop(a)
		}
	}
}

func (c *accountCache) drop(a *cachedAccount) {
	for _, k := range slices.Backward(slices.Clone(c.st.nics.ofAccount.of(a.id).slots)) {
		c.st.nics.removeSlot(k)
	}
	delete(c.accounts, a.id)
	c.weight += a.excess
	for tag, t := range c.tables {
		ids := t.idsOf(a.id)
		if tag == tagPeering {
			ids = slices.DeleteFunc(append(ids, c.st.offeredTo[a.id]...), func(id string) bool {
				return c.follows(c.st.peerings.get(id).accounts())
			})
		}
		for _, id := range slices.Backward(ids) {
			c.remove(tag, id)
		}
	}
	c.remove(tagDefaults, a.id)
}

// finish ends a load with the result of readAccount. A commit that was applied meanwhile has precedence.
func (c *accountCache) finish(a *cachedAccount, rows []storedRow, err error) {
	for _, row := range rows {
		if tag, id := row.name[0], row.name[1:]; err == nil && !c.loading[a][row.name] && !c.has(tag, id) {
			err = c.put(tag, id, row.Data, row.Revision)
		}
	}
	delete(c.loading, a)
	if a.err, a.loaded = err, err == nil; a.loaded {
		c.queue = append(c.queue, a)
		c.weigh(a)
		c.evict()
	} else {
		c.drop(a)
	}
	close(a.done)
}

// owners returns the accounts whose rows a call needs. Empty ids are ignored.
type owners func(*state) []string

func only(account string) owners { return func(*state) []string { return []string{account} } }

// ownerOf returns the account of a record. The id must be one that the caller may use, and not just any from a request.
func ownerOf[T any](s *Service, id string, in func(*state) *table[T]) owners {
	if s.index != nil {
		if v := lookUp(s, id, in); v != nil {
			return func(st *state) []string { return []string{in(st).owner(v)} }
		}
	}
	return func(*state) []string { return nil }
}

// rlockLoaded locks s.mu for reading at a moment when the state has the rows of some accounts. The lock is held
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
			return controlstore.Failed("network.LoadAccount", a.err)
		}
	}
	return nil
}

// rlockWith is like rlockLoaded, for reads that return no error. See [Service.Hold].
func (s *Service) rlockWith(needed owners) {
	if err := s.rlockLoaded(needed); err != nil {
		s.log.Error("the networks of an account are unreadable", "err", err)
	}
}

// Hold keeps an account in memory.
type Hold struct{ account *cachedAccount }

// Hold loads an account, unless it is in memory, and keeps it there until Release. Every read loads what it needs too,
// but a read that returns no error only logs a failure of the store, and finds nothing. So whoever acts on such reads
// holds the account meanwhile.
func (s *Service) Hold(account string) (Hold, error) {
	if s.index == nil || account == "" {
		return Hold{}, nil
	}
	defer s.mu.RUnlock()
	if err := s.rlockLoaded(only(account)); err != nil {
		return Hold{}, err
	}
	a := s.mu.state.cache.accounts[account]
	a.pins.Add(1)
	return Hold{a}, nil
}

// Release ends the hold. Call it once. It does nothing for the zero value.
func (h Hold) Release() {
	if h.account != nil {
		h.account.pins.Add(-1)
	}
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
	s.mu.Unlock()

	rows, err := readAccount(s, a.id)
	s.mu.Lock()
	defer s.mu.Unlock()
	c.finish(a, rows, err)
	return a
}

// readAccount reads the rows that an account had when its load began, as far as they still exist; later rows come with
// their commits. It returns once the state includes all that was read.
func readAccount(s *Service, account string) ([]storedRow, error) {
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	defaults, err := s.conf.Replica.Get(ctx, kv.Control, rowKey(tagDefaults, account))
	if errors.Is(err, kv.ErrNotFound) { // the first commit of an account writes this row, which is never deleted
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	// The index comes first, because it must not lack a row that is deleted only after the snapshot.
	names, err := listed(ctx, s, termAccount+account)
	if err != nil {
		return nil, err
	}
	v, err := s.conf.Replica.View(ctx, kv.Control)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	var holders []string // every interface has a private address, so the rows of the addresses serve as their index
	for _, name := range names {
		if name[0] != tagSubnet {
			continue
		}
		prefix := rowKey(tagPrivate, name[1:]+"/")
		it := v.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
		for ok := it.First(); ok; ok = it.Next() {
			holders = append(holders, rowName(tagInterface, controlstore.Field("i")(nil, it.Value())))
		}
		if err := it.Close(); err != nil {
			return nil, err
		}
	}
	slices.Sort(holders)
	names = append(names, slices.Compact(holders)...)
	rows, err := appendRows(make([]storedRow, 0, len(names)+1), v, names)
	if err != nil {
		return nil, err
	}
	return append(rows, storedRow{rowName(tagDefaults, account), defaults}), s.Await(ctx, v.Index())
}
