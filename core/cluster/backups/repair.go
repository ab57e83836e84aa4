package backups

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

// EachScheduled implements object.Backups for the backups at the schedule's destination, newest first. It skips those
// that this server has not signed. The signature covers the hashes of all data, which every read verifies.
func (s *Service) EachScheduled(ctx context.Context, use func(object.SavedBlobs) bool) error {
	st, err := load(ctx, s.cfg.Store)
	if err != nil || st.Schedule == nil {
		return err
	}
	from, err := s.destinationOf(st)
	if err != nil {
		return err
	}
	t, err := from.target(s.cfg.Network)
	if err != nil {
		return err
	}
	repo, err := backup.Unlock(ctx, t, from.Passphrase)
	if err != nil {
		return err
	}
	all, err := repo.List(ctx)
	if err != nil {
		return err
	}
	masterKeys, err := s.cfg.Snapshots.SyncKeys(ctx)
	if err != nil {
		return err
	}
	for _, l := range slices.Backward(all) {
		if l.Err == nil && recovery.SignedWith(l.Manifest, masterKeys) &&
			!use(selection{repo.NewSelection(l.Manifest, nil)}) {
			break
		}
	}
	return nil
}
