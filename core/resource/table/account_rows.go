package table

import (
	"bytes"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// RowsOf returns the row keys that belong to an account, in ascending order. So a row comes after its parent.
//
// It seeks directly to the rows whose keys have the account after the prefix. But it must scan every row of a
// controlstore.Family with an Owner or a Parent, so use it only for rare operator commands.
func (d *Declaration) RowsOf(v kv.View, account string) (rows []string, _ error) {
	// Split the key space at the families' prefixes. The nil at each end means unbounded.
	bounds := [][]byte{nil}
	for _, f := range d.Families {
		bounds = append(bounds, []byte(f.Prefix), keys.PrefixEnd([]byte(f.Prefix)))
	}
	slices.SortFunc(bounds, bytes.Compare)
	bounds = append(slices.CompactFunc(bounds, bytes.Equal), nil)
	for n, upper := range bounds[1:] { // all keys between two adjacent bounds belong to one family
		f := d.familyOf(bounds[n])
		// These rows belong to no account.
		if f.Unowned && f.Owner == nil && f.Parent == nil {
			continue
		}
		it := v.Scan(kv.ScanOptions{Lower: bounds[n], Upper: upper})
		for ok := it.First(); ok; {
			key, own := it.Key(), false
			switch dot := bytes.IndexByte(key, '.'); {
			case f.Parent != nil:
				// A parent sorts before its children, so it is already in rows if the account owns it.
				_, own = slices.BinarySearch(rows, string(f.Parent(key, it.Value())))
			case f.Owner != nil:
				own = f.Owner(key, it.Value()) == account
			case controlstore.AccountInKey(key) == account:
				own = true
			case dot >= 0 && len(key) >= dot+2:
				// Keys have the form <package>.<letter><account>. Seek to this account's rows, or to the next prefix if
				// they are behind us.
				next := append(bytes.Clone(key[:dot+2]), account...)
				if bytes.Compare(next, key) <= 0 {
					next = keys.PrefixEnd(next[:dot+2])
				}
				ok = it.SeekGE(next)
				continue
			}
			if own {
				rows = append(rows, string(key))
			}
			ok = it.Next()
		}
		if err := it.Close(); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

func (d *Declaration) familyOf(key []byte) (longest controlstore.Family) {
	for _, f := range d.Families {
		if len(f.Prefix) > len(longest.Prefix) && bytes.HasPrefix(key, []byte(f.Prefix)) {
			longest = f
		}
	}
	return longest
}
