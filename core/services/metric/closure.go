package metric

import (
	"bytes"
	"context"

	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// AccountHooks returns the hooks that delete an account's custom metrics and the index entries (listings) of its
// built-in metrics. Built-in datapoints share blocks with other accounts, and expire with those blocks.
func (s *Store) AccountHooks() closure.Hooks {
	return closure.Hooks{Name: "metrics", Remove: s.removeAccount}
}

func (s *Store) removeAccount(ctx context.Context, account string) (done bool, _ error) {
	shard, listings := s.shardOf(account), below(keys.AppendString([]byte(listingPrefix), account))
	series := map[hash]bool{}
	err := s.sweepRange(ctx, shard, listings, func(it kv.Iterator, _ *kv.Batch) error {
		l, err := decodeListing(it.Value())
		if !Reserved(l.Namespace) {
			for _, name := range l.Names {
				series[l.hash(name)] = true
			}
		}
		return err
	})
	if err != nil {
		return false, err
	}
	for _, f := range []family{secondRows, minuteRows} {
		err := s.sweepRange(ctx, shard, below([]byte(f)), func(it kv.Iterator, b *kv.Batch) error {
			key := it.Key()
			// Byte counters have the account in their keys. Data rows have only the hash of their series.
			if owner := accountOfSpan(key); owner == account || owner == "" && series[hash(key[spanLength:])] {
				b.Delete(bytes.Clone(key))
			}
			return nil
		})
		if err != nil {
			return false, err
		}
	}
	// Delete the listings last: a retry needs them to find the data.
	for _, last := range []kv.ScanOptions{listings, below(seriesCountKey(account))} {
		if err := s.sweepRange(ctx, shard, last, func(it kv.Iterator, b *kv.Batch) error {
			b.Delete(bytes.Clone(it.Key()))
			return nil
		}); err != nil {
			return false, err
		}
	}
	return true, nil
}
