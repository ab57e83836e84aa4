package datadir

import (
	"bytes"
	"context"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/crypto/chacha20poly1305"
)

// With a key command, the files that hold keys are encrypted with a random wrapping key. The manifest has that key
// twice: encrypted with the secret that the command prints, and with the recovery passphrase. Every reader also takes a
// file in plaintext, so a crash while the files are being converted loses nothing.

// Wrapping describes how to obtain the key that encrypts a data directory's key files.
type Wrapping struct {
	Command      string `json:"command"` // for sh -c
	ByCommand    []byte `json:"byCommand"`
	Salt         []byte `json:"salt"`
	ByPassphrase []byte `json:"byPassphrase"`
	// RotationDue indicates that the master key has been on the disk in plaintext, and was not rotated since.
	RotationDue bool `json:"rotationDue,omitempty"`
}

// wrappedPrefix begins each line of a file that is encrypted.
const wrappedPrefix = "aureole-wrapped:"

// wrappingKey encrypts lines. The nonce is derived from the content, so equal lines stay equal: files can then be
// compared and merged without the key. A nil key leaves everything in plaintext.
type wrappingKey []byte

func (k wrappingKey) derive(purpose string, data []byte) []byte {
	mac := hmac.New(sha256.New, k)
	mac.Write([]byte(purpose + "\x00"))
	mac.Write(data)
	return mac.Sum(nil)
}

func (k wrappingKey) aead() cipher.AEAD {
	aead, _ := chacha20poly1305.NewX(k.derive("encryption", nil)) // the key has the right size
	return aead
}

func (k wrappingKey) seal(plain []byte) []byte {
	nonce := k.derive("nonce", plain)[:chacha20poly1305.NonceSizeX]
	return k.aead().Seal(slices.Clone(nonce), nonce, plain, nil)
}

func (k wrappingKey) open(sealed []byte) ([]byte, bool) {
	if k == nil || len(sealed) < chacha20poly1305.NonceSizeX {
		return nil, false
	}
	plain, err := k.aead().Open(nil, sealed[:chacha20poly1305.NonceSizeX], sealed[chacha20poly1305.NonceSizeX:], nil)
	return plain, err == nil
}

// wrap encrypts text and encodes it as a single line.
func (k wrappingKey) wrap(text []byte) []byte {
	if k == nil {
		return text
	}
	return append(base64.StdEncoding.AppendEncode([]byte(wrappedPrefix), k.seal(text)), '\n')
}

func isWrapped(text []byte) bool { return bytes.HasPrefix(text, []byte(wrappedPrefix)) }

var errWrapped = errors.New("it is damaged, or was encrypted for another data directory")

// unwrap undoes wrap. It returns any other text as it is.
func (k wrappingKey) unwrap(text []byte) ([]byte, error) {
	if !isWrapped(text) {
		return text, nil
	}
	// Invalid base64 makes open fail.
	sealed, _ := base64.StdEncoding.AppendDecode(nil, bytes.TrimSpace(text[len(wrappedPrefix):]))
	if plain, ok := k.open(sealed); ok {
		return plain, nil
	}
	return nil, errWrapped
}

// Secrets reads and writes the files of a data directory that hold keys. The zero value is for a directory without a
// key command.
type Secrets struct{ key wrappingKey }

// Read is like os.ReadFile. It also reads files that are in plaintext.
func (s Secrets) Read(name string) ([]byte, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	if data, err = s.key.unwrap(data); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return data, nil
}

// Write is like [WriteFile] with the mode 0600. It does not write if the file is right already.
func (s Secrets) Write(name string, data []byte) error {
	data = s.key.wrap(data)
	if info, err := os.Lstat(name); err == nil && info.Mode() == 0o600 {
		if have, err := os.ReadFile(name); err == nil && bytes.Equal(have, data) {
			return nil
		}
	}
	return WriteFile(name, data, 0o600)
}

// OpenSecrets returns the Secrets of a directory that may be in use. It runs the directory's key command, if any.
func OpenSecrets(path string) (Secrets, error) {
	m, err := ReadManifest(path)
	if err != nil || m.Wrapping == nil {
		return Secrets{}, nil // the caller's read reports what is missing or encrypted
	}
	secret, err := runRecorded(context.Background(), path, m.Wrapping)
	if err != nil {
		return Secrets{}, err
	}
	key, ok := wrappingKey(secret).open(m.Wrapping.ByCommand)
	if !ok {
		return Secrets{}, errOtherSecret
	}
	return Secrets{key}, nil
}

// Secrets returns the Secrets of the directory. Unless [Dir.UseKeyCommand] was called, the first call runs OpenSecrets.
func (d *Dir) Secrets() (Secrets, error) {
	if s := d.secrets.Load(); s != nil {
		return *s, nil
	}
	s, err := OpenSecrets(d.Path())
	if err == nil {
		d.secrets.Store(&s)
	}
	return s, err
}

// secretFiles returns the paths of a directory's key files, except those that have a checksummed .copy file.
func secretFiles(path string) []string {
	files, _ := filepath.Glob(filepath.Join(TLSDir(path), "acme-*", "*")) // the pattern is valid
	for _, name := range []string{
		"credentials", "instance-identity.pem", "tls/ca.key", "tls/key.pem", "tls/own/ca.key",
	} {
		files = append(files, filepath.Join(path, name))
	}
	return files
}

// convert rewrites a directory's key files, decrypting with from and encrypting with to. When encrypting, it also
// removes leftover files from earlier writes.
func convert(path string, from, to Secrets) error {
	for _, name := range secretFiles(path) {
		data, err := from.Read(name)
		if err == nil {
			err = to.Write(name, data)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	for _, name := range []string{identityFile, masterKeyFile} {
		if err := convertWithCopy(filepath.Join(path, name), from, to); err != nil {
			return err
		}
	}
	if to.key == nil {
		return nil
	}
	remains := secretFiles(path)
	for _, name := range []string{identityFile, masterKeyFile} {
		remains = append(remains, filepath.Join(path, name), filepath.Join(path, copyName(name)))
	}
	for _, name := range remains {
		if err := errors.Join(os.RemoveAll(name+".tmp"), os.RemoveAll(name+".damaged")); err != nil {
			return err
		}
	}
	return syncDir(path)
}

func convertWithCopy(name string, from, to Secrets) error {
	have, err := readWithCopy(name, true)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var want []byte
	if filepath.Base(name) == masterKeyFile {
		var keys [][]byte
		keys, err = from.parseMasterKeys(have)
		want = to.formatMasterKeys(keys)
	} else {
		want, err = from.key.unwrap(have)
		want = to.key.wrap(want)
	}
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", name, err)
	case bytes.Equal(have, want):
		return nil
	}
	return writeWithCopy(name, want, 0o600)
}
