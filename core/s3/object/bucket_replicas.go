package object

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// bucketReplicas implements region.Resources for linked buckets.
type bucketReplicas struct {
	*Service
	regions *region.Service
}

// ReplicateBuckets lets the paired region replicate buckets with their settings.
func (s *Service) ReplicateBuckets(regions *region.Service) {
	regions.Replicate("s3", bucketReplicas{s, regions})
}

// bucketCopy is the document of a region.Copy.
type bucketCopy struct {
	Changed    map[BucketConfig]region.Stamp
	Docs       map[BucketConfig][]byte // in the stored form
	Tags       []tagging.Tag
	Versioning Versioning
	MFADelete  MFADelete
	Lock       LockConfig
	Encryption BucketEncryption
	Account    accountBlock
	// AdoptedBy is the author of a rule that makes the peer's bucket of the same name a replica of this one, or nil.
	AdoptedBy *iam.PrincipalRef
}

func (s bucketReplicas) Names(ctx context.Context, account string) ([]string, error) {
	return s.catalog.bucketNames(ctx, rows.AccountPrefix(account))
}

func (bucketReplicas) Changed(key, value []byte) (account, name string) {
	switch {
	case bytes.HasPrefix(key, []byte(rows.CtlAccess)):
		return string(key[len(rows.CtlAccess):]), ""
	case bytes.HasPrefix(key, []byte(rows.CtlAccount)):
		d := keys.Decode(key[len(rows.CtlAccount):])
		account = d.String()
		return account, string(bytes.TrimPrefix(key, rows.AccountPrefix(account)))
	case bytes.HasPrefix(key, []byte(rows.CtlConfig)) && key[len(key)-1] == byte(configLink):
		d := keys.Decode(key[len(rows.CtlConfig):])
		_, data, _ := decodeConfig(value)
		l, _ := parseJSON[bucketLink](data) // a deleted row has no account
		return l.Account, d.String()
	}
	return "", ""
}

// load reads a bucket of an account. It returns nil if there is none.
func (s bucketReplicas) load(ctx context.Context, account, name string) (*bucket, error) {
	b, err := s.catalog.loadBucket(ctx, name)
	if errs.KindOf(err) == errs.NotFound || err == nil && b.Owner.AccountID != account {
		return nil, nil
	}
	return b, err
}

// Export first brings the bucket's link in line with the operator's choice.
func (s bucketReplicas) Export(ctx context.Context, account, name string) (region.Copy, error) {
	b, err := s.load(ctx, account, name)
	on := s.regions.ReplicatesBuckets(account)
	if b == nil || !on && b.settings.link == nil {
		return region.Copy{}, err
	}
	var link *bucketLink
	err = s.catalog.updateLink(ctx, b, func(now *bucket, l *bucketLink, _ *kv.Batch) error {
		if l.ID == "" { // not random, so that a restore from before this commit leads to the same link
			l.Account, l.ID = account, fmt.Sprint(b.ID, "-", b.Created.UnixMilli())
		} else if l.Ended && !on {
			l.ID, l.Ended, l.Joined = rand.Text(), false, false
		}
		l.On, l.Active = on, l.Active && on && now.Versioning == VersioningEnabled
		b, link = now, l
		return nil
	})
	if err != nil {
		return region.Copy{}, err
	}
	return s.copyOf(ctx, b, link)
}

func (s bucketReplicas) copyOf(ctx context.Context, b *bucket, l *bucketLink) (region.Copy, error) {
	if l.Ended {
		return region.Copy{}, nil
	} else if !l.On {
		return region.Copy{Link: l.ID}, nil
	}
	c := bucketCopy{
		Changed: l.Changed, Docs: map[BucketConfig][]byte{}, Tags: b.Tags, Versioning: b.Versioning,
		MFADelete: b.MFADelete, Lock: b.Lock, Encryption: b.Encryption,
	}
	if slices.ContainsFunc(b.peerRules(), func(r bucketconfig.ReplicationRule) bool {
		return !r.Automatic && r.Destination() == b.Name
	}) {
		c.AdoptedBy = b.settings.replicate.RequestedBy
	}
	for _, k := range replicatedConfigs {
		c.Docs[k] = b.settings.docs[k]
	}
	c.Docs[ConfigPolicy] = b.storedPolicy()
	err := controlstore.View(ctx, s.kv, "", func(v kv.View) (err error) {
		c.Account, err = loadAccountBlock(v, new(kv.Batch), l.Account)
		return err
	})
	if err != nil {
		return region.Copy{}, err
	}
	return region.NewCopy(l.ID, c, c.Changed, c.Account)
}

// storedPolicy returns the bucket policy with the IDs of the principals that it names, or nil.
func (b *bucket) storedPolicy() []byte {
	if b.settings.named == nil {
		return b.settings.docs[ConfigPolicy]
	}
	ids, _ := json.Marshal(b.settings.named) // has only strings
	return slices.Concat(b.settings.docs[ConfigPolicy], []byte{0}, ids)
}

// peerRules returns the enabled rules whose destination is in the paired region.
func (b *bucket) peerRules() []bucketconfig.ReplicationRule {
	if b.settings.replicate == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(b.settings.replicate.Rules), func(r bucketconfig.ReplicationRule) bool {
		return !r.Peer || !r.Enabled
	})
}

// Unlink deletes the bucket only if it is empty. Otherwise it keeps its versions and its last settings.
func (s bucketReplicas) Unlink(ctx context.Context, account, name, link string) error {
	mu := s.Buckets.nameLocks.of(0, name)
	mu.Lock()
	defer mu.Unlock()
	if err := s.Buckets.resumeIntent(ctx, name); err != nil {
		return err
	}
	b, err := s.load(ctx, account, name)
	if b == nil || b.settings.link == nil || b.settings.link.ID != link {
		return err
	}
	if b.settings.link.On {
		if err := s.Buckets.deleteIfEmpty(ctx, b); errs.ReasonOf(err) != BucketNotEmpty {
			return err
		}
	}
	return s.catalog.updateLink(ctx, b, func(_ *bucket, l *bucketLink, _ *kv.Batch) error {
		l.Ended, l.Active = true, false
		return nil
	})
}

// Converged activates the implicit rule, and then queues the older versions. Each call takes one step, whose commit
// causes the next call.
func (s bucketReplicas) Converged(ctx context.Context, account, name string) error {
	b, err := s.load(ctx, account, name)
	if b == nil || b.settings.link == nil {
		return err
	}
	from := b.settings.link.Backfill
	next := from
	if b.settings.link.Active && from != nil {
		if next, err = s.backfill(ctx, b, *from); err != nil {
			return err
		}
	}
	return s.catalog.updateLink(ctx, b, func(now *bucket, l *bucketLink, _ *kv.Batch) error {
		l.Joined = true
		if !l.Active && l.On && !l.Ended && now.Versioning == VersioningEnabled {
			l.Active, l.Backfill = true, new(replication.Position)
		} else if from != nil && l.Backfill != nil && *l.Backfill == *from {
			l.Backfill = next
		}
		return nil
	})
}

func (s bucketReplicas) backfill(
	ctx context.Context, b *bucket, from replication.Position,
) (*replication.Position, error) {
	// The owner's rules do not apply to older versions, so only the implicit rule takes part.
	rules := slices.DeleteFunc(b.peerRules(), func(r bucketconfig.ReplicationRule) bool { return !r.Automatic })
	if len(rules) == 0 {
		return nil, nil
	}
	source := s.access.toReplication(b)
	if from == (replication.Position{}) {
		// A write that began before the rule applied must either be seen below, or start again with the rule.
		if err := s.Replication.store.FenceWrites(ctx, source); err != nil {
			return nil, err
		}
	}
	source.Config = &replication.StoredConfig{Replication: bucketconfig.Replication{Rules: rules}}
	page, err := s.Replication.Sync(ctx, source, from, replication.SyncOptions{Send: true})
	if err != nil || page.Next == nil || page.Next.Reverse != "" { // the peer sends what only it has
		return nil, err
	}
	return page.Next, nil
}

func (s bucketReplicas) Losses(ctx context.Context, account string, found func(resource, reason string)) error {
	names, err := s.Names(ctx, account)
	for i := 0; i < len(names) && err == nil; i++ {
		var b *bucket
		if b, err = s.load(ctx, account, names[i]); b == nil {
			continue
		}
		report := func(reason string) { found("bucket "+b.Name, reason) }
		if err = s.lostSettings(ctx, b, report); err == nil {
			err = s.lostVersions(ctx, b, report)
		}
	}
	return err
}

func (s bucketReplicas) lostSettings(ctx context.Context, b *bucket, report func(string)) error {
	switch l := b.settings.link; {
	case l == nil || !l.On:
		report(`its policy and settings are not replicated; see "aureole region replicate"`)
	case l.Ended:
		report("was deleted in the other region, and is no longer replicated")
	default:
		own, err := s.copyOf(ctx, b, l)
		if err != nil {
			return err
		}
		r := region.Resource{Account: l.Account, Service: "s3", Name: b.Name}
		if lag := s.regions.Lag(ctx, r, own.Version); lag != "" {
			report(lag)
		} else if l.Active && l.Backfill != nil {
			report("its older versions are still being queued")
		}
	}
	return nil
}

func (s bucketReplicas) lostVersions(ctx context.Context, b *bucket, report func(string)) error {
	rules := b.peerRules()
	if len(rules) == 0 || b.Versioning != VersioningEnabled {
		why := "no rule replicates them to the other region"
		if b.Versioning != VersioningEnabled {
			why = "replication needs versioning"
		}
		u, err := s.Quotas.usage(ctx, b.shards.Home(), b.ID)
		if u.Versions > 0 {
			report(fmt.Sprintf("%d object versions: %s", u.Versions, why))
		}
		return err
	}
	var withKMS, whole bool
	destinations := map[string]bool{}
	for _, r := range rules {
		withKMS, destinations[r.Destination()] = withKMS || r.KMS, true
		whole = whole || r.Covers(new(bucketconfig.Version)) // no prefix and no tags
	}
	if !whole {
		report("objects that its rules' filters leave out")
	}
	if b.Encryption.Method.usesKMS() && !withKMS {
		report("objects with its default encryption: no rule enables SSE-KMS")
	}
	backlogs, err := s.Replication.Backlogs(ctx, replication.Scope{Bucket: s.access.toReplication(b)})
	for _, l := range backlogs {
		if destinations[l.Destination] {
			report(strings.TrimSuffix(fmt.Sprintf("at least %d pending and %d failed versions: %s",
				l.Pending, l.Failed, cmp.Or(l.Refusal, l.Delay)), ": "))
		}
	}
	return err
}
