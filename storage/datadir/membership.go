package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// ErrInCluster means that a command does not work on the directory of a node.
var ErrInCluster = errors.New("this server is a node of a cluster")

// Membership holds the cluster information that a node needs before it can read the metadata store.
type Membership struct {
	Address string `json:"address"` // where the node listens for other nodes
	// addresses of the nodes when this node joined; none for the first node
	Seeds map[string]string `json:"seeds,omitempty"`

	// its directory has no replica of the metadata store, and is not a device
	ComputeOnly bool `json:"computeOnly,omitempty"`
}

// Membership returns the server's cluster membership, or nil for a standalone server.
func (d *Dir) Membership() *Membership { return d.manifest.Membership }

// SetMembership records that the server is a cluster node or, if m is nil, that it is a single server again.
func (d *Dir) SetMembership(m *Membership) error {
	d.saving.Lock()
	d.manifest.Membership, d.manifest.Starts = m, 0
	d.saving.Unlock()
	return d.writeManifest()
}

// Log returns the directory of a node's replicated logs.
func (d *Dir) Log() string { return d.Store() + logSuffix }

// Used reports whether a server has stored anything in the directory.
func (d *Dir) Used() bool { return d.Started() || d.hasStore() }

// sharedFiles returns the files other than the node key that are the same on all storage nodes.
func sharedFiles() []string { return []string{"tls/ca.pem", "tls/ca.key", "instance-identity.pem"} }

// SharedFiles returns the files that a new node gets.
func (d *Dir) SharedFiles() (map[string][]byte, error) {
	s, err := d.Secrets()
	if err != nil {
		return nil, err
	}
	files := make(map[string][]byte)
	for _, name := range sharedFiles() {
		data, err := s.Read(filepath.Join(d.Path(), name))
		if err == nil {
			files[name] = data
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return files, nil
}

// Join writes the secrets of a cluster to an unused directory, and makes it the directory of a node.
func (d *Dir) Join(m *Membership, masterKeys [][]byte, files map[string][]byte) error {
	if d.Used() {
		return fmt.Errorf("%s: %w", d.path, fs.ErrExist)
	}
	for _, name := range sharedFiles() {
		path := filepath.Join(d.path, name)
		if files[name] != nil {
			s, err := d.Secrets()
			if err != nil {
				return err
			}
			// Write public files, such as the CA certificate, unencrypted.
			if !slices.Contains(secretFiles(d.path), path) {
				s = Secrets{}
			}
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700),
				s.Write(path, files[name])); err != nil {
				return err
			}
		}
	}
	if len(masterKeys) == 0 { // a compute-only node
		return d.SetMembership(m)
	}
	if err := d.writeMasterKeys(masterKeys); err != nil {
		return err
	}
	return d.SetMembership(m)
}
