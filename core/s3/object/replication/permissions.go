package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// A replication configuration acts with the permissions that its role has when a version is replicated. Configurations
// stored by earlier versions of the server, whose role was only a name, act with the permissions of the principal that
// put them. Creating the role later does not change this, because iam:PassRole was never checked for it.

const replicationService = "s3.amazonaws.com"

// passRole checks that a principal may pass the role of a new configuration. As in Amazon S3, the role may be created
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
	actGetRetention             = "s3:GetObjectRetention"
	actGetLegalHold             = "s3:GetObjectLegalHold"
	actGetVersionTagging        = "s3:GetObjectVersionTagging"
	actReplicateAnnotation      = "s3:ReplicateObjectAnnotation"
	actReadReplicatedAnnotation = "s3:GetObjectVersionAnnotationForReplication"
)

// ActionReadVersion is the permission to read a version in order to replicate it.
const ActionReadVersion = "s3:GetObjectVersionForReplication"

const arnPrefix = "arn:aws:s3:::"

// principals returns the principals whose permissions a configuration needs. All of them must be allowed to perform an
// action, which then runs as the first one.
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
		// "" selects the principals of all accounts.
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

// allowEach returns nil if all principals are authorized for q.
func allowEach(ctx context.Context, who []iam.Principal, b *Bucket, q Access) error {
	for i := range who {
		if err := b.Authorize(ctx, &who[i], q); err != nil {
			return err
		}
	}
	return nil
}

// authorize resolves the principals and the destination, and builds the replication request (t.offer). It returns an
// error if the principals may not replicate the version. The paired region checks the permissions for its buckets
// itself.
func (t *transfer) authorize(ctx context.Context) (err error) {
	if t.rule.Automatic {
		return t.authorizeAutomatic(ctx)
	}
	if t.who, err = t.principals(ctx, t.from, t.from.Config); err != nil {
		return err
	}
	if err := t.buildOffer(); err != nil {
		return err
	}
	if !t.version.Marker {
		if err := t.authorizeRead(ctx); err != nil {
			return err
		}
	}
	if t.rule.Peer {
		return nil
	}
	if t.to, err = t.locate(ctx, t.from, t.rule); err != nil {
		return err
	}
	if err := t.allowAtDestination(ctx, t.offer.action()); err != nil {
		return err
	}
	return t.offer.keepTagsIf(t.allowAtDestination(ctx, actReplicateTags))
}

func (t *transfer) authorizeRead(ctx context.Context) error {
	if err := t.mayReadReplicated(ctx, t.who, t.from, t.version); err != nil {
		return err
	}
	if t.rule.Peer && t.version.Lock != (Lock{}) { // only replication to the paired region requires these permissions
		if err := cmp.Or(t.allowAtSource(ctx, actGetRetention), t.allowAtSource(ctx, actGetLegalHold)); err != nil {
			return err
		}
	}
	return t.offer.keepTagsIf(t.allowAtSource(ctx, actGetVersionTagging))
}

// action returns the permission that an offer needs at its destination.
func (o *Offer) action() string {
	if o.Record.Is(rows.FlagMarker) {
		return actReplicateDelete
	}
	return actReplicateObject
}

// keepTagsIf applies the result of the permission check for tags. As in Amazon S3, a denial replicates the version
// without tags.
func (o *Offer) keepTagsIf(decision error) error {
	if errs.KindOf(decision) != errs.Denied {
		return decision
	}
	o.WithTags, o.Record.Detail.Tags = false, nil
	return nil
}

func (t *transfer) allowAtSource(ctx context.Context, action string) error {
	return allowEach(ctx, t.who, t.from, Access{Action: action, Key: t.version.Key, Version: t.version.ID.String()})
}

// allowAtDestination checks that all principals may do action to the key at the destination. For policies, an external
// target counts as a bucket of the same name in the source's account. So a principal that may not write there cannot
// replace replicas of other buckets.
func (t *transfer) allowAtDestination(ctx context.Context, action string) error {
	if t.to != nil {
		return allowEach(ctx, t.who, t.to, Access{Action: action, Key: t.version.Key, Offer: &t.offer})
	}
	for i := range t.who {
		if err := t.cfg.IAM.Authorize(ctx,
			iam.Request{Principal: t.who[i], Action: action, ResourceAccount: t.from.Owner.AccountID,
				Resource: arnPrefix + t.rule.Destination() + "/" + t.version.Key}); err != nil {
			return err
		}
	}
	return nil
}

// authorizeAnnotation checks that an annotation may be replicated. It must be called after authorize. The permissions
// for an object include its annotations, unless a policy denies them. Source: S3 User Guide, "Replicating annotations".
func (t *transfer) authorizeAnnotation(ctx context.Context) error {
	if t.rule.Automatic {
		return nil
	}
	return cmp.Or(unlessImplicit(t.allowAtSource(ctx, actReadReplicatedAnnotation)),
		unlessImplicit(t.allowAtDestination(ctx, actReplicateAnnotation)))
}

// unlessImplicit turns an implicit deny into nil, and returns any other decision unchanged.
func unlessImplicit(decision error) error {
	if errs.KindOf(decision) == errs.Denied && !iam.ExplicitlyDenied(decision) {
		return nil
	}
	return decision
}

// mayReadReplicated checks that a version may be read to replicate it. Permission to read the object is enough, unless
// it is encrypted with a KMS key.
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

// locate returns the destination of a rule: a local bucket, or nil for an external target.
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

// hasTarget reports whether the account of a bucket may replicate to the target with the given name.
func (w *Worker) hasTarget(ctx context.Context, b *Bucket, name string) (bool, error) {
	if w.cfg.Remote == nil {
		return false, nil
	}
	return w.cfg.Remote.CanUse(ctx, RemoteBucket{name, b.Owner.AccountID})
}

// replicaWriter returns the principal whose KMS key permissions are used to encrypt a replica. That is the principal
// that replicates, if the rule names the key (named), or if both buckets have the same owner. Otherwise the
// destination's owner determines the encryption, and it is the root user of that account.
func replicaWriter(who []iam.Principal, b, to *Bucket, named bool) iam.Principal {
	if named || to.Owner.AccountID == b.Owner.AccountID {
		return who[0]
	}
	return to.Owner
}
