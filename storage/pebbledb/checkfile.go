package pebbledb

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// CheckFile verifies all blocks of the table or blob file at path, such as one of a checkpoint. If the file is damaged,
// the error is ErrDamaged. No store needs to be open. fsys must not be a Guard; nil is the file system of the operating
// system.
func CheckFile(ctx context.Context, fsys vfs.FS, path string) (err error) {
	if fsys == nil {
		fsys = vfs.Default
	}
	if strings.HasSuffix(path, blobSuffix) {
		return checkBlobFile(ctx, fsys, path, func(*DamageError) {})
	}
	f, err := fsys.Open(path)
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
		return errors.Join(tableDamage(path, err), readable.Close())
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if err := r.ValidateBlockChecksums(); err != nil {
		return tableDamage(path, err)
	}
	return nil
}

func tableDamage(path string, err error) error {
	reason, _, _ := strings.Cut(err.Error(), "\n") // Pebble adds details below the first line
	return &DamageError{Path: path, Offset: -1, Reason: reason}
}
