package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"

	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/index"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// ErrIndexNotEmbedded means that a snapshot would lack the index shards that are in an external database.
var ErrIndexNotEmbedded = errors.New("a backup with an external index needs a running server and a finished move")

// takeAny takes a snapshot, whether the object index is embedded or external.
func (t *Snapshotter) takeAny(ctx context.Context) (Snapshot, func(), error) {
	l, err := cluster.ReadIndexLocation(ctx, t.Store)
	if err != nil {
		return Snapshot{}, nil, err
	} else if l.State != cluster.IndexExternal {
		return takeEmbedded(ctx, t.Store.Store, t.Pool, t.Dir())
	}
	s, release, err := t.takeExternal(ctx)
	if err != nil {
		return s, nil, fmt.Errorf("copy of the external index: %w", err)
	}
	return s, release, nil
}

// takeExternal takes a snapshot whose store has the rows of the database in embedded shards. So there is only one
// format of backups.
func (t *Snapshotter) takeExternal(ctx context.Context) (s Snapshot, release func(), err error) {
	parent := t.Dir()
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return s, nil, err
	}
	dir, err := os.MkdirTemp(parent, "index-")
	if err != nil {
		return s, nil, err
	}
	defer os.RemoveAll(dir)
	c := local.Default(filepath.Join(dir, "store"))
	c.Shards, c.CacheBytes, c.OpenFiles, c.Logger = t.Store.Store.Shards(), 32<<20, 100, slog.New(slog.DiscardHandler)
	c.ReserveBytes *= 4 // the copy must fail before the metadata store of the server runs out of space
	whole, err := local.Open(c)
	if err != nil {
		return s, nil, err
	}
	defer whole.Close()
	export := t.Store.Export(whole)
	defer export.Close()
	if err := export.Copy(ctx); err != nil {
		return s, nil, err
	}
	control := filepath.Join(dir, "control")
	s, release, err = take(ctx, t.Store.Store, t.Pool, parent, func(string) error {
		return export.Cut(ctx, func() error {
			return errors.Join(os.RemoveAll(control), checkpoint(ctx, t.Store.Store, control))
		})
	})
	if err != nil {
		return s, nil, err
	}
	saved, err := openStore(ctx, control, c.Logger)
	if err == nil {
		// The maximum log position makes the import unconditional.
		err = errors.Join(whole.ImportFrom(ctx, saved, kv.Control, math.MaxUint64), saved.Close())
	}
	if err == nil {
		err = export.Finish(ctx)
	}
	if err == nil {
		err = t.FoldShards(ctx, whole, func(shard kv.Shard) kv.Shard { return index.Fold(shard, whole.Shards()) })
	}
	if err == nil {
		err = whole.Checkpoint(s.Store)
	}
	if err != nil {
		release()
	}
	return s, release, err
}
