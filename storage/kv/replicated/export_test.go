package replicated

import (
	"context"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// CopyShard lets tests build a state that lacks some shards.
func CopyShard(ctx context.Context, to, from *local.Store, s kv.Shard) error {
	return copyShard(ctx, to, from, s)
}

// EntryKey lets tests change an entry of a log.
func EntryKey(index uint64) []byte { return entryKey(index) }
