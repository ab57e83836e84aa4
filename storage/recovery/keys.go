package recovery

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// keyFiles are the files with secrets in a data directory. The root's credentials are not among them, because the store
// contains them, encrypted with the node key.
var keyFiles = []string{nodeKey, "instance-identity.pem", "tls/ca.pem", "tls/ca.key", "tls/cert.pem", "tls/key.pem"}

const nodeKey = "node.key"

// checkOf returns a value that identifies a node key. It reveals nothing about the key, which is random.
func checkOf(key []byte) string {
	sum := sha256.Sum256(append([]byte("aureole backup node key check\x00"), strings.TrimSpace(string(key))...))
	return hex.EncodeToString(sum[:8])
}

// readKeys reads the secrets of a data directory.
func readKeys(dataDir string) (map[string][]byte, error) {
	keys := make(map[string][]byte)
	for _, name := range keyFiles {
		data, err := os.ReadFile(filepath.Join(dataDir, filepath.FromSlash(name)))
		if errors.Is(err, fs.ErrNotExist) && name != nodeKey {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("keys: %w", err)
		}
		keys[name] = data
	}
	return keys, nil
}

// addKeys adds the keys to a backup, as method says.
func addKeys(w *backup.Writer, dataDir, method, passphrase string) error {
	keys, err := readKeys(dataDir)
	if err != nil {
		return err
	}
	k := backup.Keys{Method: method, Check: checkOf(keys[nodeKey])}
	if method != backup.KeysNone {
		data, err := json.Marshal(keys)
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
