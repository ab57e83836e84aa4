package local

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// Verify reads all tables of the store and compares the checksums of their blocks. It returns the number of tables and
// of damaged ones. [Store.Damaged] returns the latter.
func (st *pebbleStore) Verify(ctx context.Context) (tables, damaged int, err error) {
	if !st.gate.enter() {
		return 0, 0, kv.ErrClosed
	}
	defer st.leave()
	levels, err := st.db.SSTables()
	if err != nil {
		return 0, 0, fmt.Errorf("local: verify: %w", err)
	}
	opts, cache := pebbleOptions(&st.cfg, st.guard, func() {}, &st.damage)
	defer cache.Unref()
	opts.EnsureDefaults()
	for _, level := range levels {
		for _, t := range level {
			if err := ctx.Err(); err != nil {
				return tables, damaged, err
			}
			name := st.cfg.FS.PathJoin(st.cfg.Dir, fmt.Sprintf("%06d.sst", uint64(t.BackingSSTNum)))
			err := verifyTable(ctx, st.cfg.FS, name, opts)
			if oserror.IsNotExist(err) {
				continue // removed by a compaction in the meantime
			}
			if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || err != nil && ctx.Err() != nil {
				// this error does not mean that the table is corrupt
				return tables, damaged, fmt.Errorf("local: verify: %w", err)
			}
			tables++
			if err != nil {
				damaged++
				if st.damage.add(&pebbledb.DamageError{Path: name, Offset: -1, Reason: firstLine(err)}) {
					st.log.Error("store file is damaged", "file", name, "err", firstLine(err))
				}
			}
		}
	}
	return tables, damaged, nil
}

// verifyTable verifies all blocks of a table.
func verifyTable(ctx context.Context, fsys vfs.FS, name string, opts *pebble.Options) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	r, err := sstable.NewReader(ctx, readable, opts.MakeReaderOptions())
	if err != nil {
		return errors.Join(err, readable.Close())
	}
	return errors.Join(r.ValidateBlockChecksums(), r.Close())
}
