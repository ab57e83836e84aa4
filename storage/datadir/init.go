package datadir

import (
	"errors"
	"fmt"
)

// Init records in an empty data directory that the operator wants a new region there. It creates the directory if path
// is missing. It returns an error if a server has used the directory, or has joined a cluster with it.
func Init(path string) (err error) {
	d, err := Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	if d.Used() || d.Membership() != nil {
		return fmt.Errorf("%s holds the data of a server, which starts without this command", path)
	}
	d.manifest.Initialized = true
	return d.writeManifest()
}

// Initialized reports whether Init was called for the directory.
func (d *Dir) Initialized() bool { return d.manifest.Initialized }
