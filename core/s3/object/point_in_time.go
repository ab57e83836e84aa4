package object

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Point-in-time restore
//
// A restore only adds versions and delete markers, so Object Lock does not prevent it, and a second restore undoes it.
// It keeps no state: a key whose current version already matches is left alone, so an interrupted restore resumes by
// running again.
//
// It would be simpler to call Copy for each key. But a copy needs the customer's key or a working KMS key, refuses
// archived objects and those over 5 GiB, and applies today's default encryption, which an attacker may have set.

// PointInTimeInput is the input of RestoreToTime.
type PointInTimeInput struct {
	Bucket string    `json:"bucket"`
	Prefix string    `json:"prefix,omitempty"`
	Time   time.Time `json:"time"`
	After  string    `json:"after,omitempty"` // PointInTimePage.Next of the previous page
	Apply  bool      `json:"apply,omitempty"` // otherwise the page is a preview
}

// PointInTimePage is the result for some keys, in order.
type PointInTimePage struct {
	Changes   []KeyChange `json:"changes"`
	Unchanged int         `json:"unchanged"`
	Next      string      `json:"next,omitempty"` // empty on the last page
}

// KeyChange is what a restore does to a key.
type KeyChange struct {
	Key     string `json:"key"`
	Version string `json:"version,omitempty"` // the version that becomes current again; empty for a delete marker
	Size    int64  `json:"size,omitempty"`
	Error   string `json:"error,omitempty"` // why the change is not made
}

const (
	pointInTimeKeys    = 256 // for each page
	pointInTimeWorkers = 8
)

// RestoreToTime returns one page of a versioned bucket's keys to the state that their versions show for a time. who
// must belong to the bucket's account, and needs the permissions to make each change by hand. A nil who is the
// operator.
func (s *Service) RestoreToTime(
	ctx context.Context, who *iam.Principal, in PointInTimeInput,
) (*PointInTimePage, error) {
	page, err := s.restoreToTime(ctx, who, in)
	if err != nil {
		return nil, failed("object.RestoreToTime", in.Bucket, err)
	}
	return page, nil
}

func (s *Service) restoreToTime(
	ctx context.Context, who *iam.Principal, in PointInTimeInput,
) (*PointInTimePage, error) {
	switch {
	case in.Time.IsZero() || in.Time.After(time.Now()):
		return nil, invalidArgument("The time to restore must be in the past.")
	case max(len(in.Prefix), len(in.After)) > MaxKeyLen:
		return nil, invalidArgument("The prefix is longer than any key.")
	}
	b, err := s.bucketToRestore(ctx, who, &in)
	if err != nil {
		return nil, err
	}
	keys, err := s.keysAfter(ctx, b, in.Prefix, in.After)
	if err != nil {
		return nil, err
	}
	changes := make([]*KeyChange, len(keys))
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(pointInTimeWorkers)
	for n, key := range keys {
		all.Go(func() (err error) {
			changes[n], err = (&keyRestore{Service: s, who: who, b: b, key: key}).run(ctx, in.Time, in.Apply)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	page := &PointInTimePage{Changes: []KeyChange{}}
	for _, c := range changes {
		if c == nil {
			page.Unchanged++
		} else {
			page.Changes = append(page.Changes, *c)
		}
	}
	if len(keys) == pointInTimeKeys {
		page.Next = keys[len(keys)-1]
	}
	return page, nil
}

func (s *Service) bucketToRestore(ctx context.Context, who *iam.Principal, in *PointInTimeInput) (*bucket, error) {
	b, err := s.catalog.loadBucket(ctx, in.Bucket)
	switch {
	case errs.KindOf(err) == errs.NotFound, err == nil && who != nil && who.AccountID != b.Owner.AccountID:
		return nil, errs.New(errs.NotFound, NoSuchBucket, "The bucket %q was not found.", errs.Clip(in.Bucket))
	case err != nil:
		return nil, err
	case who != nil:
		err = s.access.allowList(ctx, who, actListVersions, b, in.Prefix, "", pointInTimeKeys)
	}
	return b, cmp.Or(err, s.catalog.checkOpen(b), requireVersioning(b))
}

// requireVersioning rules out that a new version replaces a null version.
func requireVersioning(b *bucket) error {
	if b.Versioning != VersioningEnabled {
		return invalidRequest("A point-in-time restore needs versioning to be enabled on the bucket.")
	}
	return nil
}

// keysAfter returns a page of the keys that have a version or a delete marker.
func (s *Service) keysAfter(ctx context.Context, b *bucket, prefix, after string) (keys []string, err error) {
	err = s.catalog.read(ctx, b, func(view kv.View) error {
		it, head := rows.Scan(view, listSpan(b.ID, prefix, "", pointInTimeKeys)), len(rows.ObjectKey(b.ID, ""))
		keys = nil
		for ok := it.SeekGE(rows.ObjectKey(b.ID, max(prefix, after+"\x00"))); ok &&
			len(keys) < pointInTimeKeys; ok = it.Next() {
			keys = append(keys, string(it.Key()[head:]))
		}
		return it.Close()
	})
	return keys, err
}

// keyRestore restores one key.
type keyRestore struct {
	*Service
	who *iam.Principal
	b   *bucket
	key string

	current  record
	wanted   *savedVersion // nil if the key had no object at the time
	revision kv.Index      // of wanted's row
}

// run returns nil if the key needs no change. An error that concerns only this key is part of the change.
func (r *keyRestore) run(ctx context.Context, at time.Time, apply bool) (*KeyChange, error) {
	for moves := 0; ; moves++ {
		err := kv.Read(ctx, r.writer.kv, r.b.shards.Of(r.key), func(view kv.View) error {
			return r.plan(ctx, view, at)
		})
		if errors.Is(err, errNoChange) {
			return nil, nil
		}
		if err == nil {
			err = r.authorize(ctx)
		}
		if err == nil && apply {
			err = r.apply(ctx)
		}
		if isMoved(err) && moves <= maxMoves {
			continue
		} else if isMoved(err) {
			err = errs.New(errs.Conflict, OperationAborted, "The key keeps changing. Stop its writers, and try again.")
		}
		change := &KeyChange{Key: r.key}
		if r.wanted != nil {
			change.Version, change.Size = r.wanted.versionID(VersioningEnabled), r.wanted.Size
		}
		switch e, _ := errors.AsType[*errs.E](err); {
		case kindOf(err) == errs.Corrupt:
			change.Error = "The data of the version cannot be read."
		case e != nil && (e.Kind == errs.Denied || e.Kind == errs.Conflict):
			change.Error = cmp.Or(e.Msg, string(e.Reason))
		case err != nil:
			return nil, err
		}
		return change, nil
	}
}

// plan finds the version that was current at a time. It returns errNoChange if the current version matches it.
func (r *keyRestore) plan(ctx context.Context, view kv.View, at time.Time) error {
	r.current, r.wanted = record{}, nil
	row, _, err := rows.GetCurrent(view, r.b.ID, r.key)
	if err == nil {
		err = r.current.Decode(bytes.Clone(row.Data))
	}
	if errors.Is(err, kv.ErrNotFound) || err == nil && r.current.Modified <= at.UnixMilli() {
		return errNoChange
	}
	it := view.Scan(kv.ScanOptions{
		Lower: rows.KeyPrefix(rows.FamVersion, r.b.ID, r.key, 0), Upper: rows.KeyEnd(rows.FamVersion, r.b.ID, r.key),
	})
	for ok := it.First(); ok && err == nil; ok = it.Next() { // the newest comes first
		v := &savedVersion{key: r.key}
		err = cmp.Or(ctx.Err(), v.Decode(bytes.Clone(it.Value())))
		if v.Modified > at.UnixMilli() {
			continue
		}
		if !v.Is(rows.FlagMarker) {
			r.wanted, r.revision = v, it.Revision()
		}
		break
	}
	switch err = errors.Join(err, it.Close()); {
	case err != nil:
		return err
	case r.wanted == nil && r.current.Is(rows.FlagMarker), r.wanted != nil && r.current.standsFor(&r.wanted.record):
		return errNoChange
	}
	return nil
}

// standsFor reports whether a client gets the same from r as from an older version. Encryption counts, because
// ransomware copies objects onto themselves with a key of its own.
func (r *record) standsFor(old *record) bool {
	a, b := &r.Detail, &old.Detail
	return !r.Is(rows.FlagMarker) && r.Size == old.Size && r.ETag() == old.ETag() &&
		reflect.DeepEqual(r.Sums, old.Sums) &&
		a.Headers == b.Headers && slices.Equal(a.Meta, b.Meta) && slices.Equal(a.Tags, b.Tags) &&
		r.Owner == old.Owner && bytes.Equal(a.ACL, b.ACL) && r.AnnotationSet().Bytes == old.AnnotationSet().Bytes &&
		a.Enc == b.Enc && a.EncID == b.EncID && a.EncContext == b.EncContext &&
		(EncryptionMethod(a.Enc) != EncryptCustomer || bytes.Equal(a.EncKey, b.EncKey)) &&
		(!storageclass.Archived(r.Class) || storageclass.Archived(old.Class))
}
