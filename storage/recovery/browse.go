package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// SignedWith reports whether a backup is signed with one of the versions of a master key, and so comes from that server
// or its cluster.
func SignedWith(m *backup.Manifest, masterKeys [][]byte) bool {
	return slices.ContainsFunc(masterKeys, func(key []byte) bool { return m.SignedBy(byMasterKey, key) })
}

// Browse calls read with a temporary copy of a backup's metadata store, and with access to its blobs. The copy is made
// below parent. The caller has authenticated the backup.
func Browse(
	ctx context.Context, repo *backup.Repository, m *backup.Manifest, parent string, log *slog.Logger,
	read func(kv.Store, *backup.Selection) error,
) error {
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, "browse-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := checkSpace(dir, m); err != nil {
		return err
	}
	spool, err := os.Create(filepath.Join(dir, "spool"))
	if err != nil {
		return err
	}
	defer spool.Close()
	if err := repo.RestoreFiles(ctx, m, filepath.Join(dir, "store")); err != nil {
		return err
	}
	store, err := openStore(ctx, filepath.Join(dir, "store"), log)
	if err != nil {
		return fmt.Errorf("cannot open the backup's metadata store: %w", err)
	}
	err = read(store, repo.NewSelection(m, spool))
	return errors.Join(err, store.Close())
}

// checkSpace returns an error unless dir has room for the copy plus a 50% margin, so that browsing cannot fill a
// running server's disk.
func checkSpace(dir string, m *backup.Manifest) error {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(dir, &disk); err != nil {
		return err
	}
	need := min(m.Bytes, backup.MaxSpool)
	for _, f := range m.Files {
		need += f.Size
	}
	if free := int64(disk.Bavail) * int64(disk.Bsize); free < need+need/2 {
		return fmt.Errorf("reading the backup takes %d MiB in %s: %w", (need+need/2)>>20, dir, syscall.ENOSPC)
	}
	return nil
}
