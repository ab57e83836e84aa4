package local

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/cockroachdb/errors/oserror"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// Verify reads all tables and blob files of the store and compares the checksums of their blocks. It returns the number
// of files and of damaged ones. [Store.Damaged] returns the latter.
func (st *pebbleStore) Verify(ctx context.Context) (files, damaged int, err error) {
	if !st.gate.enter() {
		return 0, 0, kv.ErrClosed
	}
	defer st.leave()
	names, err := st.mark.Files()
	if err != nil {
		return 0, 0, fmt.Errorf("local: verify: %w", err)
	}
	for _, name := range names {
		d, err := st.verifyFile(ctx, name)
		if err != nil {
			return files, damaged, fmt.Errorf("local: verify: %w", err)
		}
		files++
		if d == nil || st.obsolete(name) {
			continue
		}
		damaged++
		if st.damage.add(d) {
			st.log.Error("store file is damaged", "file", d.Path, "err", d.Reason)
		}
	}
	return files, damaged, nil
}

// verifyFile returns the damage of a table or blob file; nil if it has none. The error is one that says nothing about
// the file.
func (st *pebbleStore) verifyFile(ctx context.Context, name string) (*pebbledb.DamageError, error) {
	path := st.cfg.FS.PathJoin(st.cfg.Dir, name)
	err := pebbledb.CheckFile(ctx, st.cfg.FS, path)
	switch {
	case err == nil || ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE):
		return nil, err
	case oserror.IsNotExist(err):
		return &pebbledb.DamageError{Path: path, Offset: -1, Reason: "it is missing"}, nil
	}
	if d, ok := errors.AsType[*pebbledb.DamageError](err); ok {
		return d, nil
	}
	return &pebbledb.DamageError{Path: path, Offset: -1, Reason: firstLine(err)}, nil
}

// obsolete reports whether a file is no longer a part of the store.
func (st *pebbleStore) obsolete(name string) bool {
	names, err := st.mark.Files()
	return err == nil && !slices.Contains(names, name)
}
