package replication

import (
	"context"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
)

// StoredConfig is the stored form of a replication configuration.
type StoredConfig struct {
	bucketconfig.Replication
	// the principal whose permissions apply; nil in old configurations
	RequestedBy *iam.PrincipalRef `json:",omitempty"`
	// the permissions of the role apply instead; false only in old configurations
	ByRole bool `json:",omitempty"`
	// differs if the same rules were deleted and put again, because the versions in between were not queued
	Saved time.Time `json:",omitzero"`
}

// Prepare checks a configuration that a principal wants to put into a bucket, and returns the form to store. The caller
// has checked that the principal may put configurations.
func (w *Worker) Prepare(
	ctx context.Context, who iam.Principal, b *Bucket, r *bucketconfig.Replication,
) (*StoredConfig, error) {
	if who.Anonymous { // anonymous requests have no permissions to replicate with
		return nil, errs.New(errs.Denied, iam.AccessDenied, "Access Denied").On(b.Name)
	}
	if !b.Versioned {
		return nil, invalidRequest("Versioning must be 'Enabled' on the bucket to apply a replication configuration")
	}
	checked := map[string]*bucketconfig.ReplicationRule{} // keyed by destination
	err := r.Validate(func(rule *bucketconfig.ReplicationRule) error {
		first := checked[rule.Bucket]
		if first != nil && first.Peer && first.Account == rule.Account { // saves a round trip
			rule.Peer = true
			return nil
		}
		checked[rule.Bucket] = rule
		err := w.checkDestination(ctx, b, rule)
		if err == nil && first != nil && first.Peer != rule.Peer {
			return invalidRequest("The rules name two destination buckets of the same name.")
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := w.passRole(ctx, who, b, r.Role); err != nil {
		return nil, err
	}
	ref := who.Ref()
	return &StoredConfig{Replication: *r, RequestedBy: &ref, ByRole: true, Saved: time.Now().UTC()}, nil
}

// checkDestination returns an error if the destination of a rule cannot hold replicas. It stores in the rule what kind
// of destination it is.
func (w *Worker) checkDestination(ctx context.Context, b *Bucket, r *bucketconfig.ReplicationRule) error {
	name := r.Destination()
	remote, err := w.hasTarget(ctx, b, name)
	// An operator-defined external target takes precedence over a bucket of the same name.
	if err != nil || remote {
		r.Remote = remote
		return err
	}
	to, err := w.cfg.Objects.Bucket(ctx, name)
	if err != nil && errs.KindOf(err) != errs.NotFound {
		return err
	}
	// Prefer the account's bucket in the paired region to another account's local bucket, unless a rule already uses
	// the local one.
	named := b.Config != nil && slices.Contains(b.Config.AllDestinations(), name)
	if to == nil || name == b.Name || b.replicatesToPeer(name) || to.Owner.AccountID != b.Owner.AccountID && !named {
		if r.Peer, err = w.checkPeer(ctx, b, r); r.Peer || err != nil {
			return err
		}
	}
	switch {
	case name == b.Name:
		return invalidRequest("Destination bucket cannot be the same as the source bucket.")
	case to == nil || !to.Versioned:
		return unversionedDestination()
	case r.Account != "" && r.Account != to.Owner.AccountID:
		return bucketconfig.Argument("Account", r.Account, "The account does not own the destination bucket")
	}
	r.Owner = to.Owner.AccountID
	return nil
}

func invalidRequest(message string) error {
	return errs.New(errs.Invalid, bucketconfig.InvalidRequest, "%s", message)
}

func unversionedDestination() error {
	return invalidRequest("Destination bucket must have versioning enabled.")
}
