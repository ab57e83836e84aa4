package pebbledb

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// CheckTable verifies all blocks of the table at path, such as one of a checkpoint. If it is damaged, the error is
// ErrDamaged. No store needs to be open.
func CheckTable(ctx context.Context, path string) (err error) {
	f, err := vfs.Default.Open(path)
	if err != nil {
		return fmt.Errorf("pebbledb: check table: %w", err)
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(fmt.Errorf("pebbledb: check table: %w", err), f.Close())
	}
	o := new(pebble.Options)
	o.EnsureDefaults()
	r, err := sstable.NewReader(ctx, readable, o.MakeReaderOptions())
	if err != nil {
		return errors.Join(fmt.Errorf("%w: %s: %w", ErrDamaged, path, err), readable.Close())
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if err := r.ValidateBlockChecksums(); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrDamaged, path, err)
	}
	return nil
}
