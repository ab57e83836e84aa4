package datadir

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
)

// The steps by which stopped nodes become one single server. Each step can be repeated after a crash.

// WithdrawLog renames the log of a node, so that the server cannot start as a node any more. It returns the new path,
// at which there is nothing if the log was lost.
func (d *Dir) WithdrawLog() (string, error) {
	path := d.Log() + ".replaying"
	if err := discard(d.Log() + damagedSuffix); err != nil || !exists(d.Log()) {
		return path, err
	}
	return path, Rename(d.Log(), path)
}

// ReplayedLog returns the directory whose existence says that DiscardLog was called.
func (d *Dir) ReplayedLog() string { return d.Log() + ".replayed" }

// DiscardLog records that the store has all that it will get from logs and other stores. It removes the withdrawn log
// and a store that was set aside.
func (d *Dir) DiscardLog() error {
	if err := errors.Join(discard(d.DamagedStore()), os.MkdirAll(d.ReplayedLog(), 0o700), syncDir(d.path)); err != nil {
		return err
	}
	return discard(d.Log() + ".replaying")
}

// RestoreDamagedStore puts a store that was set aside in the place of the incomplete one.
func (d *Dir) RestoreDamagedStore() error {
	if err := discard(d.Store()); err != nil {
		return err
	}
	return Rename(d.DamagedStore(), d.Store())
}

// TakeDevice makes the device of another node in the data directory path a device of this server.
func (d *Dir) TakeDevice(path string, id uint16) error {
	data, err := json.Marshal(Device{Region: d.ID(), ID: id})
	if err != nil {
		return err
	}
	return writeWithCopy(filepath.Join(path, deviceFile), append(data, '\n'), 0o600)
}

// Retire turns the first directory of a node into one that has only a device. The identity, the keys and the store of
// the node are moved to the directory former-node in it.
func (d *Dir) Retire() error {
	former := filepath.Join(d.path, "former-node")
	if err := os.MkdirAll(filepath.Join(former, "tls"), 0o700); err != nil {
		return err
	}
	names := append([]string{"store", "store" + damagedSuffix, "store-log.replaying", rosterFile, "credentials"},
		identityFiles()...)
	for _, name := range names { // the manifest is last
		if from := filepath.Join(d.path, name); exists(from) {
			if err := Rename(from, filepath.Join(former, name)); err != nil {
				return err
			}
		}
	}
	return syncDir(d.path)
}
