package records

import (
	"context"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// lostPlacements is more than the placement changes of a volume that a rebuilt metadata store may lack.
const lostPlacements = 1 << 10

// DistrustMirrors records all mirrors as stale in a rebuilt metadata store, which may have missed that one fell behind.
// No mirror can then take over before the two hosts have compared their copies. The servers must be stopped.
func DistrustMirrors(ctx context.Context, store kv.Store) error {
	return kv.Read(ctx, store, kv.Control, func(v kv.View) error {
		return Scan(v, VolumePrefix, func(row []byte, d *Volume) error {
			if d.MirrorHost == "" {
				return nil
			}
			d.InSync, d.PlacementEpoch = false, d.PlacementEpoch+lostPlacements
			b := new(kv.Batch)
			b.Put(row, Schema.Encode(d))
			_, err := store.Commit(ctx, kv.Control, b)
			return err
		})
	})
}
