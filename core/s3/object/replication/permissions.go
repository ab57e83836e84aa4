package replication

import (
	"context"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
)

// A replication configuration acts with the permissions that its role has when a version is replicated. Configurations
// stored by earlier versions of the server, whose role was only a name, act with the permissions of the principal that
// put them. Creating the role later does not change this, because iam:PassRole was never checked for it.

const replicationService = "s3.amazonaws.com"

// passRole checks that a principal may pass the role of a new configuration. As at Amazon, the role may be created
// later.
func (w *Worker) passRole(ctx context.Context, who iam.Principal, b *Bucket, arn string) error {
	if account, _ := iam.SplitARN(arn); account == b.Owner.AccountID { // no other role is ever assumed
		if err := w.cfg.IAM.PassRole(ctx, who, arn, replicationService,
			map[string][]string{"iam:associatedresourcearn": {arnPrefix + b.Name}}); err != nil {
			return err
		}
	}
	if _, err := w.assumeRole(ctx, b, arn); err != nil {
		w.cfg.Logger.Warn("replication will fail: the bucket's account has no such role that trusts "+
			replicationService, "bucket", b.Name, "role", arn)
	}
	return nil
}

func (w *Worker) assumeRole(ctx context.Context, b *Bucket, arn string) (iam.Principal, error) {
	c, err := w.cfg.IAM.AssumeServiceRole(ctx, iam.ServiceRole{
		Service: replicationService, Account: b.Owner.AccountID, Role: arn, Session: "s3-replication",
		Context: map[string][]string{"aws:sourcearn": {arnPrefix + b.Name}},
	})
	return c.Principal, err
}

// The permissions that the role of a configuration needs at Amazon (User Guide, "Setting up permissions for live
// replication").
const (
	actPutReplication  = "s3:PutReplicationConfiguration"
	actReplicateObject = "s3:ReplicateObject"
	actReplicateDelete = "s3:ReplicateDelete"
	actReplicateTags   = "s3:ReplicateTags"

	actGetObjectVersion         = "s3:GetObjectVersion"
	actGetVersionTagging        = "s3:GetObjectVersionTagging"
	actReplicateAnnotation      = "s3:ReplicateObjectAnnotation"
	actReadReplicatedAnnotation = "s3:GetObjectVersionAnnotationForReplication"
)

// ActionReadVersion is the permission to read a version in order to replicate it.
const ActionReadVersion = "s3:GetObjectVersionForReplication"

const arnPrefix = "arn:aws:s3:::"

// principals returns the principals whose permissions a configuration needs. All of them must be allowed to do
// something, and the first one does it.
//
// Old configurations do not name the principal that put them. They use the permissions of the root user of the bucket's
// account. Every user who may put a configuration must then also have the permission, so that no user gains permissions
// through replication.
func (w *Worker) principals(ctx context.Context, b *Bucket, conf *StoredConfig) ([]iam.Principal, error) {
	if conf.ByRole {
		p, err := w.assumeRole(ctx, b, conf.Role)
		return []iam.Principal{p}, err
	}
	if conf.RequestedBy != nil {
		p, err := w.cfg.IAM.Principal(ctx, *conf.RequestedBy)
		return []iam.Principal{p}, err
	}
	account := b.Owner.AccountID
	if b.HasPolicy { // the policy may allow users of other accounts to put a configuration
		account = ""
	}
	users, err := w.cfg.IAM.Principals(ctx, account)
	all := []iam.Principal{b.Owner}
	for _, p := range users {
		if err := b.Authorize(ctx, &p, Access{Action: actPutReplication}); err == nil {
			all = append(all, p)
		} else if errors.Is(err, iam.ErrUnreadable) {
			return nil, err
		}
	}
	return all, err
}

// allowEach returns nil if all principals may do what q asks.
func allowEach(ctx context.Context, who []iam.Principal, b *Bucket, q Access) error {
	for i := range who {
		if err := b.Authorize(ctx, &who[i], q); err != nil {
			return err
		}
	}
	return nil
}

// authorizeReplication returns the principals that replicate a version by a rule, and the destination. to is nil if
// that is in another store. It returns an error if they may not replicate the version.
func (w *Worker) authorizeReplication(
	ctx context.Context, b *Bucket, conf *StoredConfig, rule *bucketconfig.ReplicationRule, v *Version,
) (who []iam.Principal, to *Bucket, err error) {
	if who, err = w.principals(ctx, b, conf); err != nil {
		return nil, nil, err
	}
	action := actReplicateDelete
	if !v.Marker {
		if err := w.mayReadReplicated(ctx, who, b, v); err != nil {
			return nil, nil, err
		}
		action = actReplicateObject
	}
	if to, err = w.locate(ctx, b, rule); err == nil {
		err = w.allowAtDestination(ctx, who, b, to, rule, action, v.Key)
	}
	return who, to, err
}

// allowAtDestination checks that all principals may do action to a key at the destination of a rule. For policies, a
// destination in another store is a bucket with its name that the source's account owns. So a principal that may not
// write there cannot replace replicas of other buckets.
func (w *Worker) allowAtDestination(
	ctx context.Context, who []iam.Principal, b, to *Bucket, rule *bucketconfig.ReplicationRule, action, key string,
) error {
	if to != nil {
		return allowEach(ctx, who, to, Access{Action: action, Key: key})
	}
	for i := range who {
		if err := w.cfg.IAM.Authorize(ctx,
			iam.Request{Principal: who[i], Action: action, ResourceAccount: b.Owner.AccountID,
				Resource: arnPrefix + rule.Destination() + "/" + key}); err != nil {
			return err
		}
	}
	return nil
}

// authorizeAnnotationReplication is authorizeReplication for an annotation. The permissions for an object include its
// annotations, unless a policy denies them. Source: S3 User Guide, "Replicating annotations".
func (w *Worker) authorizeAnnotationReplication(
	ctx context.Context, b *Bucket, conf *StoredConfig, rule *bucketconfig.ReplicationRule, v *Version,
) ([]iam.Principal, *Bucket, error) {
	who, to, err := w.authorizeReplication(ctx, b, conf, rule, v)
	if err != nil {
		return nil, nil, err
	}
	err = allowEach(ctx, who, b, Access{Action: actReadReplicatedAnnotation, Key: v.Key, Version: v.ID.String()})
	if !iam.ExplicitlyDenied(err) && !errors.Is(err, iam.ErrUnreadable) {
		err = w.allowAtDestination(ctx, who, b, to, rule, actReplicateAnnotation, v.Key)
	}
	if errs.KindOf(err) == errs.Denied && !iam.ExplicitlyDenied(err) {
		err = nil
	}
	return who, to, err
}

// mayReadReplicated checks that a version may be read to replicate it. Permission to read the object is enough, unless
// it is encrypted with a key of the key service.
func (w *Worker) mayReadReplicated(ctx context.Context, who []iam.Principal, b *Bucket, v *Version) error {
	q := Access{Action: ActionReadVersion, Key: v.Key, Version: v.ID.String()}
	err := allowEach(ctx, who, b, q)
	if errs.KindOf(err) != errs.Denied || v.KMS {
		return err
	}
	q.Action = actGetObjectVersion
	if allowEach(ctx, who, b, q) == nil {
		return nil
	}
	return err
}

// replicaTags returns the tags for a replica. It returns false if the principals may not read them, or may not set them
// at the destination. As at Amazon, the version is then replicated without tags. to is nil for a bucket in another
// store.
func (w *Worker) replicaTags(
	ctx context.Context, who []iam.Principal, b, to *Bucket, rule *bucketconfig.ReplicationRule, v *Version,
) ([]string, bool) {
	if len(v.Tags) == 0 {
		return nil, true
	}
	ok := allowEach(ctx, who, b, Access{Action: actGetVersionTagging, Key: v.Key, Version: v.ID.String()}) == nil &&
		w.allowAtDestination(ctx, who, b, to, rule, actReplicateTags, v.Key) == nil
	if !ok {
		return nil, false
	}
	return v.Tags, true
}

// locate returns the destination of a rule: a bucket of this store, or nil for a target in another store.
//
// A rule stores what its destination was when it was put. So if a target or a bucket is deleted, the rule does not
// apply to a new bucket of another account with that name. Old rules did not store this. They apply to a target with
// the name if there is one, else to a bucket of the same account or of the account that the rule names.
func (w *Worker) locate(ctx context.Context, b *Bucket, r *bucketconfig.ReplicationRule) (*Bucket, error) {
	name := r.Destination()
	if r.Remote || r.Owner == "" {
		remote, err := w.hasTarget(ctx, b, name)
		if err != nil || remote {
			return nil, err
		}
		if r.Remote {
			return nil, errs.New(errs.Unavailable, "", "there is no target %q for account %s", name, b.Owner.AccountID)
		}
	}
	to, err := w.cfg.Objects.Bucket(ctx, name)
	if err != nil {
		return nil, err
	}
	owner := r.Owner
	if owner == "" {
		owner = r.Account
	}
	if owner == "" {
		owner = b.Owner.AccountID
	}
	if to.Owner.AccountID != owner {
		return nil, fmt.Errorf("%w: %s belongs to another account than when the rule was created", ErrRefused, name)
	}
	if !to.Versioned {
		return nil, fmt.Errorf("%w: %s has no versioning", ErrRefused, name)
	}
	return to, nil
}

// hasTarget reports whether the account of a bucket may replicate to the target with a name.
func (w *Worker) hasTarget(ctx context.Context, b *Bucket, name string) (bool, error) {
	if w.cfg.Remote == nil {
		return false, nil
	}
	return w.cfg.Remote.Knows(ctx, RemoteBucket{name, b.Owner.AccountID})
}

// replicaWriter returns the principal whose permission for a key is used to encrypt a replica. That is the principal
// that replicates, if the rule names the key (named), or if both buckets have the same owner. Otherwise the
// destination's owner determines the encryption, and it is the root user of that account.
func replicaWriter(who []iam.Principal, b, to *Bucket, named bool) iam.Principal {
	if named || to.Owner.AccountID == b.Owner.AccountID {
		return who[0]
	}
	return to.Owner
}
