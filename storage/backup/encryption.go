package backup

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
)

// keyFile holds the random key of an encrypted repository, sealed with the passphrase.
const keyFile = "key"

// The errors of encrypted repositories.
var (
	// ErrEncrypted means that the repository is encrypted, and no passphrase was given.
	ErrEncrypted = errors.New("the backups are encrypted, and no passphrase was given")
	// ErrNotEncrypted means that a repository cannot be encrypted, because it has files without encryption.
	ErrNotEncrypted = errors.New("the backup destination has unencrypted backups; specify an empty one")
)

// Unlock returns the repository in a target, whether it is encrypted or not. Only an encrypted one needs a passphrase.
func Unlock(ctx context.Context, t Target, passphrase string) (*Repository, error) {
	sealed, err := t.Get(ctx, keyFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Open(t), nil
	case err != nil:
		return nil, fmt.Errorf("backup: read %s: %w", t, err)
	case passphrase == "":
		return nil, ErrEncrypted
	}
	key, err := Unseal(passphrase, sealed)
	if err != nil {
		return nil, err
	}
	if len(key) != repositoryKeySize {
		return nil, damaged(keyFile, "it has no key")
	}
	block, err := aes.NewCipher(key[:32])
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return &Repository{target: &encrypted{t, aead}, nameKey: key[32:]}, err
}

// repositoryKeySize is the combined size of the AES-256 key and the HMAC key that names pieces (content-addressed data
// files).
const repositoryKeySize = 64

// Encrypt is like Unlock, but first enables encryption if the repository is empty. The result is always encrypted.
func Encrypt(ctx context.Context, t Target, passphrase string) (*Repository, error) {
	r, err := Unlock(ctx, t, passphrase)
	if err != nil || r.Encrypted() {
		return r, err
	}
	held, unlock, err := t.Lock(ctx)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(createKey(held, t, passphrase), unlock()); err != nil {
		return nil, err
	}
	if r, err = Unlock(ctx, t, passphrase); err == nil && !r.Encrypted() {
		return nil, damaged(keyFile, "it is missing")
	}
	return r, err
}

// createKey writes the key of a repository that has none. The caller holds the lock.
func createKey(ctx context.Context, t Target, passphrase string) error {
	// If another process has created the key meanwhile, err is nil and there is nothing to do.
	if _, err := t.Get(ctx, keyFile); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, dir := range []string{manifestDir, dataDir} {
		if err := t.List(ctx, dir, func(string, int64) error { return ErrNotEncrypted }); err != nil {
			return fmt.Errorf("%s: %w", t, err)
		}
	}
	key := make([]byte, repositoryKeySize)
	rand.Read(key) // never fails
	sealed, err := Seal(passphrase, key)
	if err != nil {
		return err
	}
	return t.Put(ctx, keyFile, sealed)
}

// Encrypted reports whether all files of the repository are encrypted.
func (r *Repository) Encrypted() bool { return r.nameKey != nil }

// hash returns the name of a piece. In an encrypted repository, names cannot be used to confirm guessed content.
func (r *Repository) hash(data []byte) Hash {
	if !r.Encrypted() {
		return sha256.Sum256(data)
	}
	mac := hmac.New(sha256.New, r.nameKey)
	mac.Write(data)
	return Hash(mac.Sum(nil))
}

// encrypted is a target whose files are encrypted, and bound to their names.
type encrypted struct {
	Target
	aead cipher.AEAD
}

// Put implements Target.
func (e *encrypted) Put(ctx context.Context, name string, data []byte) error {
	return e.Target.Put(ctx, name, e.aead.Seal(nil, nil, data, []byte(name)))
}

// Get implements Target.
func (e *encrypted) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := e.Target.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	if data, err = e.aead.Open(data[:0], nil, data, []byte(name)); err != nil {
		return nil, damaged(name, "its content is not what was written")
	}
	return data, nil
}

// List implements Target.
func (e *encrypted) List(ctx context.Context, dir string, fn func(string, int64) error) error {
	return e.Target.List(ctx, dir, func(name string, size int64) error {
		return fn(name, max(size-int64(e.aead.Overhead()), 0))
	})
}
