package cluster

import (
	"context"

	"github.com/aureole-cloud/aureole/core/host/hostsecrets"
	"github.com/aureole-cloud/aureole/core/identity/masterkey"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Resume attaches the metadata store to the node, and opens the master key. On a cluster node, it switches the metadata
// store to the replicated engine and waits for a majority. The caller must call Disconnect before it closes the
// metadata store, even after an error.
func (n *Node) Resume(ctx context.Context, store *datadir.Store) (err error) {
	if err := n.openKeyring(store); err != nil {
		return err
	}
	if err := n.resume(ctx, store); err != nil {
		return err
	}
	if err := n.detectCopy(ctx); err != nil {
		return err
	}
	return n.keyring.Start(ctx)
}

// openKeyring opens the master keyring, and removes the secrets that a compute-only node may have from an older
// release.
func (n *Node) openKeyring(store *datadir.Store) (err error) {
	c := masterkey.Config{
		Store: store.KV, Local: store.KV.Store, Files: store, Node: n.ID(),
		Logger: n.cfg.Logger.With("part", "master key"),
		Key: func() (peer.Key, error) {
			secrets, err := n.cfg.Dir.Secrets()
			if err != nil {
				return peer.Key{}, err
			}
			i, err := secrets.Identity(n.cfg.Dir.Path())
			return i.Key, err
		},
	}
	if n.computeOnly {
		c.Local = store.KV
		n.keyring = masterkey.NewKeyless(c, n.Secrets().OpenSecret)
		return n.cfg.Dir.RemoveSecrets()
	}
	n.keyring, err = masterkey.New(c)
	return err
}

// Secrets returns the client by which a restricted (compute-only) node gets the secrets of its instances.
func (n *Node) Secrets() hostsecrets.Client {
	return hostsecrets.Client{Call: func(ctx context.Context, m peer.Method, request []byte) ([]byte, error) {
		return n.Peer().CallStorageNode(ctx, m, request)
	}}
}

// ServeSecrets gives restricted nodes the secrets of their instances, if this is a storage node.
func (n *Node) ServeSecrets(s hostsecrets.Server) {
	if !n.computeOnly {
		n.OnConnect(func(p *membership.Node) { s.Serve(p.Node) })
	}
}

// CreateMasterKey creates the master key on the first start. It must be called before the metadata store is created:
// then a store without a key means that the key was lost.
func (n *Node) CreateMasterKey() (err error) {
	if !n.computeOnly {
		_, err = n.cfg.Dir.NodeKey()
	}
	return err
}

// Keyring returns the master key. It is available after Resume.
func (n *Node) Keyring() *masterkey.Keyring { return n.keyring }
