package budget

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
)

// load updates the table, and reads as many [Numerous] rows as the Ledger can cache.
func (l *Ledger) load(ctx context.Context, v kv.View) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := &book{table: l.book.table, numerous: map[uint64]charge{}, accounts: map[string]*account{}}
	set := func(key []byte, row kv.Value) {
		f, c := l.family(key), charge{}
		// Revision 0 marks a deleted row.
		if row.Revision != 0 {
			c, _ = l.price(b, nil, f, key, row.Data)
		}
		b.set(l.idOf(f, key), c)
	}
	if err := b.table.Load(ctx, v, derived.Source{Ranges: l.ranges(false), Set: set}); err != nil {
		return err
	}
	clear(b.accounts) // so far they hold only deltas; the table has the totals
	for id, sum := range b.table.Scan(sumEntry, "") {
		b.account(string(id)).used, _ = binary.Varint(sum)
	}
	for _, r := range l.ranges(true) {
		it := v.Scan(r)
		for ok := it.First(); ok; ok = it.Next() {
			if len(b.numerous) >= l.cfg.Remembered {
				b.initial = uncounted
				break
			}
			set(it.Key(), kv.Value{Data: it.Value(), Revision: it.Revision()})
		}
		b.table.Fail(it.Close())
	}
	for _, a := range b.accounts {
		a.accuracy = b.initial
	}
	l.book = b
	return b.table.Err()
}

// ranges returns the sorted key ranges of account-owned rows: either the [Numerous] ones or all others.
func (l *Ledger) ranges(numerous bool) (all []kv.ScanOptions) {
	// nil stands for the start of the key space here, and for its end below.
	bounds := [][]byte{nil}
	for _, f := range slices.Concat(l.families[:]...) {
		bounds = append(bounds, []byte(f.Prefix), keys.PrefixEnd([]byte(f.Prefix)))
	}
	slices.SortFunc(bounds, bytes.Compare)
	bounds = append(slices.CompactFunc(bounds, bytes.Equal), nil)
	for n, upper := range bounds[1:] { // the keys between two bounds are of one family
		if f := l.family(bounds[n]); !f.Unowned && f.numerous == numerous {
			all = append(all, kv.ScanOptions{Lower: bounds[n], Upper: upper})
		}
	}
	return all
}
