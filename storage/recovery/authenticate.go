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

// The signatures of a manifest. A backup with sealed keys has both, so that a master key that has leaked cannot forge
// a backup that the passphrase accepts.
const (
	// byMasterKey is made with the newest key in node.key.
	byMasterKey = "masterKey"
	// byPassphrase is made with a random key, which is sealed together with the key files under the name signingKey.
	byPassphrase = "passphrase"
	signingKey   = "manifest.key"
)

var (
	// ErrUnsigned means that the backup has no signature by the given secret. Either a release without signatures has
	// written the backup, or somebody has removed the signature; the backup itself cannot tell which.
	ErrUnsigned = errors.New("the backup is not signed")
	// ErrForged means that the backup was changed after it was signed.
	ErrForged = fmt.Errorf("%w: its signature is wrong or was removed, so somebody has changed it", backup.ErrDamaged)
)

// Secrets holds the operator's secrets for decrypting and authenticating a backup.
type Secrets struct {
	Passphrase string // for sealed keys
	NodeKey    []byte // content of node.key; it replaces the passphrase
}

// Given reports whether there is a secret. Without a secret, no backup can be authenticated.
func (s Secrets) Given() bool { return s.Passphrase != "" || s.NodeKey != nil }

// Authenticate returns nil if a backup is signed with the secret. Otherwise the error is ErrUnsigned, ErrForged,
// ErrOtherKey, backup.ErrPassphrase, or a failure to read the backup.
func Authenticate(ctx context.Context, repo *backup.Repository, m *backup.Manifest, s Secrets) error {
	_, err := openKeys(ctx, repo, m, s)
	return err
}

// openKeys returns the key files of a backup, which are none if the secrets do not open them. It returns them also
// with ErrUnsigned. The secret decides which signature is needed, because a forger chooses all that the manifest says.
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

// keyOfBackup returns the key in the content of a node.key that was the newest when the backup was made.
func keyOfBackup(m *backup.Manifest, file []byte) ([]byte, error) {
	all, _ := datadir.ParseMasterKeys(file) // a file that is not a node.key has no key
	at := slices.IndexFunc(all, func(key []byte) bool { return checkOf(key) == m.Keys.Check })
	if at < 0 {
		return nil, ErrOtherKey
	}
	return all[at], nil
}
