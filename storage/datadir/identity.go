package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/aureole-cloud/aureole/storage/cluster"
)

// identityFile has the node's own key. No other node and no backup has its content.
const identityFile = "identity.key"

// Identity returns the identity of this node in a cluster. It creates the identity if there is none.
func (d *Dir) Identity() (cluster.Identity, error) {
	i, err := readIdentity(d.Path(), true)
	if !errors.Is(err, fs.ErrNotExist) {
		return i, err
	}
	i = cluster.NewIdentity()
	if err := d.SetIdentity(i); err != nil {
		return cluster.Identity{}, err
	}
	return i, nil
}

// SetIdentity stores the identity of this node.
func (d *Dir) SetIdentity(i cluster.Identity) error {
	data, err := json.Marshal(i)
	if err != nil {
		return err
	}
	data = append(data, '\n')
	return d.save(func(path string) error { return writeWithCopy(filepath.Join(path, identityFile), data, 0o600) })
}

// ReadIdentity returns the identity in a directory that may be in use. If there is none, the error is fs.ErrNotExist.
func ReadIdentity(path string) (cluster.Identity, error) { return readIdentity(path, false) }

func readIdentity(path string, repair bool) (i cluster.Identity, err error) {
	name := filepath.Join(path, identityFile)
	data, err := readWithCopy(name, repair)
	if err != nil {
		return i, err
	}
	if json.Unmarshal(data, &i) != nil { // the error would quote the key
		return cluster.Identity{}, fmt.Errorf("%s is damaged", name)
	}
	return i, nil
}
