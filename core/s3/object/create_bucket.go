package object

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/s3/object/bloblease"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// BucketService creates, lists, tags and deletes buckets.
type BucketService struct {
	kv          kv.Store
	shards      *rows.ShardMap
	newID       func() rows.BucketID
	catalog     *catalog
	access      *authorizer
	iam         Authority
	leases      *bloblease.Table
	log         *slog.Logger
	dialect     *compat.Dialect
	region      string
	grace       time.Duration
	quotas      *quota.Service
	ownership   Ownership // ownership of new buckets
	blockPublic bool      // block public access for new buckets
	nameLocks   stripes   // serialize the creation and deletion of buckets with the same name on this node
}

// CreateBucket creates a bucket. If another account owns the name, the error is BucketExists. If the caller's account
// does, the error is BucketOwned, except in the region us-east-1, where the existing bucket is returned. A
// compat.Dialect can change this behavior.
func (s *BucketService) CreateBucket(ctx context.Context, who iam.Principal, in CreateBucketInput) (Bucket, error) {
	b, err := s.createBucket(ctx, &who, in)
	if err != nil {
		return Bucket{}, failed("object.CreateBucket", in.Name, err)
	}
	return b, nil
}

func (s *BucketService) createBucket(ctx context.Context, who *iam.Principal, in CreateBucketInput) (Bucket, error) {
	if err := s.mayCreate(ctx, who, &in); err != nil {
		return Bucket{}, err
	}
	if err := CheckBucketName(in.Name); err != nil {
		return Bucket{}, err
	}
	for _, t := range in.Tags {
		if strings.HasPrefix(strings.ToLower(t.Key), "aws:") {
			return Bucket{}, errs.New(errs.Invalid, tagging.InvalidTag,
				`User-defined tag keys can't start with "aws:". `+
					`This prefix is reserved for system tags. Remove "aws:" from your tag keys and try again.`)
		}
	}
	if err := checkTags(s.dialect, in.Tags, tagging.MaxOfBucket); err != nil {
		return Bucket{}, err
	}
	// Add CloudFormation's aws: tags, which no client request may set.
	for _, t := range tags.FromMap(preset.Of(ctx).Tags) {
		in.Tags = append(slices.Clip(in.Tags), tagging.Tag(t))
	}
	rec := rows.Bucket{
		Region: in.Region, Account: who.AccountID, CanonicalID: who.CanonicalID, DisplayName: who.DisplayName,
		Created: time.Now().UnixMilli(), Tags: tagging.Pairs(in.Tags),
	}
	docs, err := s.initialConfigs(ctx, &in, toBucket(&rec, in.Name).Owner)
	if err != nil {
		return Bucket{}, err
	}
	mu := s.nameLocks.of(0, in.Name)
	mu.Lock()
	defer mu.Unlock()
	// Finish or roll back an interrupted creation or deletion under this name.
	if err := s.resumeIntent(ctx, in.Name); err != nil {
		return Bucket{}, err
	}
	for {
		if err := s.nameFree(ctx, who, in.Name); err != nil {
			if errs.ReasonOf(err) != BucketOwned {
				return Bucket{}, err
			}
			return s.recreate(ctx, &in, err)
		}
		rec.ID = uint64(s.newID())
		err := s.commitNewBucket(ctx, in.Name, rec, newBucketState(in.Name, in.ObjectLock), docs)
		if errors.Is(err, errTaken) {
			continue
		}
		if err != nil {
			return Bucket{}, err
		}
		s.catalog.cache.drop(in.Name)
		return toBucket(&rec, in.Name), nil
	}
}

// mayCreate checks all permissions that the creation of a bucket needs.
func (s *BucketService) mayCreate(ctx context.Context, who *iam.Principal, in *CreateBucketInput) error {
	actions := []string{actCreateBucket}
	if in.ObjectLock {
		actions = append(actions, actPutLockConfig, actPutVersioning)
	}
	if !in.ACL.IsZero() && in.ACL.Canned != "private" {
		actions = append(actions, actPutBucketACL)
	}
	if in.Ownership != nil {
		actions = append(actions, actPutOwnership)
	}
	context := map[string][]string{}
	if len(in.Tags) > 0 {
		actions = append(actions, actTagResource)
		context = tagContext(in.Tags, nil)
	}
	if in.Region != "" {
		context["s3:locationconstraint"] = []string{in.Region}
	}
	for _, action := range actions {
		if err := s.iam.Authorize(ctx, iam.Request{Principal: *who, Action: action, Resource: arnPrefix + in.Name,
			ResourceAccount: who.AccountID, Context: context}); err != nil {
			return err
		}
	}
	return nil
}

// initialConfigs returns the settings of a new bucket.
func (s *BucketService) initialConfigs(
	ctx context.Context, in *CreateBucketInput, owner Owner,
) (map[BucketConfig][]byte, error) {
	docs := map[BucketConfig][]byte{}
	ownership := s.ownership
	if in.Ownership != nil {
		ownership = *in.Ownership
	}
	// A bucket without an ownership document defaults to BucketOwnerEnforced.
	if in.Ownership != nil || ownership != OwnerEnforced {
		docs[ConfigOwnership] = encodeOwnership(ownership)
	}
	l, err := s.access.grants(ctx, &in.ACL, owner, owner)
	switch {
	case err != nil:
		return nil, err
	case !ownership.aclsEnabled() && !l.onlyOwner(owner):
		return nil, aclWithOwnership()
	case ownership.aclsEnabled():
		account, err := s.catalog.accountAccess(ctx, owner.AccountID)
		if err == nil {
			err = (&bucketConfigs{access: account}).blockPublic(in.Name, l)
		}
		if err == nil && s.blockPublic && l.public() {
			err = errs.New(errs.Invalid, InvalidPublicACL,
				"Bucket cannot have public ACLs set with BlockPublicAccess enabled")
		}
		if err != nil {
			return nil, err
		}
		docs[ConfigACL] = l.encode()
	}
	if s.blockPublic {
		docs[ConfigPublicAccess], err = json.Marshal(bucketconfig.PublicAccessBlock{
			BlockPublicACLs: true, IgnorePublicACLs: true, BlockPublicPolicy: true, RestrictPublicBuckets: true})
	}
	return docs, err
}

// firstRegion is the only region where creating one's own bucket again succeeds, if the request has no tags and names
// no other region. It resets the bucket's access control list. It is also the region that errors about a wrong region
// do not name.
const firstRegion = "us-east-1"

// recreate handles CreateBucket for a bucket that the caller already owns. In firstRegion it resets the ACL and
// succeeds. Otherwise it returns owned, the BucketAlreadyOwnedByYou error, unless the dialect selects recreateSame.
func (s *BucketService) recreate(ctx context.Context, in *CreateBucketInput, owned error) (Bucket, error) {
	same := s.dialect.RecreateComparesACL
	if !same && (s.region != firstRegion || len(in.Tags) > 0) {
		return Bucket{}, owned
	}
	s.catalog.cache.drop(in.Name)
	b, err := s.catalog.bucket(ctx, in.Name)
	if errs.KindOf(err) == errs.NotFound {
		return Bucket{}, owned // the bucket is being deleted
	}
	if err != nil {
		return Bucket{}, err
	}
	requested := &bucket{Bucket: Bucket{Region: in.Region}}
	if same {
		return s.recreateSame(ctx, b, requested, in)
	}
	if s.catalog.regionOf(b) != firstRegion || s.catalog.regionOf(requested) != firstRegion {
		return Bucket{}, owned
	}
	if !b.settings.ownership.aclsEnabled() {
		return b.Bucket, nil
	}
	l, err := s.access.grants(ctx, &in.ACL, b.Owner, b.Owner)
	if err == nil {
		err = b.settings.blockPublic(b.Name, l)
	}
	if err == nil {
		err = s.catalog.writeBucketConfig(ctx, b, ConfigACL, l.encode(), nil)
	}
	return b.Bucket, err
}

// recreateSame returns an existing bucket if the request has the same region and access control list, else an error. It
// changes nothing.
func (s *BucketService) recreateSame(ctx context.Context, b, requested *bucket, in *CreateBucketInput) (Bucket, error) {
	if s.catalog.regionOf(b) != s.catalog.regionOf(requested) {
		return Bucket{}, errs.New(errs.Exists, BucketExists, "Cannot modify existing bucket's zonegroup").On(b.Name)
	}
	l, err := s.access.grants(ctx, &in.ACL, b.Owner, b.Owner)
	if err != nil {
		return Bucket{}, err
	}
	var has grantList
	if b.settings.ownership.aclsEnabled() {
		has = b.settings.acl
	}
	if !slices.Equal(l.explicit(b.Owner), has.explicit(b.Owner)) {
		return Bucket{}, errs.New(errs.Exists, BucketExists, "Cannot modify existing access control policy").On(b.Name)
	}
	return b.Bucket, nil
}

// errTaken means that another request took the name or the ID at the same time.
var errTaken = errors.New("object: taken")

// nameFree returns an error if a bucket with the name exists.
func (s *BucketService) nameFree(ctx context.Context, who *iam.Principal, name string) error {
	v, err := s.kv.Get(ctx, kv.Control, rows.NameKey(name))
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	var rec rows.Bucket
	if err := rows.Decode(v.Data, &rec); err != nil {
		return err
	}
	if rec.Account == who.AccountID {
		return errs.New(errs.Exists, BucketOwned,
			"Your previous request to create the named bucket succeeded and you already own it.").On(name)
	}
	return errs.New(errs.Exists, BucketExists, "The requested bucket name is not available. "+
		"The bucket namespace is shared by all users of the system. Please select a different name and try again.").
		On(name)
}

// commitNewBucket creates a bucket in three commits: an intent record for crash recovery, the bucket state in the
// bucket's own shard, and the name. The bucket exists only after the last one. After a failure the earlier commits are
// undone, here or when the server starts again.
func (s *BucketService) commitNewBucket(
	ctx context.Context, name string, rec rows.Bucket, state *rows.BucketState, docs map[BucketConfig][]byte,
) error {
	in := rows.Intent{Kind: intentCreate, Bucket: rec, Started: rec.Created}
	var b kv.Batch
	b.IfAbsent(rows.NameKey(name))
	b.IfAbsent(rows.IntentKey(name))
	data := rows.Encode(&in)
	b.Put(rows.IntentKey(name), data)
	res, err := s.kv.Commit(ctx, kv.Control, &b)
	if errors.Is(err, kv.ErrConditionFailed) {
		return s.intentConflict(ctx, name)
	} else if err != nil {
		return err
	}
	err = s.makeBucketState(ctx, rows.BucketID(rec.ID), state)
	if err == nil {
		err = s.nameBucket(ctx, name, res.Index, &rec, docs)
	}
	if err != nil {
		// Undo it even if ctx is done. What cannot be undone now is undone by the next attempt or at the next start.
		if rerr := s.resolveIntent(context.WithoutCancel(ctx), name,
			kv.Value{Data: data, Revision: res.Index}); rerr != nil {
			s.log.Warn("cannot roll back the creation of a bucket", "bucket", name, "err", rerr)
		}
	}
	return err
}

// intentConflict returns the reason why an intent could not be written: the name was taken, or another node is changing
// the bucket.
func (s *BucketService) intentConflict(ctx context.Context, name string) error {
	if _, err := s.kv.Get(ctx, kv.Control, rows.IntentKey(name)); err == nil {
		return operationAborted(name)
	}
	return errTaken
}

func newBucketState(name string, lock bool) *rows.BucketState {
	p := &rows.BucketState{Name: name}
	if lock {
		p.Versioning, p.Lock = uint8(VersioningEnabled), true
	}
	return p
}

func (s *BucketService) makeBucketState(ctx context.Context, id rows.BucketID, p *rows.BucketState) error {
	var b kv.Batch
	b.IfAbsent(rows.BucketStateKey(id))
	b.Put(rows.BucketStateKey(id), rows.Encode(p))
	_, err := s.kv.Commit(ctx, s.shards.Bucket(id).Home(), &b)
	if errors.Is(err, kv.ErrConditionFailed) {
		return errTaken
	}
	return err
}

// nameBucket makes the final commit of a bucket's creation: it writes the name and the initial settings, and deletes
// the intent.
func (s *BucketService) nameBucket(
	ctx context.Context, name string, intent kv.Index, rec *rows.Bucket, docs map[BucketConfig][]byte,
) error {
	data := rows.Encode(rec)
	var b kv.Batch
	b.IfAbsent(rows.NameKey(name))
	b.IfRevision(rows.IntentKey(name), intent)
	controlstore.AddCondition(ctx, &b)
	b.IfCounterAtMost(rows.AccountCountKey(rec.Account), s.quotas.Limit(rec.Account, quota.Buckets))
	b.Put(rows.NameKey(name), data)
	b.Put(rows.AccountKey(rec.Account, name), data)
	b.Add(rows.AccountCountKey(rec.Account), 1)
	b.Delete(rows.IntentKey(name))
	for k, data := range docs {
		if data != nil {
			planConfig(&b, &bucket{Bucket: toBucket(rec, name)}, k, data)
		}
	}
	_, err := s.kv.Commit(ctx, kv.Control, &b)
	if errors.Is(err, kv.ErrConditionFailed) {
		if err := s.checkIntent(ctx, name, intent); err != nil {
			return err
		}
		// The intent still reserves the name, so attribute the failure to the bucket limit.
		return errs.New(errs.Limit, TooManyBuckets, "You have attempted to create more buckets than allowed").On(name)
	}
	return err
}

func operationAborted(name string) error {
	return errs.New(errs.Conflict, OperationAborted,
		"A conflicting conditional operation is currently in progress against this resource. Please try again.").
		On(name)
}
