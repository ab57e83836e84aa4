package object

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/lifecycle"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// lifecycleStore implements lifecycle.Objects: it makes the changes that the lifecycle worker has found to be due.
type lifecycleStore struct {
	catalog  *catalog
	writer   *writer
	observer atomic.Pointer[func(LifecycleAction)]
}

// Bucket implements lifecycle.Objects.
func (s *lifecycleStore) Bucket(ctx context.Context, name string) (*lifecycle.Bucket, error) {
	b, err := s.catalog.bucket(ctx, name)
	if err != nil {
		return nil, err
	}
	found := &lifecycle.Bucket{Name: b.Name, Account: b.Owner.AccountID, ID: b.ID, Shards: b.shards}
	// Without rules the pass ends. It continues after the account is reopened or the work is released.
	closures, account := s.catalog.closures, b.Owner.AccountID
	if !closures.Closed(account) && !closures.Pauses().Suspended(account, lifecycleWork+b.Name) {
		found.Rules = b.settings.lifecycle
	}
	return found, nil
}

// AbortUpload implements lifecycle.Objects.
func (s *lifecycleStore) AbortUpload(
	ctx context.Context, in *lifecycle.Bucket, item lifecycle.Item,
) (done lifecycle.Result, _ error) {
	b, err := s.catalog.sameBucket(ctx, in.Name, in.ID)
	if err == nil {
		err = s.writer.dropUpload(ctx, b, item.Key, item.ID.String(), time.Time{})
	}
	if errs.ReasonOf(err) == NoSuchUpload {
		return done, nil
	} else if err != nil {
		return done, err
	}
	if b.settings.logging != nil {
		s.report(LifecycleAction{What: LifecycleAborted, At: time.Now(), Bucket: b.Name, Key: item.Key})
	}
	return lifecycle.Result{Aborted: 1}, nil
}

// Apply implements lifecycle.Objects.
func (s *lifecycleStore) Apply(
	ctx context.Context, in *lifecycle.Bucket, items []lifecycle.Item,
) (done lifecycle.Result, failure error) {
	b, err := s.catalog.sameBucket(ctx, in.Name, in.ID)
	if err != nil {
		return done, err
	}
	outcomes := make([]struct {
		keyChange
		result  lifecycle.Result
		actions []LifecycleAction
	}, len(items))
	changes := make([]*keyChange, len(items))
	for i, item := range items {
		o := &outcomes[i]
		o.key, changes[i] = item.Key, &o.keyChange
		o.fn = func(tx *keyTx) (err error) {
			o.result, err = tx.applyLifecycle(item)
			o.actions = tx.lifecycleActions
			return err
		}
	}
	s.writer.changeAll(ctx, b, changes, 1)
	for _, o := range outcomes {
		switch {
		case o.err == nil:
			done.Add(o.result)
			s.report(o.actions...)
		case isProtected(o.err):
			done.Kept++
		default:
			failure = cmp.Or(failure, o.err)
		}
	}
	return done, failure
}

var errNotReplicated = errors.New("object: a replication destination lacks the version")

// isProtected reports whether an error of applyLifecycle indicates that replication or Object Lock protects the
// version.
func isProtected(err error) bool {
	return errors.Is(err, errNotReplicated) || errs.ReasonOf(err) == AccessDenied
}

// report passes committed actions to the observer, if there is one.
func (s *lifecycleStore) report(acts ...LifecycleAction) {
	if observe := s.observer.Load(); observe != nil {
		for _, a := range acts {
			(*observe)(a)
		}
	}
}

// applyLifecycle evaluates the bucket's rules for the item's version as it is now, and adds the changes to the batch.
func (tx *keyTx) applyLifecycle(item lifecycle.Item) (lifecycle.Result, error) {
	// A bucket has both rules and MFA delete only if they were set at the same time.
	if tx.cur == nil || !item.Noncurrent && tx.cur.ID != item.ID || tx.b.MFADelete == MFADeleteEnabled {
		return lifecycle.Result{}, errNoChange
	}
	r, row := tx.cur, tx.row
	if item.Noncurrent {
		row = rows.VersionKey(tx.b.ID, tx.key, item.ID)
		noncurrent, err := tx.readNoncurrent(row)
		if noncurrent == nil || err != nil {
			return lifecycle.Result{}, cmp.Or(err, errNoChange)
		}
		r = noncurrent
	}
	if waits, err := tx.awaitsReplication(r); waits || err != nil {
		return lifecycle.Result{}, cmp.Or(err, errNotReplicated)
	}
	switch action := item.Action(tx.b.settings.lifecycle, tx.now, &r.Version); {
	case action.Expire && item.Noncurrent:
		tx.batch.Delete(row)
		tx.emit(eventCause{bucketconfig.EventExpired, nil}, r)
		return lifecycle.Result{Noncurrent: 1}, tx.releaseVersion(r)
	case action.Expire:
		tx.deleteCause, tx.markerCause = eventCause{bucketconfig.EventExpired, nil},
			eventCause{bucketconfig.EventExpiredMarker, nil}
		if err := tx.expire(); err != nil {
			return lifecycle.Result{}, err
		}
		return lifecycle.Result{Expired: 1}, nil
	case action.Move:
		// Move the version's metered bytes from the old storage class to the new one.
		tx.count(r, -1)
		r.Class = action.Class
		tx.count(r, 1)
		tx.emit(eventCause{bucketconfig.EventTransition, nil}, r)
		tx.batch.Put(row, r.Encode())
		return lifecycle.Result{Transitioned: 1}, nil
	}
	return lifecycle.Result{}, errNoChange
}

// expire deletes the current version as a request without a version ID does, or removes a delete marker without
// noncurrent versions.
func (tx *keyTx) expire() error {
	if !tx.cur.Is(rows.FlagMarker) {
		return tx.deleteCurrent(&DeleteResult{}, WriteConditions{})
	}
	if below, _, _, err := tx.latestNoncurrent(); err != nil {
		return err
	} else if below != nil {
		return errNoChange
	}
	tx.emit(tx.deleteCause, tx.cur)
	return tx.remove()
}
