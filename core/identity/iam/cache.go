package iam

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/accountcache"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
)

// ErrUnreadable is the cause of an error of kind Unavailable that any lookup or decision may return: rows that are not
// in memory could not be read or decoded. A caller must not take that error for an absence or for a refusal.
var ErrUnreadable = errors.New("iam: the rows of an account cannot be read")

const (
	// DefaultCacheBytes is the default of Config.CacheBytes.
	DefaultCacheBytes = 64 << 20

	readTimeout = 30 * time.Second // bounds a replica read, including the wait for the cache to catch up
)

// cache guards the directory (IAM's in-memory state) and limits its size. The directory always reflects one commit of
// the metadata store, and has either all rows of an account or none. No method reads the metadata store while it holds
// the lock.
type cache struct {
	store, replica kv.Store
	sealer         *Sealer
	log            *slog.Logger
	limit          int // see Config.CacheBytes; 0 on a compute-only host, which keeps all rows replicated to it

	rows       *controlstore.Follower
	generation atomic.Uint64 // counts the changes of the directory; written under the lock
	saveSoon   chan struct{} // requests an early flush of last-used times

	index struct {
		lock.Mutex
		*controlstore.Index // nil until a partial directory needs it
		closed              bool
	}

	sync.RWMutex
	dir *directory
}

func unreadable(err error) error {
	if err == nil || errors.Is(err, ErrUnreadable) {
		return err
	}
	return &errs.E{Op: "iam.Read", Kind: errs.Unavailable, Err: fmt.Errorf("%w: %w", ErrUnreadable, err)}
}

// view calls read with a snapshot of the node's replica, which is at least as new as the directory. It does not use the
// request's context, so that a lookup has the same outcome whether or not its account is in memory.
func (c *cache) view(read func(context.Context, kv.View) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	return unreadable(kv.Read(ctx, c.replica, kv.Control, func(v kv.View) error { return read(ctx, v) }))
}

// lock loads an account, if it exists, and returns the read-locked directory. Unless there is an error, the caller must
// call RUnlock.
func (c *cache) lock(account string) (*directory, error) {
	c.RLock()
	if d := c.dir; d.covers(account) {
		d.residents.Get(account).Touch()
		return d, nil
	}
	c.RUnlock()
	return c.loadAndLock(account)
}

func (c *cache) loadAndLock(account string) (*directory, error) {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	if _, err := c.replica.Get(ctx, kv.Control, accountRow(account)); errors.Is(err, kv.ErrNotFound) {
		c.RLock() // do not cache nonexistent accounts
		return c.dir, nil
	} else if err != nil {
		return nil, unreadable(err)
	}
	for c.RLock(); !c.dir.covers(account); c.RLock() { // a reload may replace the directory meanwhile
		d := c.dir
		c.RUnlock()
		r, err := d.residents.Load(account)
		if err != nil {
			return nil, unreadable(err)
		}
		// Load pins the account, so that it is not evicted before the read lock is taken.
		defer r.Unpin()
	}
	return c.dir, nil
}

// newDirectory returns a directory without accounts, which keeps itself within the limit of the cache.
func (c *cache) newDirectory() *directory {
	d := newDirectory(c.sealer)
	d.residents = accountcache.Cache{
		Lock: c, Limit: c.limit, MaxWeight: min(max(c.limit/4, 1), 1<<20),
		Keep: func(account string) bool { return account == d.root.Account },
		Read: func(ctx context.Context, account string) (accountcache.Merge, error) {
			return c.readAccount(ctx, d, account)
		},
		Drop: func(r *resident) { c.drop(d, r) },
	}
	return d
}

// readAccount reads an account into a directory of its own, without AWS's policies, for a merge into d.
func (c *cache) readAccount(ctx context.Context, d *directory, account string) (accountcache.Merge, error) {
	part := emptyDirectory(c.sealer)
	part.residents.Limit, part.partial, part.detached = c.limit, true, true
	err := c.view(func(_ context.Context, v kv.View) error {
		part.since = v.Index()
		return part.readAccount(v, account)
	})
	if err != nil {
		return nil, err
	}
	// The merge first applies the commits missed during the read. Await ensures that d is not older than part.
	return func(r *resident, missed []kv.Event) (int, error) {
		for _, ev := range missed {
			if err := part.apply(ev); err != nil {
				return 0, err
			}
		}
		d.merge(part)
		loaded := part.residents.Get(account)
		r.Value = loaded.Value
		return loaded.Weight(), nil
	}, c.rows.Await(ctx, part.since)
}

// drop removes an account from a directory. The caller holds the lock.
func (c *cache) drop(d *directory, r *resident) {
	d.drop(r)
	c.generation.Add(1) // so that sessions release the evicted entries
	// Last-used times of evicted accounts pile up in unsaved until they are flushed.
	if len(d.unsaved) >= maxUnsaved/2 {
		select {
		case c.saveSoon <- struct{}{}:
		default:
		}
	}
}

// read loads an account, if it exists, and calls f with the read-locked directory.
func (c *cache) read(account string, f func(*directory)) error {
	d, err := c.lock(account)
	if err == nil {
		defer c.RUnlock()
		f(d)
	}
	return err
}

// ifCovered calls f with the read-locked directory if the account needs no loading, and reports whether it did.
func (c *cache) ifCovered(account string, f func(*directory)) bool {
	c.RLock()
	defer c.RUnlock()
	covered := c.dir.covers(account)
	if covered {
		f(c.dir)
	}
	return covered
}

// peek is like read for an f that needs only the row prefix+account+name. It loads no account.
func (c *cache) peek(prefix, account, name string, f func(*directory)) error {
	if c.ifCovered(account, f) {
		return nil
	}
	return c.peekRows(f, prefix+account+name)
}

// peekRows calls f with a temporary directory that holds only the given rows, read from one snapshot.
func (c *cache) peekRows(f func(*directory), rows ...string) error {
	d := emptyDirectory(c.sealer)
	err := c.view(func(_ context.Context, v kv.View) (err error) {
		for i := 0; i < len(rows) && err == nil; i++ {
			err = d.readRow(v, rows[i])
		}
		return err
	})
	if err == nil {
		f(d)
	}
	return err
}

// readAccount adds all rows of an account.
func (d *directory) readAccount(v kv.View, account string) error {
	d.admit(account)
	prefixes := []string{rowAccount, rowPolicy, rowSignIn}
	for _, k := range kinds[KindUser:] {
		prefixes = append(prefixes, k.row)
	}
	for _, prefix := range prefixes {
		if err := d.readRows(v, prefix+account); err != nil {
			return err
		}
	}
	var rows []string // rows whose keys do not contain the account
	for _, r := range d.entities[scope{KindUser, account}] {
		u := r.(*userRecord)
		rows = append(rows, rowUsage+u.ID)
		if u.Owner {
			rows = append(rows, rowOwner+u.Name)
		}
		for _, id := range u.Keys {
			rows = append(rows, rowKey+id, rowUsage+id)
		}
	}
	for _, r := range d.entities[scope{KindRole, account}] {
		rows = append(rows, rowUsage+r.common().ID)
	}
	slices.Sort(rows) // a key comes before its usage
	for _, row := range rows {
		if err := d.readRow(v, row); err != nil {
			return err
		}
	}
	return nil
}

// readRow adds a row if the row exists.
func (d *directory) readRow(v kv.View, row string) error {
	value, err := v.Get([]byte(row))
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	return d.add([]byte(row), value.Data, value.Revision)
}

// readRows adds the rows with the given prefix.
func (d *directory) readRows(v kv.View, prefix string) (err error) {
	it := v.Scan(kv.ScanOptions{Lower: []byte(prefix), Upper: keys.PrefixEnd([]byte(prefix))})
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		err = d.add(it.Key(), it.Value(), it.Revision())
	}
	return errors.Join(err, it.Close())
}
