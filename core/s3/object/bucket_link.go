package object

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A linked bucket exists in both paired regions under one name. Its settings can be changed in either region, and an
// implicit replication rule in each sends the versions. A version is accepted only while both buckets have the same
// settings, so it never arrives before the policy that restricts it.

// These settings are replicated like the documents, but are stored elsewhere. Their numbers are stored in bucketLink.
const (
	settingTags       BucketConfig = 100 + iota
	settingVersioning              // this and the next two are in rows.BucketState, with their stamps
	settingLock
	settingEncryption
)

// replicatedConfigs omits the configurations that name resources of one region: logging, notifications and replication.
var replicatedConfigs = [...]BucketConfig{
	ConfigPolicy, ConfigCORS, ConfigPublicAccess, ConfigACL, ConfigOwnership, ConfigLifecycle, ConfigPayment,
	ConfigAcceleration, ConfigWebsite, ConfigABAC,
}

// bucketLink is the document of configLink. Every change of a replicated setting writes it.
type bucketLink struct {
	Account string
	ID      string // see region.Copy
	Changed map[BucketConfig]region.Stamp

	On     bool `json:",omitempty"` // this region's operator has turned on bucket replication
	Joined bool `json:",omitempty"` // the peer has had the bucket
	Active bool `json:",omitempty"` // the implicit rule applies
	Ended  bool `json:",omitempty"` // the peer has deleted its bucket
	// PeerPolicy means that the bucket policy came from the peer, and not from a request to this region.
	PeerPolicy bool `json:",omitempty"`
	// Backfill is the next of the versions that were written while the implicit rule did not apply.
	Backfill *replication.Position `json:",omitempty"`
}

// addImplicitRule adds the rule of a linked bucket, unless the owner has rules for the same destination.
func (st *bucketConfigs) addImplicitRule(bucket string) {
	if st.link == nil || !st.link.Active {
		return
	}
	st.replicate = cmp.Or(st.replicate, new(replication.StoredConfig))
	if !slices.Contains(st.replicate.AllDestinations(), bucket) {
		st.replicate.Rules = append(st.replicate.Rules, bucketconfig.ReplicationRule{
			ID: "automatic", Enabled: true, Bucket: arnPrefix + bucket, KMS: true, Peer: true, Automatic: true,
		})
	}
}

// linkedSettings returns the value of replication.Bucket.Settings.
func (b *bucket) linkedSettings() string {
	if l := b.settings.link; l != nil && l.On && l.Joined && !l.Ended {
		return region.VersionOf(l.ID, l.Changed, b.changed, b.settings.access)
	}
	return ""
}

// rootReadsDespitePolicy reports whether the owner's root user is exempt from the bucket policy for an action.
//
// A compromised peer must not be able to make locked data unreadable, but its Deny statements must replicate, or a
// replica would be more readable than its original. Exempting only the root user satisfies both, because the root
// user can remove any policy of the original too.
func (b *bucket) rootReadsDespitePolicy(action string) bool {
	return b.Lock.Enabled && b.settings.link != nil && b.settings.link.PeerPolicy &&
		(strings.HasPrefix(action, "s3:Get") || strings.HasPrefix(action, "s3:List") || action == actRestoreObject)
}

// planLink adds a change of a bucket's link to a batch. The ID is empty if the bucket has none. The commit fails if any
// replicated document changes meanwhile.
func (ct *catalog) planLink(ctx context.Context, b *bucket, batch *kv.Batch, change func(*bucketLink) error) error {
	key, l := configKey(b.Name, configLink), &bucketLink{Changed: map[BucketConfig]region.Stamp{}}
	row, err := ct.kv.Get(ctx, kv.Control, key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	if id, data, _ := decodeConfig(row.Data); id == b.ID {
		if err := json.Unmarshal(data, l); err != nil {
			return err
		}
	}
	batch.IfRevision(key, row.Revision)
	if err := change(l); err != nil || l.ID == "" {
		return err
	}
	data, err := json.Marshal(l)
	if data = encodeConfig(b.ID, data); !bytes.Equal(data, row.Data) {
		batch.Put(key, data)
	}
	return err
}

// planStamp records in a batch that a request changes a setting.
func (ct *catalog) planStamp(ctx context.Context, b *bucket, batch *kv.Batch, k BucketConfig) error {
	return ct.planLink(ctx, b, batch, func(l *bucketLink) error {
		if k == settingTags || slices.Contains(replicatedConfigs[:], k) {
			l.Changed[k] = l.Changed[k].Next()
			l.PeerPolicy = l.PeerPolicy && k != ConfigPolicy
		} else if k == ConfigReplication && l.Active { // the implicit rule may take the place of a narrower one
			l.Backfill = new(replication.Position)
		}
		return nil
	})
}

// updateLink commits a change of a bucket's link. change gets the bucket's current state, and may add to the batch.
func (ct *catalog) updateLink(
	ctx context.Context, b *bucket, change func(*bucket, *bucketLink, *kv.Batch) error,
) error {
	return ct.update(ctx, b, func(batch *kv.Batch) error {
		return ct.planLink(ctx, b, batch, func(l *bucketLink) error {
			now, rev, err := ct.reread(ctx, b)
			if err != nil {
				return err
			}
			batch.IfRevision(rows.NameKey(b.Name), rev.name)
			if now, err = ct.readBucketState(ctx, now.Bucket, now.settings); err != nil {
				return err
			}
			for i, stamp := range now.changed {
				l.Changed[settingVersioning+BucketConfig(i)] = region.Stamp(stamp)
			}
			return change(now, l, batch)
		})
	})
}

// stampState records in a bucket's new state that a request changes a setting.
func stampState(p *rows.BucketState, k BucketConfig) {
	stamp := &p.Changed[k-settingVersioning]
	*stamp = int64(region.Stamp(*stamp).Next())
}

// stateChanged announces a change of the bucket state, whose shard nobody watches. If that fails, the next exchange
// with the paired region finds the change.
func (ct *catalog) stateChanged(ctx context.Context, b *bucket) {
	ct.cache.drop(b.Name)
	_ = ct.updateLink(ctx, b, func(now *bucket, l *bucketLink, _ *kv.Batch) error {
		l.Active = l.Active && now.Versioning == VersioningEnabled
		return nil
	})
}

// accountBlock is the public access block of an account. Its stamp is 0 until the regions have first compared it.
type accountBlock struct {
	Changed region.Stamp
	Block   bucketconfig.PublicAccessBlock
}

func accountStampKey(account string) []byte { return append(accountAccessKey(account), 't') }

// loadAccountBlock also conditions a batch on the block.
func loadAccountBlock(v kv.View, batch *kv.Batch, account string) (a accountBlock, _ error) {
	for key, into := range map[string]any{
		string(accountAccessKey(account)): &a.Block, string(accountStampKey(account)): &a.Changed,
	} {
		row, err := v.Get([]byte(key))
		if err == nil {
			err = json.Unmarshal(row.Data, into)
		}
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return a, err
		}
		batch.IfRevision([]byte(key), row.Revision)
	}
	return a, nil
}

// planAccountBlock replaces the public access block of an account, or deletes it if p is nil.
func planAccountBlock(batch *kv.Batch, account string, p *bucketconfig.PublicAccessBlock, at region.Stamp) error {
	if at != 0 {
		batch.Put(accountStampKey(account), fmt.Append(nil, at))
	}
	if p == nil {
		batch.Delete(accountAccessKey(account))
		return nil
	}
	data, err := json.Marshal(p)
	batch.Put(accountAccessKey(account), data)
	return err
}

// mergeAccountBlock takes the peer's block if it is newer. If the order is unknown, whatever either blocks is blocked.
func (ct *catalog) mergeAccountBlock(ctx context.Context, account string, theirs accountBlock) error {
	changed := false
	err := controlstore.UpdateView(ctx, ct.kv, "", func(v kv.View, batch *kv.Batch) error {
		own, err := loadAccountBlock(v, batch, account)
		next := own
		if own.Changed == 0 || theirs.Changed == 0 || own.Changed == theirs.Changed {
			next = accountBlock{max(own.Changed, theirs.Changed, 1), own.Block.With(theirs.Block)}
		} else if theirs.Changed > own.Changed {
			next = theirs
		}
		if changed = next != own; err != nil || !changed {
			return err
		}
		return planAccountBlock(batch, account, opt.NonZero(next.Block), next.Changed)
	})
	if changed {
		ct.cache.clear()
	}
	return err
}

// replicaKey returns the KMS key with which the implicit rule asks the peer to encrypt a version. It never falls back
// to another key, whose policy might let more principals read the replica.
func (kr *keyring) replicaKey(ctx context.Context, account, arn string) (string, error) {
	k, err := kr.kms.Resolve(ctx, account, arn)
	switch {
	case err != nil:
		return "", err
	case k.Account == account && k.Managed:
		return kms.DefaultAlias, nil
	case k.Account == account && k.MultiRegionType() != "":
		return k.ID, nil
	}
	return "", fmt.Errorf("%w: the version's KMS key is not a multi-Region key of the account", replication.ErrRefused)
}
