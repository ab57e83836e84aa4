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

// masterKeyFile has every version of the master key that this node has seen, one in hex on each line, the oldest first.
// Lines are only ever added, so the newest file can decrypt every backup. The metadata store says which key is in use.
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

// parseMasterKeys is like ParseMasterKeys for a file whose lines may be encrypted. It skips lines encrypted with a
// different wrapping key, which can come from a disk that was absent for a while. A key present both encrypted and in
// plaintext is returned once.
func (s Secrets) parseMasterKeys(text []byte) ([][]byte, error) {
	var lines [][]byte
	for line := range bytes.FieldsSeq(text) {
		if line, err := s.key.unwrap(line); err == nil {
			lines = appendNew(lines, bytes.TrimSpace(line))
		}
	}
	if len(lines) == 0 && isWrapped(text) {
		return nil, fmt.Errorf("%s is encrypted for a key command, and can be decrypted only in its own data directory",
			masterKeyFile)
	}
	return ParseMasterKeys(bytes.Join(lines, []byte("\n")))
}

func (s Secrets) formatMasterKeys(keys [][]byte) (text []byte) {
	for key := range slices.Chunk(keys, 1) {
		text = append(text, s.key.wrap(FormatMasterKeys(key))...)
	}
	return text
}

// appendNew appends the items that a list lacks.
func appendNew(list [][]byte, items ...[]byte) [][]byte {
	for _, item := range items {
		if !slices.ContainsFunc(list, func(have []byte) bool { return bytes.Equal(have, item) }) {
			list = append(list, item)
		}
	}
	return list
}

// linesOfMasterKeys returns the lines of a node.key as they are, or nothing if the file is damaged.
func linesOfMasterKeys(text []byte) (lines [][]byte) {
	for line := range bytes.Lines(text) {
		if _, err := ParseMasterKeys(line); err == nil || isWrapped(line) {
			lines = append(lines, slices.Concat(bytes.TrimSpace(line), []byte("\n")))
		} else if len(bytes.TrimSpace(line)) > 0 {
			return nil
		}
	}
	return lines
}

// MasterKeys returns the master key versions in a directory that may be in use.
func (s Secrets) MasterKeys(path string) ([][]byte, error) { return s.readMasterKeys(path, false) }

func (s Secrets) readMasterKeys(path string, repair bool) ([][]byte, error) {
	text, err := readWithCopy(filepath.Join(path, masterKeyFile), repair)
	if err != nil {
		return nil, err
	}
	keys, err := s.parseMasterKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return keys, nil
}

func (d *Dir) readMasterKeys(repair bool) ([][]byte, error) {
	s, err := d.Secrets()
	if err != nil {
		return nil, err
	}
	return s.readMasterKeys(d.Path(), repair)
}

func (d *Dir) writeMasterKeys(keys [][]byte) error {
	s, err := d.Secrets()
	if err != nil {
		return err
	}
	text := s.formatMasterKeys(keys)
	return d.save(func(path string) error { return writeWithCopy(filepath.Join(path, masterKeyFile), text, 0o600) })
}

// NodeKey returns the first master key version. It generates that key on the first start.
func (d *Dir) NodeKey() ([]byte, error) {
	keys, err := d.readMasterKeys(true)
	switch {
	case err == nil:
		return keys[0], nil
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	case d.hasStore():
		return nil, fmt.Errorf("%s is missing; without it the secrets in the metadata store cannot be read, restore "+
			"it from a backup", filepath.Join(d.path, masterKeyFile))
	}
	key := make([]byte, masterKeySize)
	rand.Read(key) // never fails
	return key, d.writeMasterKeys([][]byte{key})
}

// MasterKeys returns the master key versions.
func (s *Store) MasterKeys() ([][]byte, error) { return s.dir.MasterKeys() }

// MergeMasterKeys adds the master key versions that only another directory has, and returns all versions.
func (d *Dir) MergeMasterKeys(other string) ([][]byte, error) {
	keys, err := d.readMasterKeys(false)
	if err != nil {
		return nil, err
	}
	s, _ := OpenSecrets(other)     // best effort: the secret may have been lost with its machine
	more, _ := s.MasterKeys(other) // best effort: the disk may have failed
	keys = appendNew(keys, more...)
	return keys, d.writeMasterKeys(keys)
}

// SaveMasterKeys replaces the master key versions. If the metadata store has several copies, the keys are durable in at
// least two directories.
func (s *Store) SaveMasterKeys(keys [][]byte) error {
	err := s.dir.writeMasterKeys(keys)
	if c := s.Copies(); err == nil && c.Keys < min(c.Store, 2) {
		return s.dir.withFaults(errors.New("the master key was written to only one disk"))
	}
	return err
}

// RemoveSecrets removes the master key, the root's credentials, and the keys of the cluster's TLS CA and instance
// identity certificate.
func (d *Dir) RemoveSecrets() error {
	key := filepath.Join(d.path, masterKeyFile)
	for _, name := range []string{
		d.Credentials(), key + ".damaged", key, copyName(key), d.InstanceIdentity(), filepath.Join(d.TLS(), "ca.key"),
	} {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return syncDir(d.path)
}
