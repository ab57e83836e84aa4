package network

import (
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/accountcache"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// maxWeight caps how much one account counts toward Config.CachedRecords. The record-bytes quota bounds the memory of
// larger accounts.
const maxWeight = 8192

// accountCache tracks which accounts' rows are loaded into a state. Once loaded, an account has all its rows there, as
// of the same commit as the rest of the state. A peering belongs to both sides. Service.mu guards the cache.
type accountCache struct {
	accountcache.Cache
	st     *state
	tables map[byte]ownedTable
}

type cachedAccount = accountcache.Account

// ownedTable is a table whose records belong to accounts.
type ownedTable interface {
	rowSink
	weight(id string) int
	idsOf(account string) []string
	ownerOf(id string) string
}

// ownedTables returns the tables that are loaded by account, except the interface table.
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
	// "a" is the MessagePack key of a record's account.
	return [2]string{controlstore.Field("a")(nil, data)}
}

// newAccountCache makes an empty state ignore the rows of the accounts that are not loaded.
func newAccountCache(s *Service, st *state) *accountCache {
	c := &accountCache{st: st, tables: ownedTables(st)}
	c.Lock, c.Limit, c.MaxWeight, c.Drop = s.mu, s.conf.CachedRecords, maxWeight, c.drop
	c.Read = func(ctx context.Context, account string) (accountcache.Merge, error) {
		rows, err := readAccount(ctx, s, account)
		return func(_ *cachedAccount, missed []kv.Event) (int, error) { return c.merge(account, rows, missed) }, err
	}
	st.byTag[tagInterface] = cachedKind{c, tagInterface}
	for tag := range c.tables {
		st.byTag[tag] = cachedKind{c, tag}
	}
	st.frontends.owner, st.oldLists.owner = func(f *Frontend) string { return f.Account }, st.prefixLists.owner
	// Group name rows and rule rows have no account field, so ignore them. Names are derived from the security groups
	// instead, and nothing reads the rule rows.
	delete(st.byTag, tagName)
	delete(st.byTag, tagRule)
	st.groups.link = func(g *Group, id string) {
		st.linkGroup(g, id)
		st.names.rows[groupName(g.VPC, g.Name)] = versioned[holderRecord]{v: &holderRecord{ID: id}}
	}
	st.groups.unlink = func(g *Group, id string) {
		st.unlinkGroup(g, id)
		delete(st.names.rows, groupName(g.VPC, g.Name))
	}
	return c
}

// cachedKind is the rowSink for one row type. It forwards committed changes to the cache.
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

func (k cachedKind) remove(id string) { k.c.remove(k.tag, id) }

func (c *accountCache) follows(accounts [2]string) bool {
	return c.Follows(accounts[0]) || c.Follows(accounts[1])
}

// weigh returns a record's cache cost and the accounts charged for it. A missing record costs 0.
func (c *accountCache) weigh(tag byte, id string) (int, [2]string) {
	if tag == tagInterface {
		if k := c.st.nics.find(id); k != 0 {
			return 1, [2]string{c.st.nics.shared(k).Account}
		}
		return 0, [2]string{}
	}
	switch weight := c.tables[tag].weight(id); {
	case weight == 0:
		return 0, [2]string{}
	case tag == tagDefaults:
		return weight, [2]string{id}
	case tag == tagPeering:
		return weight, c.st.peerings.get(id).accounts()
	default:
		return weight, [2]string{c.tables[tag].ownerOf(id)}
	}
}

// count adds the weight of a record to its accounts if sign is 1, and subtracts it if sign is -1.
func (c *accountCache) count(tag byte, id string, sign int) {
	weight, accounts := c.weigh(tag, id)
	c.Grow(accounts[0], sign*weight)
	c.Grow(accounts[1], sign*weight)
}

func (c *accountCache) sink(tag byte) rowSink {
	if tag == tagInterface {
		return c.st.nics
	}
	return c.tables[tag]
}

func (c *accountCache) put(tag byte, id string, data []byte, rev kv.Index) error {
	c.count(tag, id, -1)
	defer c.count(tag, id, 1)
	return c.sink(tag).put(id, data, rev)
}

func (c *accountCache) remove(tag byte, id string) {
	c.count(tag, id, -1)
	c.sink(tag).remove(id)
}

// idsOf returns the ids of an account's records in a table.
func (c *accountCache) idsOf(tag byte, account string) []string {
	ids := c.tables[tag].idsOf(account)
	switch tag {
	case tagDefaults:
		return []string{account}
	case tagPeering:
		return append(ids, c.st.offeredTo[account]...)
	default:
		return ids
	}
}

// lacks reports whether an account has yet to be loaded, and otherwise marks it as recently used. A read lock is
// sufficient.
func (c *accountCache) lacks(account string) bool {
	a := c.Get(account)
	a.Touch()
	return a == nil && account != ""
}

// drop evicts an account's records from the state.
func (c *accountCache) drop(a *cachedAccount) {
	for _, k := range slices.Backward(slices.Clone(c.st.nics.ofAccount.of(a.ID).slots)) {
		c.st.nics.removeSlot(k)
	}
	for tag := range c.tables {
		for _, id := range slices.Backward(c.idsOf(tag, a.ID)) {
			// Keep a peering whose other account is still cached.
			if _, accounts := c.weigh(tag, id); !c.follows(accounts) {
				c.remove(tag, id)
			}
		}
	}
}

// merge adds the result of readAccount, and returns the weight of the account. Commits applied since the load began
// take precedence over rows.
func (c *accountCache) merge(account string, rows []storedRow, missed []kv.Event) (int, error) {
	deleted := map[string]bool{}
	for _, ev := range missed {
		for _, key := range ev.Deletes {
			deleted[string(key)] = true
		}
	}
	for _, row := range rows {
		tag, id := row.name[0], row.name[1:]
		// Weight 0 means that the commit stream has not already supplied the record.
		if weight, _ := c.weigh(tag, id); weight == 0 && !deleted[RowPrefix+row.name] {
			if err := c.put(tag, id, row.Data, row.Revision); err != nil {
				return 0, err
			}
		}
	}
	weight := 1 + len(c.st.nics.ofAccount.of(account).slots)
	for tag, t := range c.tables {
		for _, id := range c.idsOf(tag, account) {
			weight += t.weight(id)
		}
	}
	return weight, nil
}

// owners returns the accounts whose rows a call needs. Empty ids are ignored.
type owners func(*state) []string

func only(account string) owners { return func(*state) []string { return []string{account} } }

// rlockLoaded loads the needed accounts and read-locks s.mu. It returns with the lock held, even on error.
func (s *Service) rlockLoaded(needed owners) error {
	for s.mu.RLock(); s.mu.state.cache != nil; {
		c, accounts := s.mu.state.cache, needed(s.mu.state)
		k := slices.IndexFunc(accounts, c.lacks)
		if k < 0 {
			break
		}
		s.mu.RUnlock()
		a, err := c.Load(accounts[k])
		s.mu.RLock()
		if err != nil {
			return controlstore.Failed("network.LoadAccount", err)
		}
		// Keep the account pinned until return, so that loading the next one cannot evict it.
		defer a.Unpin()
	}
	return nil
}

// readAccount reads the rows that an account had when its load began and that still exist. Newer rows arrive through
// the commit stream. It returns once the state has caught up with the snapshot it read.
func readAccount(ctx context.Context, s *Service, account string) ([]storedRow, error) {
	defaults, err := s.conf.Replica.Get(ctx, kv.Control, rowKey(tagDefaults, account))
	if errors.Is(err,
		kv.ErrNotFound) { // the first commit of an account writes this row, which is deleted with the account
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	// Read the index before taking the snapshot. Otherwise it could miss a row that was deleted after the snapshot.
	names, err := listed(ctx, s, termAccount+account)
	if err != nil {
		return nil, err
	}
	v, err := s.conf.Replica.View(ctx, kv.Control)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	var holders []string // interfaces, found through their private address rows
	for _, name := range names {
		if name[0] != tagSubnet {
			continue
		}
		prefix := rowKey(tagPrivate, name[1:]+"/")
		it := v.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
		for ok := it.First(); ok; ok = it.Next() {
			// "i" is the MessagePack key of the ID of the interface that holds the address.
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
