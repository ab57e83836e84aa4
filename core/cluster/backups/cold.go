package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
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
	taken.Epoch, taken.Settings = epoch, s.cfg.Settings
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

// TieredBlobs implements recovery.Options.TieredBlobs.
func TieredBlobs(ctx context.Context, view kv.View, visit func(recovery.TieredBlob) error) error {
	if found, err := cold.Any(view); !found || err != nil {
		return err
	}
	return collector.TieredReferences(ctx, view, func(r collector.Reference) error {
		return visit(recovery.TieredBlob{
			Ref: r.Ref, Name: r.Bucket + "/" + r.Key, Locator: cold.Locator(r.BucketID, r.Key, r.Cold, r.Ref),
		})
	})
}

// ReadTiered implements recovery.Options.ReadTiered. It also finds data that was deleted after the backup's snapshot,
// because [Service.Snapshot] retains that.
func (s *Service) ReadTiered(ctx context.Context, locator []byte, w io.Writer) error {
	of, id, ref, err := cold.ParseLocator(locator)
	if err != nil {
		return err
	}
	if err = s.cfg.Objects.Cold.CopyBlob(ctx, of, id, ref, w); errs.KindOf(err) == errs.Unavailable {
		return fmt.Errorf("%w: %w", recovery.ErrTierUnavailable, err)
	}
	return err
}

// RecallTiered implements recovery.RestoreOptions.RecallTiered.
func RecallTiered(ctx context.Context, r recovery.Restored) (int64, error) {
	return object.RecallSaved(ctx, r.Store, r.Pool, selection{r.Blobs})
}
