package replication

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
)

// Peer is the link to the paired region.
type Peer interface {
	// PeerOf returns the name of the region that shares an account, or "".
	PeerOf(ctx context.Context, account string) (string, error)
	// Guarded reports whether removing protections from the account's data, such as legal holds, is currently
	// forbidden.
	Guarded(ctx context.Context, account string) (bool, error)
	// SharedAccounts returns the accounts that are shared, or were shared until the pair was cut.
	SharedAccounts() []string
	// History returns the current History of this region.
	History() History
	// Send calls Worker.Receive in the paired region. body may be nil.
	Send(ctx context.Context, account string, o *Offer, body io.Reader) (*Receipt, error)
}

// roleNotAllowed is the error reason for an implicit deny. The role may just not have been replicated to this region
// yet.
const roleNotAllowed errs.Reason = "ReplicationRoleNotAllowed"

// Receive handles a replication offer from the paired region for a shared account. The offer is untrusted: the bucket
// must be the account's, and the role must be authorized by the policies of this region.
func (w *Worker) Receive(ctx context.Context, account string, o *Offer, body io.Reader) (*Receipt, error) {
	const maxName = 2048
	if max(len(o.Source), len(o.Role), len(o.Bucket), len(o.Key), len(o.KMSKey)) > maxName {
		return nil, invalidRequest("A name is too long.")
	}
	to, err := w.cfg.Objects.Bucket(ctx, o.Bucket)
	if err := o.checkSettings(account, to); err != nil {
		return nil, err
	}
	switch {
	case errs.KindOf(err) == errs.NotFound, err == nil && to.Owner.AccountID != account:
		return nil, errs.New(errs.NotFound, "", "The account has no such bucket in the paired region.")
	case err != nil:
		return nil, err
	case !to.Versioned:
		return nil, unversionedDestination()
	case o.Step == StepCheck && o.NeedsLock && !to.Locks:
		return nil, invalidRequest("Destination bucket must have Object Lock enabled.")
	case o.Step == StepCheck:
		return &Receipt{}, nil
	case o.Step == StepBatch:
		return w.receiveBatch(ctx, to, o, body)
	case o.Step == StepReport:
		return w.receiveReport(ctx, to, o)
	case o.Step == StepList:
		return w.receiveList(ctx, to, o.Key)
	}
	who := to.Owner
	if !o.Automatic {
		who, err = w.assumeRole(ctx, &Bucket{Name: o.Source, Owner: to.Owner}, o.Role)
	}
	allow := func(action string) error {
		if o.Automatic {
			return nil
		}
		return to.Authorize(ctx, &who, Access{Action: action, Key: o.Key, Offer: o})
	}
	if err == nil {
		err = allow(o.action())
	}
	if errs.KindOf(err) == errs.Denied && !iam.ExplicitlyDenied(err) {
		return nil, errs.New(errs.Denied, roleNotAllowed, "The role lacks %s in the paired region.", o.action())
	} else if err != nil {
		return nil, err
	}
	if o.Step == StepAnnotate {
		// Permission for the object covers its annotations, unless a policy explicitly denies them.
		err = unlessImplicit(allow(actReplicateAnnotation))
	} else {
		// If this is denied, the version is replicated without its tags.
		err = o.keepTagsIf(allow(actReplicateTags))
	}
	if err != nil {
		return nil, err
	}
	if body == nil {
		body = strings.NewReader("")
	}
	return w.accept(ctx, &Acceptance{Offer: o, To: to, Writer: who, FromPeer: true}, body)
}

// accept passes an authorized offer to a local bucket.
func (w *Worker) accept(ctx context.Context, a *Acceptance, body io.Reader) (_ *Receipt, err error) {
	if w.cfg.Peer != nil && a.Record.Detail.Hold != 0 {
		if a.KeepHold, err = w.cfg.Peer.Guarded(ctx, a.To.Owner.AccountID); err != nil {
			return nil, err
		}
	}
	return w.cfg.Objects.Accept(ctx, a, body)
}

// sendToPeer sends an offer to the paired region. A transient failure counts as a server error, so that the status
// shows it.
func (t *transfer) sendToPeer(ctx context.Context, body io.Reader) (*Receipt, error) {
	if t.cfg.Peer == nil {
		return nil, errs.New(errs.Unavailable, "Unavailable", "There is no paired region.")
	}
	r, err := t.cfg.Peer.Send(ctx, t.from.Owner.AccountID, &t.offer, body)
	switch {
	case err == nil && !slices.Contains([]State{Equal, Missing, Different}, r.State):
		return nil, errors.New("replication: the paired region has responded with an unknown state")
	case errs.ReasonOf(err) == roleNotAllowed && t.allowAtDestination(ctx, t.offer.action()) == nil:
		// This region's policies allow the request and will be replicated, so treat the denial as transient.
	case err == nil, isPermanent(err), errs.OfServer(err), errs.KindOf(err) == errs.Conflict, ctx.Err() != nil:
		return r, err
	}
	return nil, &errs.E{Kind: errs.Unavailable, Msg: reasonText(err), Err: err}
}

// checkPeer reports whether the destination of a new rule is a bucket of the paired region. While that region is
// unreachable, a rule is accepted if its destination can be nothing else.
func (w *Worker) checkPeer(ctx context.Context, b *Bucket, r *bucketconfig.ReplicationRule) (bool, error) {
	account, name := b.Owner.AccountID, r.Destination()
	if w.cfg.Peer == nil || r.Account != "" && r.Account != account {
		return false, nil
	}
	if region, err := w.cfg.Peer.PeerOf(ctx, account); region == "" || err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err := w.cfg.Peer.Send(ctx, account, &Offer{Step: StepCheck, Bucket: name, NeedsLock: b.Locks}, nil)
	switch certain := name == b.Name || b.replicatesToPeer(name); {
	case errs.KindOf(err) == errs.NotFound && !certain:
		return false, nil
	case isPermanent(err):
		return false, invalidRequest(reasonText(err))
	case err == nil, certain:
		return true, nil
	}
	return false, &errs.E{Kind: errs.Unavailable, Msg: "The bucket cannot be looked up in the paired region.", Err: err}
}

// replicatesToPeer reports whether a current rule targets a bucket in the paired region.
func (b *Bucket) replicatesToPeer(name string) bool {
	return b.Config != nil && slices.ContainsFunc(b.Config.Rules, func(r bucketconfig.ReplicationRule) bool {
		return r.Peer && r.Destination() == name
	})
}
