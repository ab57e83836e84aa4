// Package systembucket stores machine images and snapshots in a system bucket, which belongs to an account without
// users. So they are as durable as all other objects, with checksums and repair.
//
// An object is stored completely or not at all, whatever its size. Open aborts the uploads that a crash has
// interrupted.
//
// The package needs the object service. It does not know what the objects contain.
package systembucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Buckets creates buckets and authorizes access to their objects.
type Buckets interface {
	CreateBucket(context.Context, iam.Principal, object.CreateBucketInput) (object.Bucket, error)
	Authorize(ctx context.Context, who iam.Principal, action, bucket, key string) (object.Bucket, error)
}

// Objects stores whole objects.
type Objects interface {
	Put(context.Context, iam.Principal, *object.PutInput) (*object.PutResult, error)
	Get(context.Context, iam.Principal, *object.GetInput) (*object.GetResult, error)
	Delete(context.Context, iam.Principal, *object.DeleteInput) (*object.DeleteResult, error)
}

// Uploads stores objects in parts.
type Uploads interface {
	CreateUpload(context.Context, iam.Principal, *object.CreateUploadInput) (*object.Upload, error)
	UploadPart(context.Context, iam.Principal, *object.PartInput) (*object.PutResult, error)
	CompleteUpload(context.Context, iam.Principal, *object.CompleteInput) (*object.PutResult, error)
	AbortUpload(ctx context.Context, who iam.Principal, bucket, key, uploadID string) error
	ListUploads(context.Context, iam.Principal, *object.ListUploadsInput) (*object.ListUploadsPage, error)
}

// Config holds the package's dependencies on the object service.
type Config struct {
	Now kv.Time // the clock for deciding that another node's upload is abandoned

	Buckets    Buckets
	Objects    Objects
	Uploads    Uploads
	Standalone bool // the server is not part of a cluster
	NoIndex    bool // the external index is unavailable, so interrupted uploads stay until the next start

	ComputeOnly bool // the other nodes create the bucket and abort its uploads
}

// Bucket is the system bucket.
type Bucket struct {
	buckets Buckets
	uploads Uploads
	objects Objects
}

var _ diskfile.Objects = (*Bucket)(nil)

// Name is the name of the bucket.
const Name = systemBucket

const (
	systemAccount = quota.SystemAccount
	systemBucket  = "aureole-images"
)

// system returns the owner of the bucket.
func system() iam.Principal {
	return iam.Principal{
		AccountID: systemAccount, CanonicalID: fmt.Sprintf("%064d", 0), DisplayName: "aureole", UserID: systemAccount,
		ARN: "arn:aws:iam::" + systemAccount + ":root", Root: true,
	}
}

// Open opens the bucket, which it creates on the first start.
func Open(ctx context.Context, c Config) (*Bucket, error) {
	s := &Bucket{buckets: c.Buckets, objects: c.Objects, uploads: c.Uploads}
	if c.NoIndex || c.ComputeOnly {
		return s, nil
	}
	_, err := c.Buckets.CreateBucket(ctx, system(), object.CreateBucketInput{Name: systemBucket})
	if err != nil && errs.ReasonOf(err) != object.BucketOwned && c.Standalone {
		// in a cluster, the first node has created the bucket
		return nil, fmt.Errorf("bucket of machine images: %w", err)
	}
	return s, s.dropUploads(ctx, c.Standalone, c.Now)
}

// dropUploads aborts the uploads that a crash has interrupted. They are started again from the beginning.
func (s *Bucket) dropUploads(ctx context.Context, alone bool, now kv.Time) error {
	for {
		page, err := s.uploads.ListUploads(ctx, system(), &object.ListUploadsInput{Bucket: systemBucket, Max: 1000})
		if err != nil {
			return fmt.Errorf("uploads of machine images: %w", err)
		}
		for _, u := range page.Uploads {
			if !alone && !now.Passed(u.Initiated.Add(24*time.Hour)) {
				continue // another node may be writing it
			}
			if err := s.uploads.AbortUpload(ctx, system(), systemBucket, u.Key, u.UploadID); err != nil {
				return fmt.Errorf("interrupted machine image upload: %w", err)
			}
		}
		// In a cluster, skipped uploads would be listed again, so stop after one page.
		if !page.Truncated || !alone {
			return nil
		}
	}
}

// Large objects are uploaded in parts, at most maxParts each. A single upload is limited to 5 GiB, and images can be
// larger.
const (
	minPart  = 64 << 20
	maxParts = 10_000
)

// Put implements diskfile.Objects.
func (s *Bucket) Put(ctx context.Context, key string, body io.Reader, size int64) error {
	if size > minPart {
		return s.Upload(ctx, system(), records.Location{Bucket: systemBucket, Key: key, Size: size}, body, nil)
	}
	_, err := s.objects.Put(ctx, system(), &object.PutInput{Bucket: systemBucket, Key: key, Body: body, Size: size})
	return err
}

// MayUpload returns an error unless a bucket exists and who may write a key to it.
func (s *Bucket) MayUpload(ctx context.Context, who iam.Principal, bucket, key string) error {
	_, err := s.buckets.Authorize(ctx, who, "s3:PutObject", bucket, key)
	return err
}

// Upload writes an object in parts to any bucket, with the caller's permissions.
func (s *Bucket) Upload(
	ctx context.Context, who iam.Principal, to records.Location, body io.Reader, tagged []records.Tag,
) (err error) {
	bucket, key, size := to.Bucket, to.Key, to.Size
	in := &object.CreateUploadInput{Bucket: bucket, Key: key}
	for _, t := range tagged {
		in.Tags = append(in.Tags, tagging.Tag(t))
	}
	call := beginCall(ctx, &who, "s3:PutObject")
	defer func() { call.End(objectMembers(bucket, key), nil, err) }()
	who = withCreationKey(who, false)
	up, err := s.uploads.CreateUpload(ctx, who, in)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			// Abort the upload even if ctx is done. If that fails for the system bucket, the next start aborts the
			// upload.
			err = errors.Join(err, s.uploads.AbortUpload(context.WithoutCancel(ctx), who, bucket, key, up.UploadID))
		}
	}()
	part := max(minPart, (size+maxParts-1)/maxParts)
	done := object.CompleteInput{Bucket: bucket, Key: key, UploadID: up.UploadID, ObjectSize: &size}
	for left := size; left > 0; {
		n := min(part, left)
		number := len(done.Parts) + 1
		res, err := s.uploads.UploadPart(ctx, who, &object.PartInput{
			Bucket: bucket, Key: key, UploadID: up.UploadID, PartNumber: number, Body: io.LimitReader(body, n), Size: n,
		})
		if err != nil {
			return err
		}
		done.Parts = append(done.Parts, object.CompletePart{Number: number, ETag: res.ETag})
		left -= n
	}
	_, err = s.uploads.CompleteUpload(ctx, withCreationKey(who, true), &done)
	return err
}

// Get implements diskfile.Objects and imagecache.Objects.
func (s *Bucket) Get(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	return s.Open(ctx, system(), systemBucket, key)
}

// ReadRange returns at most length bytes of an object from an offset on, and the size of the object.
func (s *Bucket) ReadRange(ctx context.Context, key string, offset, length int64) (data []byte, size int64, err error) {
	res, err := s.objects.Get(ctx, system(), &object.GetInput{
		Bucket: systemBucket, Key: key,
		Range: object.Range{Kind: object.RangeFromTo, First: offset, Last: offset + length - 1},
	})
	if offset == 0 && errs.KindOf(err) == errs.RangeUnsatisfied { // the object is empty
		return nil, 0, nil
	} else if err != nil {
		return nil, 0, err
	}
	data = make([]byte, res.Length)
	_, err = io.ReadFull(res.Body, data)
	return data, res.Size, errors.Join(err, res.Body.Close())
}

// Open implements diskfile.Objects.
func (s *Bucket) Open(ctx context.Context, who iam.Principal, bucket, key string) (io.ReadCloser, int64, error) {
	return s.OpenVersion(ctx, who, bucket, key, "")
}

// OpenVersion is like Open, but reads the given version. Empty means the latest.
func (s *Bucket) OpenVersion(
	ctx context.Context, who iam.Principal, bucket, key, version string,
) (io.ReadCloser, int64, error) {
	call := beginCall(ctx, &who, "s3:GetObject")
	res, err := s.objects.Get(ctx, who, &object.GetInput{Bucket: bucket, Key: key, VersionID: version})
	call.End(objectMembers(bucket, key), nil, err)
	if err != nil {
		return nil, 0, err
	}
	return res.Body, res.Size, nil
}

// Delete implements diskfile.Objects.
func (s *Bucket) Delete(ctx context.Context, key string) error {
	_, err := s.objects.Delete(ctx, system(), &object.DeleteInput{Bucket: systemBucket, Key: key})
	return err
}

// beginCall is [iam.BeginServiceCall], except that the server's use of its own bucket is not recorded.
func beginCall(ctx context.Context, who *iam.Principal, action string) *iam.ServiceCall {
	if who.AccountID == systemAccount {
		return nil
	}
	return iam.BeginServiceCall(ctx, who, action)
}

func objectMembers(bucket, key string) map[string]any {
	return map[string]any{"BucketName": bucket, "Key": key}
}
