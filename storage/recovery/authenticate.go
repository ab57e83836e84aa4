package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// The names of a manifest's signatures. A backup with sealed (passphrase-encrypted) keys has both, so that a master key
// that has leaked cannot forge a backup that the passphrase accepts.
const (
	// byMasterKey is made with the newest key in node.key.
	byMasterKey = "masterKey"
	// byPassphrase is made with a random key, which is sealed together with the key files under the name signingKey.
	byPassphrase = "passphrase"
	signingKey   = "manifest.key"
)

var (
	// ErrUnsigned means that the backup has no signature for the given secret. Either a release that did not sign
	// backups has written the backup, or somebody has removed the signature; the backup itself cannot tell which.
	ErrUnsigned = errors.New("the backup is not signed")
	// ErrForged means that the backup was changed after it was signed.
	ErrForged = fmt.Errorf("%w: its signature is wrong or was removed, so it has been tampered with", backup.ErrDamaged)
)

// Secrets are the credentials that the operator supplies to decrypt and authenticate a backup.
type Secrets struct {
	Passphrase string // for sealed keys
	NodeKey    []byte // content of node.key; it replaces the passphrase
}

// IsSet reports whether there is a secret. Without a secret, no backup can be authenticated.
func (s Secrets) IsSet() bool { return s.Passphrase != "" || s.NodeKey != nil }

// Authenticate returns nil if a backup is signed with the secret. Otherwise the error is ErrUnsigned, ErrForged,
// ErrOtherKey, backup.ErrPassphrase, or a failure to read the backup.
func Authenticate(ctx context.Context, repo *backup.Repository, m *backup.Manifest, s Secrets) error {
	_, err := openKeys(ctx, repo, m, s)
	return err
}

// openKeys authenticates a backup and returns its key files, or none if the secrets cannot decrypt them. The files are
// returned even with ErrUnsigned. The required signature depends on the secret given, not on the manifest, which a
// forger controls.
func openKeys(ctx context.Context, repo *backup.Repository, m *backup.Manifest, s Secrets) (map[string][]byte, error) {
	if s.NodeKey != nil {
		key, err := keyOfBackup(m, s.NodeKey)
		if err != nil {
			return nil, err
		}
		return map[string][]byte{nodeKey: s.NodeKey}, checkSignature(m, byMasterKey, key, false)
	}
	sealed := m.Keys.Method == backup.KeysSealed
	if m.Keys.Method == backup.KeysNone || sealed && s.Passphrase == "" {
		return nil, fmt.Errorf("%w with a passphrase: %s", ErrUnsigned, m.ID())
	}
	data, err := repo.Content(ctx, m.Keys.Pieces)
	if err == nil && sealed {
		data, err = backup.Unseal(s.Passphrase, data)
	}
	if err != nil {
		return nil, err
	}
	var keys map[string][]byte
	if err := json.Unmarshal(data, &keys); err != nil {
		return nil, fmt.Errorf("%w: keys of %s: %w", backup.ErrDamaged, m.ID(), err)
	}
	if _, err := keyOfBackup(m, keys[nodeKey]); err != nil {
		return nil, err
	}
	if !sealed {
		return keys, fmt.Errorf("%w with a passphrase: %s", ErrUnsigned, m.ID())
	}
	// A signing key among the sealed keys proves that the backup was signed.
	return keys, checkSignature(m, byPassphrase, keys[signingKey], keys[signingKey] != nil)
}

// checkSignature checks one signature. wasSigned indicates that the backup is known to have had that signature.
func checkSignature(m *backup.Manifest, name string, secret []byte, wasSigned bool) error {
	switch {
	case m.SignedBy(name, secret):
		return nil
	case wasSigned || m.HasSignature(name):
		return fmt.Errorf("%w: %s", ErrForged, m.ID())
	}
	return fmt.Errorf("%w: %s", ErrUnsigned, m.ID())
}

// keyOfBackup finds, in the contents of a node.key file, the master key that was current when the backup was made.
func keyOfBackup(m *backup.Manifest, file []byte) ([]byte, error) {
	all, _ := datadir.ParseMasterKeys(file) // a file that is not a node.key has no key
	at := slices.IndexFunc(all, func(key []byte) bool { return keyFingerprint(key) == m.Keys.Check })
	if at < 0 {
		return nil, ErrOtherKey
	}
	return all[at], nil
}
