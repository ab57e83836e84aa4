package datadir

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// memberSchema is the schema of a member's folder. Versions that know no clusters refuse it: they would write to the store
// without its log.
const memberSchema = 2

// ErrMember means that a command does not work on the folder of a member.
var ErrMember = errors.New("this server is a member of a cluster")

// Membership is what a member needs before it can read the store.
type Membership struct {
	Address string            `json:"address"`         // where it listens for other members
	Seeds   map[string]string `json:"seeds,omitempty"` // addresses of the members when it joined; none if it is the first

	ComputeOnly bool `json:"computeOnly,omitempty"` // its folder has no replica of the store, and is no device
}

// Membership returns nil unless the server is a member of a cluster.
func (d *Dir) Membership() *Membership { return d.manifest.Member }

// SetNodeship records that the server is a member, or with nil that it is alone again.
func (d *Dir) SetNodeship(m *Membership) error {
	d.manifest.Member, d.manifest.Starts, d.manifest.Schema = m, 0, current().schema
	if m != nil {
		d.manifest.Schema = memberSchema
	}
	return d.writeManifest()
}

// Log returns the folder of a member's replicated logs.
func (d *Dir) Log() string { return filepath.Join(d.path, "store-log") }

// Used reports whether a server has stored anything in the folder.
func (d *Dir) Used() bool { return d.Started() || d.hasStore() }

// sharedFiles are the files beside the node key that are the same on all members.
func sharedFiles() []string { return []string{"tls/ca.pem", "tls/ca.key", "instance-identity.pem"} }

// SharedFiles returns the files that a new member gets.
func (d *Dir) SharedFiles() (map[string][]byte, error) {
	files := make(map[string][]byte)
	for _, name := range sharedFiles() {
		data, err := os.ReadFile(filepath.Join(d.path, name))
		if err == nil {
			files[name] = data
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return files, nil
}

// Join gives a folder that was not used the secrets of a cluster, and makes it that of a member.
func (d *Dir) Join(m *Membership, nodeKey []byte, files map[string][]byte) error {
	if d.Used() {
		return fmt.Errorf("%s: %w", d.path, fs.ErrExist)
	}
	for _, name := range sharedFiles() {
		if path := filepath.Join(d.path, name); files[name] != nil {
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), WriteFile(path, files[name], 0o600)); err != nil {
				return err
			}
		}
	}
	if err := writeKept(filepath.Join(d.path, "node.key"), []byte(hex.EncodeToString(nodeKey)+"\n"), 0o600); err != nil {
		return err
	}
	return d.SetNodeship(m)
}

// ReadNodeKey returns the key of a folder that may be in use.
func ReadNodeKey(path string) ([]byte, error) {
	text, err := readKept(filepath.Join(path, "node.key"), false)
	if err != nil {
		return nil, err
	}
	return hex.DecodeString(strings.TrimSpace(string(text)))
}
