package budget

import (
	"context"
	"errors"
	"maps"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// defaultRemembered is the default of Config.Remembered. So many charges take about 12 MB.
const defaultRemembered = 200_000

// Numerous describes rows of which a region may have millions. The Ledger caches only some of them. It treats an
// evicted row as new, so its total for an account may be too high, but never too low. Before the Ledger refuses a call,
// it counts the rows of that account again. Such rows cannot have or be a Parent.
type Numerous struct {
	Prefix string
	// IDs returns the key suffixes (after Prefix) of an account's rows, as of the call or later. It is nil if the key
	// has the account ID directly after Prefix.
	IDs func(ctx context.Context, account string) ([]string, error)
}

// each calls f with the rows of an account in v, except perhaps those that a later commit has deleted.
func (n Numerous) each(ctx context.Context, v kv.View, account string, f func(key, value []byte)) error {
	if n.IDs == nil {
		prefix := []byte(n.Prefix + account)
		it := v.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
		for ok := it.First(); ok; ok = it.Next() {
			f(it.Key(), it.Value())
		}
		return it.Close()
	}
	ids, err := n.IDs(ctx, account)
	for _, id := range ids {
		key := []byte(n.Prefix + id)
		if row, err := v.Get(key); err == nil {
			f(key, row.Data)
		} else if !errors.Is(err, kv.ErrNotFound) {
			return err
		}
	}
	return err
}

// accuracy describes how closely an account's cached total matches its rows.
type accuracy uint8

const (
	exact      accuracy = iota // the charges of all rows are cached
	upperBound                 // some charges were evicted
	uncounted                  // some rows were never read
)

// forget evicts the cached charges of Numerous rows. It spares accounts that use over half of their budget, because
// otherwise each of their calls might trigger a recount. The caller holds l.mu.
func (l *Ledger) forget() {
	spared := map[*account]bool{}
	for _, a := range l.book.accounts {
		if a.accuracy == exact && a.used > l.cfg.Limit(a.id)/2 {
			spared[a] = true
		}
	}
	kept := map[uint64]charge{}
	for row, c := range l.book.numerous {
		if spared[c.to] {
			kept[row] = c
		} else {
			c.to.accuracy = max(c.to.accuracy, upperBound)
		}
	}
	l.book.numerous, l.book.spared = kept, len(kept)
}

// count recounts an account's rows and returns the exact total. Commits continue meanwhile. Counts are queued fairly
// between accounts, because an account with more rows than the Ledger caches can have them counted repeatedly.
func (l *Ledger) count(ctx context.Context, id string) (used int64, err error) {
	err = l.counting.Do(controller.ForAccount(ctx, id), func() (err error) {
		used, err = l.countWithSlot(ctx, id)
		return err
	})
	return used, err
}

// countWithSlot implements count. It reads the rows without holding l.mu, and then applies the changes committed
// meanwhile.
func (l *Ledger) countWithSlot(ctx context.Context, id string) (int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.book.account(id).accuracy != exact { // more than once only if the book is replaced
		b, a := l.book, l.book.account(id)
		changes := map[uint64]charge{}
		b.changes = changes
		l.mu.Unlock()
		rows, err := l.readNumerous(ctx, a)
		l.mu.Lock()
		b.changes = nil
		if err != nil {
			return 0, err
		}
		maps.Copy(rows, changes)
		// Replace the account's estimate for Numerous rows with the counted charges.
		a.used, a.numerous, a.accuracy = a.used-a.numerous, 0, exact
		for row, c := range rows {
			if c.to == a && c.numerous {
				// The old charge was subtracted above, and set must not subtract it again.
				delete(b.numerous, row)
				b.set(rowID{hash: row}, c)
			}
		}
	}
	return l.book.account(id).used, nil
}

// readNumerous returns the charges for the numerous rows of an account, as of a commit that the ledger has applied.
func (l *Ledger) readNumerous(ctx context.Context, a *account) (map[uint64]charge, error) {
	rows, own := map[uint64]charge{}, &book{accounts: map[string]*account{a.id: a}}
	return rows, kv.Read(ctx, l.cfg.Store, kv.Control, func(v kv.View) (err error) {
		for _, n := range l.cfg.Numerous {
			err = errors.Join(err, n.each(ctx, v, a.id, func(key, value []byte) {
				rows[l.hash(key)], _ = l.price(own, nil, l.family(key), key, value)
			}))
		}
		if err != nil {
			return err
		}
		return l.follower.CatchUp(ctx)
	})
}
