package supervisor

import (
	"crypto/ecdh"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"io/fs"
	"sync"

	"github.com/aureole-cloud/aureole/netfw/imds"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// Keys provides the keys of a host, which survive a restart.
type Keys struct {
	Dir *datadir.Dir

	mu sync.Mutex // the identity is created once
}

// Identity returns the key and the certificate for identity documents of instances. They are created once and then
// kept, so that the certificate stays valid for clients that trust it. They are the same on all nodes that have the
// metadata store.
func (k *Keys) Identity() (*imds.Identity, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	secrets, err := k.Dir.Secrets()
	if err != nil {
		return nil, err
	}
	b, err := secrets.Read(k.Dir.InstanceIdentity())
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
	return id, secrets.Write(k.Dir.InstanceIdentity(), b)
}

// Tunnel returns the key with which this host encrypts packets between hosts. It is derived from the node's own key,
// which no other node and no backup has, and does not reveal that key.
func (k *Keys) Tunnel() (*ecdh.PrivateKey, error) {
	node, err := k.Dir.Identity()
	if err != nil {
		return nil, err
	}
	seed, err := hkdf.Key(sha256.New, node.Key[:], nil, "tunnel between hosts", 32)
	if err != nil {
		return nil, err
	}
	return ecdh.X25519().NewPrivateKey(seed)
}
