package object

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
)

// The bytes of archived versions stay on the devices or in their remote tier, but can be read only while the version is
// restored, as in Amazon S3. Every read compares the current time with the end of the restore, so nothing has to run
// when a restore ends.

// Restore is the state of the restore of an archived version.
type Restore struct {
	Ongoing bool
	Until   time.Time // zero while the restore is in progress
}

// readable reports whether the object data can be read now.
func (r *Restore) readable() bool { return r != nil && !r.Ongoing }

func archivedState(class uint8, message string) error {
	e := errs.New(errs.Conflict, InvalidObjectState, "%s", message)
	e.Detail = map[string]string{"StorageClass": storageclass.Name(class)}
	return e
}

// restoreOf returns the state of the last restore of the version; nil if there was none or it has expired.
func restoreOf(d *rows.Detail, now time.Time) *Restore {
	switch ms := now.UnixMilli(); {
	case d.RestoreUntil == 0 || ms >= d.RestoreUntil:
		return nil
	case ms < d.RestoreAt:
		return &Restore{Ongoing: true}
	}
	return &Restore{Until: time.UnixMilli(d.RestoreUntil).UTC()}
}

// RestoreInput is the input of RestoreObject.
type RestoreInput struct {
	Bucket, Key, VersionID string
	Days                   int
	Expedited              bool
}

// RestoreResult is the result of RestoreObject.
type RestoreResult struct {
	VersionID string
	Already   bool // the version was restored before; only the end of the restore has changed

	StorageClass string
	Size         int64 // in bytes
	AddedDays    int64 // days by which this request extends the restore
}

// RestoreObject restores an archived version for some days.
func (s *Service) RestoreObject(ctx context.Context, who iam.Principal, in *RestoreInput) (*RestoreResult, error) {
	res, err := s.restoreObject(ctx, &who, in)
	if err != nil {
		return nil, failed("object.RestoreObject", in.Key, err)
	}
	return res, nil
}

func (s *Service) restoreObject(ctx context.Context, who *iam.Principal, in *RestoreInput) (*RestoreResult, error) {
	b, err := s.access.authorizeBucketFor(ctx, who, in.Bucket, accessRequest{
		action: actRestoreObject, key: in.Key, version: in.VersionID,
	})
	if err != nil {
		return nil, err
	}
	if err := checkKey(in.Key); err != nil {
		return nil, err
	}
	res := &RestoreResult{}
	err = s.writer.updateMetadata(ctx, who, b, in.Key, in.VersionID, func(tx *keyTx, f found) error {
		if !storageclass.Archived(f.Class) {
			return archivedState(f.Class, "Restore is not allowed for the object's current storage class")
		}
		if in.Expedited && storageclass.Name(f.Class) == "DEEP_ARCHIVE" {
			return invalidArgument("Retrieval option is not supported by this storage class")
		}
		// now is the current restore state; nil if the version is not restored.
		now := restoreOf(&f.Detail, tx.now.Latest)
		if now != nil && now.Ongoing {
			return errs.New(errs.Conflict, RestoreInProgress, "Object restore is already in progress")
		}
		*res = RestoreResult{VersionID: f.versionID(tx.b.Versioning), Already: now != nil}
		from := tx.now.Latest
		if now == nil {
			from = from.Add(s.restoreDelay)
			f.Detail.RestoreAt = from.UnixMilli()
		}
		until := s.day.After(from, in.Days)
		f.Detail.RestoreUntil = until.UnixMilli()
		res.StorageClass, res.Size, res.AddedDays = storageclass.Name(f.Class), f.Size, int64(in.Days)
		if now != nil {
			// The length of a day is configurable. Round the extension up to whole days.
			day := s.day.After(from, in.Days+1).Sub(until)
			res.AddedDays = int64(max(until.Sub(now.Until)+day-1, 0) / day)
		}
		if now == nil {
			tx.emit(eventCause{bucketconfig.EventRestore, who}, f.record)
			if s.restoreDelay == 0 {
				tx.emit(eventCause{bucketconfig.EventRestored, nil}, f.record)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return res, nil
}
