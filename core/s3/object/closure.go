package object

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// checkOpen returns an error if the account of a bucket is closed.
func (ct *catalog) checkOpen(b *bucket) error {
	if ct.closures.Closed(b.Owner.AccountID) {
		return errs.New(errs.Denied, AllAccessDisabled, "All access to this object has been disabled")
	}
	return nil
}

// paused reports whether the deliveries of a queue are paused or suspended.
func (ct *catalog) paused(ctx context.Context, q outbox.Queue) bool {
	pauses := ct.closures.Pauses()
	if !pauses.Any() && len(pauses.SuspendedWork()) == 0 {
		return false
	}
	b, _ := ct.bucketByID(ctx, q.Bucket) // the delivery hits the same error and reports it
	work := notificationWork
	if q.Kind != outbox.Notify {
		work = replicationWork
	}
	return b != nil && (pauses.Paused(b.Owner.AccountID) || pauses.Suspended(b.Owner.AccountID, work+b.Name))
}

// AccountHooks returns S3's account deletion hooks.
func (s *Service) AccountHooks() closure.Hooks {
	return closure.Hooks{Name: "buckets", Survey: s.survey, Remove: s.removeBuckets}
}

const (
	rowsPerPage    = 1000 // rows read per snapshot when an account's buckets are scanned for deletion
	removalWorkers = 16   // keys that are deleted at once, so that their commits share writes to the disk
)

// eachPage calls visit for each of b's rows in a key family (current versions, noncurrent versions or uploads), and
// flush after each page, until flush returns false. visit runs under the rules of kv.Read.
func (s *Service) eachPage(
	ctx context.Context, b *bucket, family byte, visit func(key string, id rows.VersionID, value []byte) error,
	flush func() (bool, error),
) error {
	for from := rows.BucketPrefix(family, b.ID); from != nil; {
		bounds := rows.Span(family, b.ID, from)
		err := b.shards.Read(ctx, s.kv, func(view kv.View) (err error) {
			it := rows.Scan(view, bounds)
			ok := it.First()
			for n := 0; ok && n < rowsPerPage && err == nil; n, ok = n+1, it.Next() {
				key := string(it.Key()[len(rows.ObjectKey(b.ID, "")):])
				var id rows.VersionID // from the row key; zero for current versions
				if family != rows.FamObject {
					_, key, id, _, err = rows.DecodeKeyed(it.Key())
				}
				err = errors.Join(err, visit(key, id, it.Value()))
			}
			from = nil
			if ok {
				from = bytes.Clone(it.Key())
			}
			return errors.Join(err, it.Close())
		})
		if err != nil {
			return err
		}
		if more, err := flush(); !more || err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) survey(ctx context.Context, account string, to *closure.Inventory) error {
	names, err := s.catalog.bucketNames(ctx, rows.AccountPrefix(account))
	if err != nil {
		return err
	}
	for _, name := range names {
		b, err := s.catalog.loadBucket(ctx, name)
		if err == nil && b.Lock.Enabled {
			err = s.findLocks(ctx, b, to)
		}
		if err != nil && errs.KindOf(err) != errs.NotFound {
			return err
		}
	}
	return nil
}

// survivesAccountDeletion reports whether a lock outlasts the deletion of its account.
func (l ObjectLock) survivesAccountDeletion(now kv.Time) bool {
	return l.Hold == HoldOn || l.Retention.Mode == LockCompliance && l.Retention.active(now)
}

// findLocks adds to the inventory the versions in b that not even the operator may delete.
func (s *Service) findLocks(ctx context.Context, b *bucket, to *closure.Inventory) error {
	now, more := kv.TimeOf(s.kv), true
	visit := func(key string, _ rows.VersionID, value []byte) error {
		var r record
		if err := r.Decode(value); err != nil {
			return err
		}
		switch l := lockOf(&r.Detail); {
		case !l.survivesAccountDeletion(now):
		case l.Hold == HoldOn:
			more = to.AddLock("a version of %q in the bucket %s has a legal hold", key, b.Name)
		default:
			more = to.AddLock("a version of %q in the bucket %s is locked in COMPLIANCE mode until %s", key, b.Name,
				l.Retention.Until.Format(time.RFC3339))
		}
		return nil
	}
	for _, family := range []byte{rows.FamObject, rows.FamVersion} {
		if err := s.eachPage(ctx, b, family, visit, func() (bool, error) { return more, nil }); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) removeBuckets(ctx context.Context, account string) (done bool, _ error) {
	names, err := s.catalog.bucketNames(ctx, rows.AccountPrefix(account))
	if err != nil {
		return false, err
	}
	locked := 0
	for _, name := range names {
		if err := s.removeBucket(ctx, account, name); errors.Is(err, closure.ErrLocked) {
			locked++
		} else if err != nil {
			return false, failed("object.RemoveAccount", name, err)
		}
	}
	if locked > 0 && locked == len(names) {
		return false, closure.ErrLocked
	}
	// The hook is called until it reports done, which takes a pass that finds no buckets.
	return len(names) == 0, nil
}

func (s *Service) removeBucket(ctx context.Context, account, name string) error {
	locked := func(f func() error) error {
		mu := s.Buckets.nameLocks.of(0, name)
		mu.Lock()
		defer mu.Unlock()
		if err := s.Buckets.resumeIntent(ctx, name); err != nil || f == nil {
			return err
		}
		return f()
	}
	// First finish or roll back an interrupted creation or deletion of the bucket.
	if err := locked(nil); err != nil {
		return err
	}
	b, err := s.catalog.loadBucket(ctx, name)
	if errs.KindOf(err) == errs.NotFound || err == nil && b.Owner.AccountID != account {
		return nil
	} else if err != nil {
		return err
	}
	kept, err := s.removeVersions(ctx, b)
	if err != nil {
		return err
	}
	if !kept {
		return locked(func() error { return s.Buckets.deleteIfEmpty(ctx, b) })
	}
	// Locked versions keep the bucket alive, but its multipart uploads are still aborted.
	err = s.removeRows(ctx, b, rows.FamUpload, func(key string, id rows.VersionID, _ []byte) (removal, error) {
		return func() error { return s.writer.dropUpload(ctx, b, key, id.String(), time.Time{}) }, nil
	})
	return cmp.Or(err, closure.ErrLocked)
}

// removeVersions deletes the unlocked versions of a bucket, without sending notifications or replicating the deletions.
// It reports whether locked versions are left.
func (s *Service) removeVersions(ctx context.Context, b *bucket) (kept bool, _ error) {
	now := kv.TimeOf(s.kv)
	// Noncurrent versions come first, so that only a locked one can become current.
	for _, family := range []byte{rows.FamVersion, rows.FamObject} {
		err := s.removeRows(ctx, b, family, func(key string, _ rows.VersionID, value []byte) (removal, error) {
			var r record
			if err := r.Decode(value); err != nil {
				return nil, err
			}
			if lockOf(&r.Detail).survivesAccountDeletion(now) {
				kept = true
				return nil, nil
			}
			return func() error { return s.removeVersion(ctx, b, key, r.ID) }, nil
		})
		if err != nil {
			return false, err
		}
	}
	return kept, nil
}

func (s *Service) removeVersion(ctx context.Context, b *bucket, key string, id rows.VersionID) error {
	return s.writer.change(ctx, b, key, func(tx *keyTx) error {
		// This overrides governance retention, but not compliance retention or legal holds.
		tx.byOperator = true
		if tx.cur != nil && tx.cur.ID == id {
			return tx.remove()
		}
		_, found, err := tx.removeNoncurrent(id, func(*record) error { return nil })
		if err == nil && !found {
			return errNoChange
		}
		return err
	})
}

// removal deletes one version or upload.
type removal = func() error

// removeRows runs the removals that plan returns for the rows of a family, several at a time. plan returns nil to keep
// a row.
func (s *Service) removeRows(
	ctx context.Context, b *bucket, family byte,
	plan func(key string, id rows.VersionID, value []byte) (removal, error),
) error {
	var page []removal
	return s.eachPage(ctx, b, family, func(key string, id rows.VersionID, value []byte) error {
		remove, err := plan(key, id, value)
		if remove != nil {
			page = append(page, remove)
		}
		return err
	}, func() (bool, error) {
		var all errgroup.Group
		all.SetLimit(removalWorkers)
		for _, remove := range page {
			all.Go(remove)
		}
		page = nil
		return true, all.Wait()
	})
}
