package cluster

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/remote"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// NewGuard returns what limits the reads and writes of restricted nodes on a node that has the store.
type NewGuard func(*Store, *share.Router) remote.Guard

// UnsharedPrefix begins the keys of [UnsharedRow].
const UnsharedPrefix = "unshared."

// UnsharedRow returns the key of a row that exists while a restricted node runs without a share, because the node was
// started before the cluster had kv.EighthVersion. Such a node needs all rows and all commits until its next start.
// From kv.NinthVersion on, no restricted node may create the row.
func UnsharedRow(node string) []byte { return []byte(UnsharedPrefix + node) }

// chooseShare reports whether this restricted node is to follow a share, and records that by its UnsharedRow.
func (n *Node) chooseShare(ctx context.Context) (bool, error) {
	row := UnsharedRow(n.ID())
	for attempt := 1; ; attempt++ {
		version, err := n.clusterVersion(ctx)
		if err != nil {
			return false, err
		}
		var b kv.Batch
		shared := version >= kv.EighthVersion
		if !shared {
			b.Put(row, nil)
			b.Delete(UnsharedRow("")) // a full store accepts small batches that delete a row
		} else if _, err := n.store.Get(ctx, kv.Control, row); errors.Is(err, kv.ErrNotFound) {
			return true, nil
		} else {
			b.Delete(row)
		}
		if _, err := n.store.Commit(ctx, kv.Control, &b); err == nil || attempt == 2 { // the version may have risen
			return shared, err
		}
	}
}
