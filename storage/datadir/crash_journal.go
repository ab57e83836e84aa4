package datadir

import (
	"errors"
	"os"
	"path/filepath"
)

const crashJournalFile = "crashes.json"

// CrashJournal returns the data last passed to SaveCrashJournal, or nil if that cannot be read.
func (d *Dir) CrashJournal() []byte {
	data, _ := os.ReadFile(filepath.Join(d.Path(), crashJournalFile)) // its loss only delays a quarantine
	return data
}

// SaveCrashJournal stores data so that it survives the process, but not necessarily a power failure. It overwrites the
// file in place, which needs no sync and usually no free space. After a crash, older bytes may follow the data.
func (d *Dir) SaveCrashJournal(data []byte) error {
	path := filepath.Join(d.Path(), crashJournalFile)
	return d.Call(path, func() error {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		if _, err := f.Write(data); err != nil {
			return errors.Join(err, f.Close())
		}
		return errors.Join(f.Truncate(int64(len(data))), f.Close())
	})
}
