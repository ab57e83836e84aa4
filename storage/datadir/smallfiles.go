package datadir

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// Small files that cannot be regenerated have a copy, which begins with its checksum. Otherwise, a single damaged bit
// in a key or an id could make all data useless.

// copyName returns the name of a file's copy.
func copyName(name string) string { return name + ".copy" }

func checksumLine(data []byte) []byte {
	sum := sha256.Sum256(data)
	return append(hex.AppendEncode(nil, sum[:]), '\n')
}

// writeWithCopy writes a file and its copy. It writes the copy first, because readWithCopy prefers the copy.
func writeWithCopy(name string, data []byte, mode fs.FileMode) error {
	if err := WriteFile(copyName(name), append(checksumLine(data), data...), mode); err != nil {
		return err
	}
	return WriteFile(name, data, mode)
}

// readWithCopy returns the content of a file, or that of its copy if the copy is undamaged and differs. If repair is
// true, it also replaces the damaged file and keeps it under another name.
func readWithCopy(name string, repair bool) ([]byte, error) {
	data, err := os.ReadFile(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	text, cerr := os.ReadFile(copyName(name))
	line := sha256.Size*2 + 1
	if cerr != nil || len(text) < line || !bytes.Equal(checksumLine(text[line:]), text[:line]) {
		return data, err // an older version wrote the file, or the copy itself is damaged
	}
	// The checksum matches, so the copy is authoritative.
	kept := text[line:]
	if err == nil && bytes.Equal(data, kept) || !repair {
		return kept, nil
	}
	if err == nil {
		if err := os.Rename(name, name+".damaged"); err != nil {
			return nil, err
		}
	}
	info, err := os.Stat(copyName(name))
	if err != nil {
		return nil, err
	}
	if err := WriteFile(name, kept, info.Mode().Perm()); err != nil {
		return nil, fmt.Errorf("restore %s from its copy: %w", name, err)
	}
	return kept, nil
}

// keepCopy writes the copy of a file if the copy is missing or damaged. data is the content of the file, which must be
// known to be right.
func keepCopy(name string, data []byte) error {
	want := append(checksumLine(data), data...)
	if have, err := os.ReadFile(copyName(name)); err == nil && bytes.Equal(have, want) {
		return nil
	}
	return WriteFile(copyName(name), want, 0o600)
}

// checkedFiles returns the small files that have a copy with a checksum. The manifest is last.
func checkedFiles() []string { return []string{identityFile, masterKeyFile, "aureole.json"} }

// replicatedFiles returns the files that every directory of a server has, so that commands and the next start can use
// any of them. The manifest is last.
func replicatedFiles() []string {
	return slices.Concat(sharedFiles(), []string{rosterFile, "credentials", "server.json"}, checkedFiles())
}

// smallFiles holds the content of those replicatedFiles that exist.
type smallFiles map[string][]byte

func readSmallFiles(path string) (smallFiles, error) {
	files := make(smallFiles)
	for _, name := range replicatedFiles() {
		data, err := readWithCopy(filepath.Join(path, name), false)
		if err == nil {
			files[name] = data
		} else if !errors.Is(err, fs.ErrNotExist) || name == "aureole.json" {
			return nil, err
		}
	}
	// A damaged key must not replace an intact one.
	if linesOfMasterKeys(files[masterKeyFile]) == nil {
		delete(files, masterKeyFile)
	}
	if !json.Valid(files[identityFile]) && !isWrapped(files[identityFile]) {
		delete(files, identityFile)
	}
	return files, nil
}

// writeTo writes the files that are missing or different in the directory at path.
func (files smallFiles) writeTo(path string) error {
	for _, name := range replicatedFiles() {
		to, write := filepath.Join(path, name), WriteFile
		if have, _ := readWithCopy(to, false); files[name] == nil || bytes.Equal(have, files[name]) {
			continue
		}
		if slices.Contains(checkedFiles(), name) {
			write = writeWithCopy
		}
		if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			return err
		}
		if err := write(to, files[name], 0o600); err != nil {
			return err
		}
	}
	return nil
}

func removeSmallFiles(path string) (err error) {
	for _, name := range slices.Backward(append([]string{storeLabel}, replicatedFiles()...)) {
		name = filepath.Join(path, name)
		err = errors.Join(err, os.RemoveAll(copyName(name)), os.RemoveAll(name))
	}
	return err
}

// checkNew returns an error if the metadata store or the small files would replace foreign files in a directory.
func checkNew(path string) error {
	for _, name := range append(replicatedFiles(), "store", "store.old", "store.next", "store-log", "snapshots") {
		if exists(filepath.Join(path, name)) {
			return fmt.Errorf("%s: %w: a replica of the metadata store would replace its %s", path, ErrForeign, name)
		}
	}
	return nil
}
