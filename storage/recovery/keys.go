package recovery

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// keyFiles are the files with secrets in a data directory. The root's credentials are not among them, because the
// metadata store contains them, encrypted with the node key.
var keyFiles = []string{nodeKey, "instance-identity.pem", "tls/ca.pem", "tls/ca.key", "tls/cert.pem", "tls/key.pem"}

const nodeKey = "node.key"

// keyFingerprint returns a value that identifies a master key version. It reveals nothing about the key, which is
// random.
func keyFingerprint(key []byte) string {
	sum := sha256.Sum256(append([]byte("aureole backup node key check\x00"), hex.EncodeToString(key)...))
	return hex.EncodeToString(sum[:8])
}

// readKeys returns the contents of a data directory's keyFiles by name. node.key is built from masterKeys.
func readKeys(secrets datadir.Secrets, dataDir string, masterKeys [][]byte) (map[string][]byte, error) {
	keys := map[string][]byte{nodeKey: datadir.FormatMasterKeys(masterKeys)}
	for _, name := range keyFiles[1:] {
		data, err := secrets.Read(filepath.Join(dataDir, filepath.FromSlash(name)))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("keys: %w", err)
		}
		keys[name] = data
	}
	return keys, nil
}

// backupKeys are the keys of a server that is being backed up.
type backupKeys struct {
	files   map[string][]byte
	signers backup.Signers
}

func newBackupKeys(dataDir, method string) (backupKeys, error) {
	secrets, err := datadir.OpenSecrets(dataDir)
	if err != nil {
		return backupKeys{}, fmt.Errorf("keys: %w", err)
	}
	masterKeys, err := secrets.MasterKeys(dataDir)
	if err != nil {
		return backupKeys{}, fmt.Errorf("keys: %w", err)
	}
	k := backupKeys{signers: backup.Signers{byMasterKey: masterKeys[len(masterKeys)-1]}}
	if k.files, err = readKeys(secrets, dataDir, masterKeys); err == nil && method == backup.KeysSealed {
		k.files[signingKey] = []byte(rand.Text())
		k.signers[byPassphrase] = k.files[signingKey]
	}
	return k, err
}

// signed reports whether the newest master key has signed a backup. An older key may have been replaced because it
// has leaked.
func (b backupKeys) signed(m *backup.Manifest) bool {
	return m.SignedBy(byMasterKey, b.signers[byMasterKey])
}

// addTo adds the keys to a backup, as method says.
func (b backupKeys) addTo(w *backup.Writer, method, passphrase string) error {
	k := backup.Keys{Method: method, Check: keyFingerprint(b.signers[byMasterKey])}
	if method != backup.KeysNone {
		data, err := json.Marshal(b.files)
		if err == nil && method == backup.KeysSealed {
			data, err = backup.Seal(passphrase, data)
		}
		if err != nil {
			return err
		}
		if k.Pieces, err = w.AddContent(data); err != nil {
			return err
		}
	}
	w.SetKeys(k)
	return nil
}

// CheckPassphrase checks a passphrase with the newest backup that match selects and that has sealed keys which can be
// read. It returns the ID of that backup, or "" if there is none. A wrong passphrase is backup.ErrPassphrase.
func CheckPassphrase(
	ctx context.Context, repo *backup.Repository, passphrase string, match func(*backup.Manifest) bool,
) (string, error) {
	all, err := repo.List(ctx)
	if err != nil {
		return "", err
	}
	for _, l := range slices.Backward(all) {
		if l.Err != nil || l.Manifest.Keys.Method != backup.KeysSealed || !match(l.Manifest) {
			continue
		}
		data, err := repo.Content(ctx, l.Manifest.Keys.Pieces)
		if err == nil {
			_, err = backup.Unseal(passphrase, data)
		}
		// If this backup's keys are damaged, try the next older one.
		if !errors.Is(err, backup.ErrDamaged) {
			return l.ID, err
		}
	}
	return "", nil
}

// writeKeys writes the files that readKeys has read.
func writeKeys(dataDir string, keys map[string][]byte) error {
	for _, name := range keyFiles { // write only known files, whatever names the backup contains
		data, ok := keys[name]
		if !ok {
			continue
		}
		path := filepath.Join(dataDir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return fmt.Errorf("keys: %w", err)
		}
		if err := datadir.WriteFile(path, data, 0o600); err != nil {
			return fmt.Errorf("keys: %w", err)
		}
	}
	return nil
}
