package datadir

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
)

// This file has the steps that give a stopped server a rebuilt metadata store. They can be repeated after a crash.

const rebuiltSuffix = ".rebuilt"

// DevicePaths returns the server's working data directories, by the ID of their device.
func (d *Dir) DevicePaths() map[uint16]string {
	paths := make(map[uint16]string)
	for _, k := range d.working() {
		if k.label.ID != 0 {
			paths[k.label.ID] = k.path
		}
	}
	return paths
}

// MasterKeys returns the master key versions.
func (d *Dir) MasterKeys() ([][]byte, error) { return d.readMasterKeys(false) }

// IntactStore returns the directory of an undamaged copy of the metadata store, or "" if there is none.
func (d *Dir) IntactStore(ctx context.Context) string {
	c := local.Default("")
	c.MustExist = true
	for _, dir := range d.storeDirs() {
		if exists(dir) && !exists(dir+damagedSuffix) && VerifyStore(ctx, c, dir) == nil {
			return dir
		}
	}
	return ""
}

// BeginRebuild returns unused paths for a new metadata store and, on a node, its Raft log.
func (d *Dir) BeginRebuild() (store, log string, _ error) {
	store, log = d.Store()+rebuiltSuffix, d.Log()+rebuiltSuffix
	return store, log, errors.Join(os.RemoveAll(store), os.RemoveAll(log))
}

// FinishRebuild puts the closed stores from BeginRebuild in place. It keeps what is left of the old ones (see Kept),
// and makes the server keep blobs without a record.
func (d *Dir) FinishRebuild() error {
	if err := d.update(func(m *Manifest) { m.KeepOrphans, m.Starts = true, 0 }); err != nil {
		return err
	}
	// The newest copy goes last, so that an interruption never leaves only an older one.
	for _, store := range slices.Backward(d.storeDirs()) {
		log := store + logSuffix
		for _, path := range []string{store + damagedSuffix, log + damagedSuffix, store, log} {
			if err := renameToKept(path); err != nil {
				return err
			}
		}
		alone := filepath.Join(filepath.Dir(store), aloneFile)
		if err := errors.Join(os.RemoveAll(mirrorfs.EpochFile(store)), os.RemoveAll(alone)); err != nil {
			return err
		}
	}
	if d.Membership() != nil {
		if err := Rename(d.Log()+rebuiltSuffix, d.Log()); err != nil {
			return err
		}
	}
	if err := mirrorfs.Supersede(d.Store()); err != nil {
		return err
	}
	return Rename(d.Store()+rebuiltSuffix, d.Store())
}
