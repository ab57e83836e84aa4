package datadir

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// masterKeyFile has every version of the master key that this node has seen, one in hex on each line, the oldest
// first. Lines are only ever added, so the newest file opens every backup. The store says which key is in use.
const masterKeyFile = "node.key"

const masterKeySize = 32

// ParseMasterKeys returns the keys in the content of a node.key. There is at least one.
func ParseMasterKeys(text []byte) (keys [][]byte, err error) {
	for line := range bytes.FieldsSeq(text) {
		key, err := hex.AppendDecode(nil, line)
		if err != nil || len(key) != masterKeySize {
			keys = nil
			break
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errors.New("node.key does not hold keys of 32 bytes in hex; restore it from a backup")
	}
	return keys, nil
}

// FormatMasterKeys returns the content of a node.key.
func FormatMasterKeys(keys [][]byte) (text []byte) {
	for _, key := range keys {
		text = append(hex.AppendEncode(text, key), '\n')
	}
	return text
}

// ReadMasterKeys returns the versions of the master key in a directory that may be in use.
func ReadMasterKeys(path string) ([][]byte, error) { return readMasterKeys(path, false) }

func readMasterKeys(path string, repair bool) ([][]byte, error) {
	text, err := readWithCopy(filepath.Join(path, masterKeyFile), repair)
	if err != nil {
		return nil, err
	}
	keys, err := ParseMasterKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return keys, nil
}

func writeMasterKeys(path string, keys [][]byte) error {
	return writeWithCopy(filepath.Join(path, masterKeyFile), FormatMasterKeys(keys), 0o600)
}

// NodeKey returns the first version of the master key. It generates that key on the first start.
func (d *Dir) NodeKey() ([]byte, error) {
	keys, err := readMasterKeys(d.Path(), true)
	switch {
	case err == nil:
		return keys[0], nil
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	case d.hasStore():
		return nil, fmt.Errorf("%s is missing; without it the secrets in the store cannot be read, "+
			"restore it from a backup", filepath.Join(d.path, masterKeyFile))
	}
	key := make([]byte, masterKeySize)
	rand.Read(key) // never fails
	return key, writeMasterKeys(d.path, [][]byte{key})
}

// MasterKeys returns the versions of the master key.
func (s *Store) MasterKeys() ([][]byte, error) { return ReadMasterKeys(s.dir.Path()) }

// addMasterKeys appends the versions of the master key that only a directory has.
func addMasterKeys(keys [][]byte, path string) [][]byte {
	others, _ := ReadMasterKeys(path) // the disk may have failed
	for _, key := range others {
		if !slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) }) {
			keys = append(keys, key)
		}
	}
	return keys
}

// MergeMasterKeys adds the versions of the master key that only another directory has, and returns all versions.
func (d *Dir) MergeMasterKeys(other string) ([][]byte, error) {
	keys, err := ReadMasterKeys(d.Path())
	if err != nil {
		return nil, err
	}
	keys = addMasterKeys(keys, other)
	return keys, d.save(func(path string) error { return writeMasterKeys(path, keys) })
}

// SaveMasterKeys replaces the versions of the master key. If the store has several copies, the keys are durable in at
// least two directories.
func (s *Store) SaveMasterKeys(keys [][]byte) error {
	err := s.dir.save(func(path string) error { return writeMasterKeys(path, keys) })
	if c := s.Copies(); err == nil && c.Keys < min(c.Store, 2) {
		return s.dir.withFaults(errors.New("only one disk has taken the master key"))
	}
	return err
}

// RemoveSecrets removes the master key and the root's credentials.
func (d *Dir) RemoveSecrets() error {
	key := filepath.Join(d.path, masterKeyFile)
	for _, name := range []string{d.Credentials(), key + ".damaged", key, copyName(key)} {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return syncDir(d.path)
}
