package kms

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The terms under which the index lists keys.
const (
	keysOwnedBy     = "a/" // <account>
	keysRetirableBy = "r/" // <ARN of the retiring principal of a grant>
	keysDue         = "d"  // each entry is the due time of a deletion or rotation, followed by the key id
)

func indexKey(id string, value []byte) ([]controlstore.Entry, error) {
	var rec keyRecord
	if err := schema.Decode(value, &rec); err != nil {
		return nil, err
	}
	terms := []string{keysOwnedBy + rec.Account}
	for _, g := range rec.Grants {
		if g.Retiring.ARN != "" {
			terms = append(terms, keysRetirableBy+g.Retiring.ARN)
		}
	}
	slices.Sort(terms)
	entries := []controlstore.Entry{{ID: id, Terms: slices.Compact(terms)}}
	if at := rec.due(); at != 0 {
		entries = append(entries, controlstore.Entry{ID: sortable(at) + id, Terms: []string{keysDue}})
	}
	return entries, nil
}

// sortable returns Unix seconds as text of a fixed length.
func sortable(seconds int64) string { return fmt.Sprintf("%016x", seconds) }

// KeyIDs returns the sorted ids of an account's keys, without reading the keys.
func (s *Service) KeyIDs(ctx context.Context, account string) (ids []string, err error) {
	err = controlstore.View(ctx, s.store, "kms.KeyIDs", func(v kv.View) error {
		return s.index.Each(v, []string{keysOwnedBy + account}, "", func(id string) (bool, error) {
			ids = append(ids, id)
			return true, nil
		})
	})
	return ids, err
}

// ListKeys returns the keys of an account, the oldest first. If account is empty, it returns those of all accounts and
// the system key.
func (s *Service) ListKeys(ctx context.Context, account string) (all []Key, err error) {
	if account != "" {
		all, err = s.keysUnder(ctx, keysOwnedBy+account)
	} else {
		err = s.rows(ctx, func(k *key) error {
			all = append(all, s.describe(k))
			return nil
		})
	}
	slices.SortStableFunc(all, func(a, b Key) int { return a.Created.Compare(b.Created) })
	return all, err
}

// KeysRetirableBy returns the keys of all accounts that have a grant which a principal may retire. It may return other
// keys too, so the caller must select the grants.
func (s *Service) KeysRetirableBy(ctx context.Context, arn string) ([]Key, error) {
	return s.keysUnder(ctx, keysRetirableBy+arn)
}

func (s *Service) keysUnder(ctx context.Context, term string) (all []Key, err error) {
	err = controlstore.View(ctx, s.store, "kms.keysUnder", func(v kv.View) error {
		return s.index.Each(v, []string{term}, "", func(id string) (bool, error) {
			row, err := v.Get(keyRow(id))
			if errors.Is(err, kv.ErrNotFound) {
				return true, nil
			} else if err != nil {
				return false, err
			}
			k, err := s.decode(id, row.Data, row.Revision)
			if err == nil {
				all = append(all, s.describe(k))
			}
			return true, err
		})
	})
	return all, err
}

// AliasTargets returns the ids of the keys that an account's aliases refer to, by the names of the aliases.
func (s *Service) AliasTargets(ctx context.Context, account string) (map[string]string, error) {
	prefix, targets := aliasRow(account, ""), map[string]string{}
	return targets, controlstore.View(ctx, s.store, "kms.AliasTargets", func(v kv.View) error {
		it := v.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
		for ok := it.First(); ok; ok = it.Next() {
			targets[string(it.Key()[len(prefix):])] = string(it.Value())
		}
		return it.Close()
	})
}
