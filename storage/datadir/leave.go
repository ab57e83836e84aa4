package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
)

// This file has the steps that merge the data directories of stopped cluster nodes into one standalone server. Each
// step can be repeated after a crash.

// WithdrawLog renames a node's Raft log, so that the server cannot start as a node any more. It returns the new path,
// which does not exist if the log was lost.
func (d *Dir) WithdrawLog() (string, error) {
	path := d.Log() + ".replaying"
	if err := mirrorfs.Isolate(d.Store()); err != nil { // the other copies still have their logs
		return path, err
	}
	if err := discard(d.Log() + damagedSuffix); err != nil || !exists(d.Log()) {
		return path, err
	}
	return path, Rename(d.Log(), path)
}

// ReplayedLog returns the directory whose existence indicates that DiscardLog was called.
func (d *Dir) ReplayedLog() string { return d.Log() + ".replayed" }

// DiscardLog records that the replay of logs and other stores into the metadata store is complete, and removes the
// withdrawn log. A store that was set aside may have rows that no other store has, so that store is kept (see Kept),
// and so is the log while KeepOrphans is set.
func (d *Dir) DiscardLog() error {
	if err := renameToKept(d.DamagedStore()); err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(d.ReplayedLog(), 0o700), syncDir(d.storePath)); err != nil {
		return err
	}
	if d.KeepOrphans() {
		return renameToKept(d.Log() + ".replaying")
	}
	return discard(d.Log() + ".replaying")
}

// RestoreDamagedStore replaces the incomplete metadata store with the one that was set aside. It keeps both.
func (d *Dir) RestoreDamagedStore() error {
	if err := renameToKept(d.Store()); err != nil {
		return err
	}
	return Rename(d.DamagedStore(), d.Store())
}

const keptInfix = ".kept-"

// renameToKept renames a directory, if it exists, to a name that no server uses.
func renameToKept(path string) error {
	for n := 1; exists(path); n++ {
		if to := fmt.Sprint(path, keptInfix, n); !exists(to) {
			return Rename(path, to)
		}
	}
	return nil
}

// Kept returns the directories of the stores and logs that are left for the operator to remove.
func (d *Dir) Kept() (paths []string) {
	for _, k := range d.working() {
		entries, _ := os.ReadDir(k.path) // the directory is open
		for _, e := range entries {
			if strings.Contains(e.Name(), keptInfix) {
				paths = append(paths, filepath.Join(k.path, e.Name()))
			}
		}
	}
	return paths
}

// TakeDevice adopts another node's device, in the data directory path, as a device of this server.
func (d *Dir) TakeDevice(path string, id uint16) error {
	data, err := json.Marshal(Device{Region: d.ID(), ID: id})
	if err != nil {
		return err
	}
	return writeWithCopy(filepath.Join(path, deviceFile), append(data, '\n'), 0o600)
}

// Retire turns the directories of a node into ones that have only a device. The identity, the keys and the metadata
// store of the node are moved to the directory former-node in each.
func (d *Dir) Retire() error {
	// Retire the directory with the newest metadata store last.
	paths := slices.DeleteFunc(pathsOf(d.working()), func(p string) bool { return p == d.storePath })
	for _, path := range append(paths, d.storePath) {
		if err := retire(path); err != nil {
			return err
		}
	}
	return nil
}

func retire(path string) error {
	former := filepath.Join(path, "former-node")
	if err := os.MkdirAll(filepath.Join(former, "tls"), 0o700); err != nil {
		return err
	}
	names := []string{"store", "store" + damagedSuffix, "store-log", "store-log.replaying", "store.epoch", aloneFile}
	for _, name := range replicatedFiles() { // the manifest is last
		names = append(names, copyName(name), name)
	}
	for _, name := range names {
		if from := filepath.Join(path, name); exists(from) {
			if err := Rename(from, filepath.Join(former, name)); err != nil {
				return err
			}
		}
	}
	return syncDir(path)
}
