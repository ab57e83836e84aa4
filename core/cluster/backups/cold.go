package backups

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

// Snapshot takes a snapshot for a backup to a destination. The snapshot exists until release is called. The tiered data
// that it refers to is kept until the destination has only newer backups.
func (s *Service) Snapshot(ctx context.Context, place string) (taken recovery.Snapshot, release func(), _ error) {
	if err := s.checkOriginal(); err != nil {
		return recovery.Snapshot{}, nil, err
	}
	epoch, err := s.cfg.Objects.Cold.Pin(ctx, place, func() (err error) {
		taken, release, err = s.cfg.Snapshots.Take(ctx)
		return err
	})
	if err != nil && release != nil {
		release()
	}
	taken.Epoch = epoch
	return taken, release, err
}

// OldestEpoch returns the lowest epoch among a repository's backups, or 0 if it cannot be determined. A backup's epoch
// tells the server which tiered data to retain for it.
func OldestEpoch(ctx context.Context, repo *backup.Repository) int64 {
	all, err := repo.List(ctx)
	if err != nil || len(all) == 0 {
		return 0
	}
	oldest := int64(math.MaxInt64)
	for _, l := range all {
		if l.Err != nil {
			return 0
		}
		oldest = min(oldest, l.Manifest.Epoch)
	}
	return oldest
}

// ReferencesOfStopped is like References, for a stopped server. It fails if there is tiered data, because the server
// would not know to retain that data for the backup.
func ReferencesOfStopped(ctx context.Context, view kv.View, visit func(blobref.Ref, string) error) error {
	if found, err := cold.Any(view); found || err != nil {
		return cmp.Or(err, errors.New("the server has object data in remote tiers, which it retains only for backups "+
			"that it knows about; back it up while it runs"))
	}
	return References(ctx, view, visit)
}
