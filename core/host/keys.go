package host

import (
	"errors"
	"io/fs"
	"os"
	"sync"

	"github.com/aureole-cloud/aureole/netfw/imds"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// Keys provides the key that signs for the metadata service. The key survives a restart, and is the same on all hosts
// of a cluster.
type Keys struct {
	Dir *datadir.Dir

	mu sync.Mutex // the identity is created once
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
