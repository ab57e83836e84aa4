package object

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Merge applies the peer's settings of a bucket. They can do no more than the account's root could by requests: Object
// Lock and the versioning that it needs stay enabled, lifecycle rules skip locked versions, and no policy keeps the
// root from reading them.
func (s bucketReplicas) Merge(ctx context.Context, account, name string, from region.Copy, create bool) error {
	return failed("object.MergeBucket", name, s.merge(ctx, account, name, from, create))
}

func (s bucketReplicas) merge(ctx context.Context, account, name string, from region.Copy, create bool) error {
	if !s.regions.ReplicatesBuckets(account) {
		return errs.New(errs.Conflict, "", `Bucket replication is off. Run "aureole region replicate %s".`, account)
	}
	theirs, err := s.parseCopy(from.Document)
	if err := cmp.Or(err, CheckBucketName(name)); err != nil {
		return err
	}
	if err := s.catalog.mergeAccountBlock(ctx, account, theirs.Account); err != nil {
		return err
	}
	b, err := s.load(ctx, account, name)
	if err != nil || b == nil && !create {
		return err
	} else if b == nil {
		return s.create(ctx, account, name, from.Link, theirs)
	}
	link := cmp.Or(b.settings.link, new(bucketLink))
	adopt := link.ID != from.Link
	if adopt {
		if err := s.authorizeAdoption(ctx, b, link, theirs); err != nil {
			return err
		}
	}
	// A default retention beyond this region's quota must not hold back a new policy.
	refusal := s.changeState(ctx, b, func(b *bucket, p *rows.BucketState) error {
		return s.mergeState(b, p, theirs, adopt)
	})
	if refusal != nil && adopt {
		return refusal
	}
	err = s.catalog.updateLink(ctx, b, func(now *bucket, l *bucketLink, batch *kv.Batch) error {
		if l.ID == link.ID {
			l.Account, l.ID, l.Joined = account, from.Link, true
			theirs.planDocs(now, l, batch, adopt)
		}
		return nil
	})
	return cmp.Or(err, refusal)
}

// authorizeAdoption checks that the peer's settings may replace those of an unrelated bucket. That can publish or
// expire the bucket's objects, so the author of the peer's rule needs the permission to change each setting here.
func (s bucketReplicas) authorizeAdoption(ctx context.Context, b *bucket, link *bucketLink, theirs *bucketCopy) error {
	const conflict = "The account has a different bucket with this name"
	account, author := b.Owner.AccountID, theirs.AdoptedBy
	if author == nil || author.AccountID != account || link.Joined || s.regions.IsHome(account) ||
		b.MFADelete == MFADeleteEnabled || b.Lock.Enabled && !theirs.Lock.Enabled {
		return errs.New(errs.Exists, "", conflict+".")
	}
	who, err := s.regions.Caller(ctx, account, iam.Author{Principal: *author})
	if err != nil {
		return err
	}
	actions := []string{actPutVersioning, actPutEncryption, actPutLockConfig, actPutBucketTagging}
	for _, k := range replicatedConfigs {
		actions = append(actions, k.rule().put)
	}
	for _, action := range actions {
		if err := s.access.allow(ctx, &who, action, b, ""); errs.KindOf(err) == errs.Denied {
			return errs.New(errs.Exists, "", conflict+", for which the rule's author lacks %s.", action)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// parseCopy validates the peer's document. A setting that cannot be parsed would make the bucket unreadable.
func (s bucketReplicas) parseCopy(document []byte) (*bucketCopy, error) {
	const maxKeyName = 2048
	c, err := parseJSON[bucketCopy](document)
	if err != nil || c.Versioning > VersioningSuspended || c.MFADelete > MFADeleteDisabled ||
		c.Encryption.Method >= EncryptCustomer || len(c.Encryption.KeyID) > maxKeyName ||
		c.Lock != (LockConfig{}) && c.Lock.validate(s.dialect) != nil {
		return nil, region.Malformed("bucket")
	}
	var parsed bucketConfigs
	for k, data := range c.Docs {
		// A policy is followed by the IDs of its principals, hence the factor.
		if !slices.Contains(replicatedConfigs[:], k) || len(data) > 3*k.rule().limit ||
			data != nil && parsed.parse(k, data) != nil {
			return nil, region.Malformed("bucket setting")
		}
	}
	if parsed.lifecycle != nil && parsed.lifecycle.Validate("") != nil {
		return nil, region.Malformed("lifecycle configuration")
	}
	const reservedTags, maxTagBytes = 3, 4 * (128 + 256) // CloudFormation adds tags of its own
	if len(c.Tags) > tagging.MaxOfBucket+reservedTags ||
		slices.ContainsFunc(c.Tags, func(t tagging.Tag) bool { return len(t.Key)+len(t.Value) > maxTagBytes }) {
		return nil, region.Malformed("tag set")
	}
	return &c, region.CheckStamps(append(slices.Collect(maps.Values(c.Changed)), c.Account.Changed)...)
}

// takes reports whether the peer's value of a setting replaces the local one, and returns the resulting stamp. A value
// that has been replicated has at least the stamp 1, so it wins over that of a backup from before the link.
func (c *bucketCopy) takes(k BucketConfig, own region.Stamp, all bool) (region.Stamp, bool) {
	if all || c.Changed[k] > own {
		return max(c.Changed[k], 1), true
	}
	return own, false
}

func (s bucketReplicas) changeState(
	ctx context.Context, b *bucket, change func(*bucket, *rows.BucketState) error,
) error {
	defer s.catalog.cache.drop(b.Name)
	return s.catalog.commitToBucket(ctx, b, b.shards.Home(), func(b *bucket, batch *kv.Batch) error {
		p := b.stateRecord()
		err := change(b, p)
		batch.Put(b.stateRow, rows.Encode(p))
		return err
	})
}

// mergeState keeps what cannot be turned off, and stamps that as a new change, so that the regions still converge.
func (s bucketReplicas) mergeState(b *bucket, p *rows.BucketState, theirs *bucketCopy, all bool) error {
	takes := func(k BucketConfig) bool {
		stamp, taken := theirs.takes(k, region.Stamp(p.Changed[k-settingVersioning]), all)
		p.Changed[k-settingVersioning] = int64(stamp)
		return taken
	}
	if takes(settingEncryption) {
		setBucketEncryption(p, theirs.Encryption)
	}
	if takes(settingVersioning) {
		p.Versioning, p.MFADelete = uint8(theirs.Versioning), uint8(theirs.MFADelete)
	}
	if taken := takes(settingLock); taken && p.Lock && !theirs.Lock.Enabled {
		stampState(p, settingLock)
	} else if taken {
		setLockConfig(p, theirs.Lock)
		if err := s.Quotas.checkRetention(b, Retention{}, theirs.Lock.retention(time.Now())); err != nil {
			return err
		}
	}
	if v := Versioning(p.Versioning); p.Lock && v != VersioningEnabled || v == VersioningOff && v != b.Versioning {
		p.Versioning = uint8(VersioningEnabled)
		stampState(p, settingVersioning)
	}
	// Another account could disable its key, and so make the versions that are locked from now on unreadable.
	key, isARN := arn.Parse(p.EncID)
	if p.Lock && isARN && key.Account != b.Owner.AccountID && (p.EncID != b.Encryption.KeyID || !b.Lock.Enabled) {
		return errs.New(errs.Invalid, "", "A bucket with Object Lock does not take another account's KMS key as its "+
			"default from the paired region.")
	}
	return nil
}

// planDocs adds the newer documents and tags to a batch. One commit applies all, because they restrict each other.
func (c *bucketCopy) planDocs(b *bucket, l *bucketLink, batch *kv.Batch, all bool) {
	var taken bool
	for _, k := range replicatedConfigs {
		if l.Changed[k], taken = c.takes(k, l.Changed[k], all); taken {
			planConfig(batch, b, k, c.Docs[k])
			// The peer returns a policy from before the link with a higher stamp. That is still this region's policy.
			l.PeerPolicy = l.PeerPolicy || k == ConfigPolicy && !bytes.Equal(c.Docs[k], b.storedPolicy())
		}
	}
	if l.Changed[settingTags], taken = c.takes(settingTags, l.Changed[settingTags], all); taken {
		data := rows.Encode(c.record(b))
		batch.Put(rows.NameKey(b.Name), data)
		batch.Put(rows.AccountKey(l.Account, b.Name), data)
	}
}

// record returns the record of a bucket with the copy's tags.
func (c *bucketCopy) record(b *bucket) *rows.Bucket {
	return &rows.Bucket{
		ID: uint64(b.ID), Region: b.Region, Account: b.Owner.AccountID, CanonicalID: b.Owner.CanonicalID,
		DisplayName: b.Owner.DisplayName, Created: b.Created.UnixMilli(), Tags: tagging.Pairs(c.Tags),
	}
}

// create creates a bucket, which has all its settings from the moment that it exists.
func (s bucketReplicas) create(ctx context.Context, account, name, link string, theirs *bucketCopy) error {
	a, err := s.access.iam.Account(ctx, account)
	if err != nil {
		return err
	}
	b := &bucket{Bucket: Bucket{
		Name: name, ID: s.Buckets.newID(), Created: time.Now(),
		Owner: Owner{AccountID: account, CanonicalID: a.CanonicalID, DisplayName: a.DisplayName},
	}}
	state := newBucketState(name, false)
	if err := s.mergeState(b, state, theirs, true); err != nil {
		return err
	}
	l := bucketLink{
		Account: account, ID: link, Changed: map[BucketConfig]region.Stamp{}, On: true, Joined: true, PeerPolicy: true,
	}
	for _, k := range append(replicatedConfigs[:], settingTags) {
		l.Changed[k], _ = theirs.takes(k, 0, true)
	}
	docs := maps.Collect(maps.All(theirs.Docs)) // never nil
	if docs[configLink], err = json.Marshal(l); err != nil {
		return err
	}
	mu := s.Buckets.nameLocks.of(0, name)
	mu.Lock()
	defer mu.Unlock()
	defer s.catalog.cache.drop(name)
	if err := s.Buckets.resumeIntent(ctx, name); err != nil {
		return err
	}
	if err := s.Buckets.nameFree(ctx, new(rootOf(b.Owner)), name); errs.ReasonOf(err) == BucketOwned {
		return nil // a concurrent exchange has created it
	} else if err != nil {
		return err
	}
	return s.Buckets.commitNewBucket(ctx, name, *theirs.record(b), state, docs)
}
