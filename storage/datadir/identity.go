package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/aureole-cloud/aureole/storage/cluster"
)

// identityFile holds the node's own key. No other node and no backup has its content.
const identityFile = "identity.key"

// Identity returns the identity of this node in a cluster. It creates the identity if there is none.
func (d *Dir) Identity() (cluster.Identity, error) {
	s, err := d.Secrets()
	if err != nil {
		return cluster.Identity{}, err
	}
	i, err := s.readIdentity(d.Path(), true)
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
	s, err := d.Secrets()
	if err != nil {
		return err
	}
	data = s.key.wrap(append(data, '\n'))
	return d.save(func(path string) error { return writeWithCopy(filepath.Join(path, identityFile), data, 0o600) })
}

// Identity returns the identity in a directory that may be in use. If there is none, the error is fs.ErrNotExist.
func (s Secrets) Identity(path string) (cluster.Identity, error) { return s.readIdentity(path, false) }

func (s Secrets) readIdentity(path string, repair bool) (i cluster.Identity, err error) {
	name := filepath.Join(path, identityFile)
	data, err := readWithCopy(name, repair)
	if err != nil {
		return i, err
	}
	if data, err = s.key.unwrap(data); err != nil || json.Unmarshal(data, &i) != nil { // the error would quote the key
		return cluster.Identity{}, fmt.Errorf("%s is damaged", name)
	}
	return i, nil
}
