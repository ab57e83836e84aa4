package host

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"io/fs"
	"os"
	"sync"

	"github.com/aureole-cloud/aureole/netfw/imds"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// Keys provides the keys of the metadata service. The keys survive a restart, and are the same on all hosts of a
// cluster.
type Keys struct {
	Dir *datadir.Dir

	mu sync.Mutex // the identity is created once
}

// TokenKey returns the key for guests' tokens. It is derived from the node key, so tokens stay valid after a restart.
func (k *Keys) TokenKey() ([]byte, error) {
	key, err := k.Dir.NodeKey()
	if err != nil {
		return nil, err
	}
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("tokens of the metadata service"))
	return mac.Sum(nil), nil
}

// Identity returns the key and the certificate for identity documents of instances. They are created once and then
// kept, so that the certificate stays valid for clients that trust it.
func (k *Keys) Identity() (*imds.Identity, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	b, err := os.ReadFile(k.Dir.InstanceIdentity())
	if err == nil {
		return imds.ParseIdentity(b)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	id, err := imds.NewIdentity()
	if err != nil {
		return nil, err
	}
	if b, err = id.PEM(); err != nil {
		return nil, err
	}
	return id, datadir.WriteFile(k.Dir.InstanceIdentity(), b, 0o600)
}
