package cluster

import (
	"context"

	"github.com/aureole-cloud/aureole/core/masterkey"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Resume gives the node its store, and opens the master key. On a node of a cluster, it switches the store to the
// replicated engine and waits for a majority. The caller must call Disconnect before it closes the store, also after an
// error.
func (n *Node) Resume(ctx context.Context, store *datadir.Store) (err error) {
	var local kv.Store = store.KV.Store
	if n.computeOnly {
		local = store.KV
	}
	n.keyring, err = masterkey.New(masterkey.Config{
		Store: store.KV, Local: local, Files: store, Node: n.ID(), Logger: n.cfg.Logger.With("part", "master key"),
		Key: func() (peer.Key, error) {
			i, err := datadir.ReadIdentity(n.cfg.Dir.Path())
			return i.Key, err
		},
	})
	if err != nil {
		return err
	}
	if err := n.resume(ctx, store); err != nil {
		return err
	}
	return n.keyring.Start(ctx)
}

// Keyring returns the master key. It is available after Resume.
func (n *Node) Keyring() *masterkey.Keyring { return n.keyring }
