package replication

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// A region that has lost a version's data may fetch it from the paired region. The request is untrusted, so it gets
// only what replication would send there, or may have brought from there.

func errNotReplicated() error {
	return errs.New(errs.NotFound, "", "The paired region has no replicated copy of the version.")
}

// AuthorizeResend returns the principal that reads v for the paired region, if a rule of b sends v to the named bucket
// there.
func (w *Worker) AuthorizeResend(ctx context.Context, b *Bucket, v *Version, to string) (iam.Principal, error) {
	if b.Config == nil {
		return iam.Principal{}, errNotReplicated()
	}
	t := transfer{Worker: w, from: b, version: v, rule: b.Config.RuleFor(to, v.Version)}
	if t.rule == nil || !t.rule.Peer || !t.rule.SupportsEncryption(&v.Version) {
		return iam.Principal{}, errNotReplicated()
	}
	if err := t.authorize(ctx); err != nil {
		return iam.Principal{}, err
	}
	return t.who[0], nil
}

// AuthorizeReturn returns the principal that reads the replica v for its source bucket in the paired region. The
// source's role must be allowed to write the replica, and must not be explicitly denied reading it.
func (w *Worker) AuthorizeReturn(
	ctx context.Context, b *Bucket, v *Version, source, role string,
) (iam.Principal, error) {
	if !v.Replica {
		return iam.Principal{}, errNotReplicated()
	}
	who, err := w.assumeRole(ctx, &Bucket{Name: source, Owner: b.Owner}, role)
	if err != nil {
		return who, err
	}
	offer := &Offer{Record: RecordOf(&v.Stored), KMSKey: v.Stored.Detail.EncID}
	read := func(action string) error {
		return unlessImplicit(b.Authorize(ctx, &who, Access{Action: action, Key: v.Key, Version: v.ID.String()}))
	}
	return who, cmp.Or(b.Authorize(ctx, &who, Access{Action: actReplicateObject, Key: v.Key, Offer: offer}),
		read(ActionReadVersion), read(actGetObjectVersion))
}
