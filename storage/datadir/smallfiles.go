package datadir

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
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
