package object

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// SavedBlobs reads the blobs of a backup.
type SavedBlobs interface {
	// Select declares the blobs that may be opened until the next call.
	Select(ctx context.Context, refs []blobref.Ref) error
	// Open returns the content of a blob, or an error of the kind Corrupt if the backup has lost the blob.
	Open(ctx context.Context, ref blobref.Ref) (io.Reader, error)
}

// RecoverInput is the input of Recover.
type RecoverInput struct {
	Bucket string `json:"bucket"`
	Prefix string `json:"prefix,omitempty"`
	To     string `json:"to,omitempty"` // a bucket of the same account; "" is Bucket
}

// Recovered is the result of Recover. Its counts include both versions and delete markers.
type Recovered struct {
	Created  bool     `json:"created"` // the bucket did not exist
	Restored int64    `json:"restored"`
	Bytes    int64    `json:"bytes"`
	Present  int64    `json:"present"` // the bucket has them already
	Skipped  int64    `json:"skipped"` // they would have replaced or hidden an object
	Lost     int64    `json:"lost"`    // the backup lacks their data
	LostKeys []string `json:"lostKeys,omitempty"`

	// These count the versions that the bucket had without their data.
	Repaired   int64 `json:"repaired"`
	Unreadable int64 `json:"unreadable"` // they still lack it
}

const (
	recoverBatch   = 8192 // versions and blobs that are selected at once
	recoverWorkers = 4
	maxLostKeys    = 100
	collectorDelay = 10 * time.Minute // how long after the grace period garbage collection may take
)

// Recover restores a bucket's missing versions from saved, a backup of this server's metadata store. It replaces and
// deletes nothing, and can be repeated. It is for the operator, and does not authorize. Like an import, it causes no
// notifications and no replication. It also repairs the existing versions whose data is lost.
func (s *Service) Recover(ctx context.Context, saved kv.Store, blobs SavedBlobs, in RecoverInput) (Recovered, error) {
	r := bucketRecovery{writer: s.writer, blobs: blobs}
	shards, err := loadShardMap(ctx, saved, saved.Shards())
	if err != nil {
		return r.result, err
	}
	r.cold = s.Cold.Of(saved, shards)
	r.saved = &index{kv: saved, catalog: &catalog{kv: saved, shards: shards}}
	if r.from, err = r.saved.catalog.loadBucket(ctx, in.Bucket); errs.KindOf(err) == errs.NotFound {
		return r.result, errs.New(errs.NotFound, "", "the backup has no bucket %q", errs.Clip(in.Bucket))
	} else if err != nil {
		return r.result, err
	}
	if r.to, r.result.Created, err = s.Buckets.recoverBucket(ctx, r.from, cmp.Or(in.To, in.Bucket)); err != nil {
		return r.result, err
	}
	scrubbed, err := s.Scrubber.repairPrefix(ctx, r.to, in.Prefix, blobs)
	if err != nil {
		return r.result, failed("object.Recover", in.Bucket, err)
	}
	r.result.Repaired, r.result.Unreadable = scrubbed.Repaired, scrubbed.Lost+scrubbed.Unreachable
	// Current versions come first, so that clients never see an older one as the current version.
	for _, family := range []byte{rows.FamObject, rows.FamVersion} {
		if err := r.recoverFamily(ctx, family, in.Prefix); err != nil {
			return r.result, failed("object.Recover", in.Bucket, err)
		}
	}
	return r.result, nil
}

// recoverBucket returns a bucket that can receive the versions of saved. A new bucket gets the storage settings of
// saved, but none that grant access or delete data.
func (s *BucketService) recoverBucket(
	ctx context.Context, saved *bucket, name string,
) (_ *bucket, created bool, _ error) {
	if _, err := s.iam.Account(ctx, saved.Owner.AccountID); err != nil {
		return nil, false, err
	}
	if err := cmp.Or(s.catalog.checkOpen(saved), CheckBucketName(name)); err != nil {
		return nil, false, err
	}
	_, err := s.catalog.loadBucket(ctx, name)
	if created = errs.KindOf(err) == errs.NotFound; created {
		err = s.createLike(ctx, saved, name)
	}
	if err != nil {
		return nil, false, err
	}
	b, err := s.catalog.loadBucket(ctx, name)
	switch {
	case err != nil:
	case b.Owner.AccountID != saved.Owner.AccountID:
		err = errs.New(errs.Conflict, "", "the bucket %s belongs to another account; specify a new bucket", name)
	case saved.Lock.Enabled && !b.Lock.Enabled:
		err = errs.New(errs.Conflict, "", "the bucket %s needs Object Lock; enable that, or specify a new bucket", name)
	case saved.Versioning != VersioningOff && b.Versioning == VersioningOff:
		err = errs.New(errs.Conflict, "", "the bucket %s needs versioning; enable that, or specify a new bucket", name)
	}
	return b, created, err
}

func (s *BucketService) createLike(ctx context.Context, saved *bucket, name string) error {
	docs, err := s.initialConfigs(ctx, &CreateBucketInput{Name: name, Ownership: new(OwnerEnforced)}, saved.Owner)
	if err != nil {
		return err
	}
	mu := s.nameLocks.of(0, name)
	mu.Lock()
	defer mu.Unlock()
	defer s.catalog.cache.drop(name)
	if err := s.resumeIntent(ctx, name); err != nil {
		return err
	}
	rec := rows.Bucket{
		ID: uint64(s.newID()), Region: saved.Region, Account: saved.Owner.AccountID, Created: time.Now().UnixMilli(),
		CanonicalID: saved.Owner.CanonicalID, DisplayName: saved.Owner.DisplayName, Tags: tagging.Pairs(saved.Tags),
	}
	state := saved.stateRecord()
	state.Name = name
	return s.commitNewBucket(ctx, name, rec, state, docs)
}

// bucketRecovery is the state of Recover.
type bucketRecovery struct {
	writer   *writer
	saved    *index
	cold     *cold.Service // tiering service of the saved store
	blobs    SavedBlobs    // nil in a point-in-time restore
	from, to *bucket

	batch []*savedVersion
	refs  []blobref.Ref // blobs that batch refers to

	mu     sync.Mutex
	result Recovered
}

func (r *bucketRecovery) recoverFamily(ctx context.Context, family byte, prefix string) error {
	// The backup's metadata store is embedded and has no other user, so the view can stay open for long.
	return r.from.shards.Read(ctx, r.saved.kv, func(view kv.View) (err error) {
		it := rows.Scan(view, rows.Span(family, r.from.ID, nil))
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			key := string(it.Key()[len(rows.ObjectKey(r.from.ID, "")):])
			if family == rows.FamVersion {
				_, key, _, _, err = rows.DecodeKeyed(it.Key())
			}
			if err == nil && strings.HasPrefix(key, prefix) {
				err = r.add(ctx, view, key, bytes.Clone(it.Value()))
			}
		}
		if err := errors.Join(err, it.Close()); err != nil {
			return err
		}
		return r.flush(ctx)
	})
}

// add puts a saved version into the batch, unless the bucket has a version with its ID.
func (r *bucketRecovery) add(ctx context.Context, view kv.View, key string, value []byte) error {
	v := &savedVersion{key: key}
	if err := v.Decode(value); err != nil {
		return err
	}
	switch have, err := r.writer.index.findOrNil(ctx, r.to, v.name()); {
	case err != nil:
		return err
	case have == nil:
	case have.Modified == v.Modified && have.ETag() == v.ETag():
		r.result.Present++
		return nil
	// A different object has this version ID, such as a newer null version.
	default:
		r.result.Skipped++
		return nil
	}
	if err := r.load(ctx, view, v); err != nil {
		return err
	}
	if r.batch = append(r.batch, v); max(len(r.batch), len(r.refs)) < recoverBatch {
		return nil
	}
	return r.flush(ctx)
}

func (r *bucketRecovery) flush(ctx context.Context) error {
	if err := r.blobs.Select(ctx, r.refs); err != nil {
		return err
	}
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(recoverWorkers)
	for _, v := range r.batch {
		all.Go(func() error { return r.count(v, r.write(ctx, v)) })
	}
	r.batch, r.refs = nil, nil
	return all.Wait()
}

// count records the result of writing a version, and returns the errors that end the recovery.
func (r *bucketRecovery) count(v *savedVersion, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		r.result.Restored++
		r.result.Bytes += v.Size
	case errors.Is(err, errOccupied):
		r.result.Skipped++
	case errs.KindOf(err) == errs.Corrupt:
		if r.result.Lost++; r.result.Lost <= maxLostKeys {
			r.result.LostKeys = append(r.result.LostKeys, v.key)
		}
	default:
		return err
	}
	return nil
}
