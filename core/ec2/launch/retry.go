package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
)

// The wait after a failure doubles from minBackoff to maxBackoff, and restarts after backoffMemory without one.
const (
	minBackoff    = time.Second
	maxBackoff    = 2 * time.Minute
	backoffMemory = 10 * time.Minute
)

// Retry is the stored backoff of a controller that launches instances.
type Retry struct {
	Backoff   time.Duration
	NotBefore time.Time // the end of the backoff
}

// BackOff starts a backoff, unless one is running.
func (r *Retry) BackOff() {
	switch since := time.Since(r.NotBefore); {
	case since < 0:
		return
	case since > backoffMemory:
		r.Backoff = 0
	}
	r.Backoff = min(max(minBackoff, 2*r.Backoff), maxBackoff)
	r.NotBefore = time.Now().Add(r.Backoff)
}

// Check performs a dry run of a launch that a controller will make later. A lack of capacity, addresses or quota is not
// an error, because it may be temporary.
func (s *Service) Check(ctx context.Context, r Request) error {
	ctx = iam.WithService(ctx, "", nil) // keep the dry run out of the audit log
	_, err := s.Run(controlstore.WithDryRun(ctx), r)
	reason := errs.ReasonOf(err)
	// IsDryRun means success. Unlike other limits, AttachmentLimit is inherent in the request and so permanent.
	if controlstore.IsDryRun(err) || errs.KindOf(err) == errs.Limit && reason != records.AttachmentLimit ||
		reason == records.NoCapacity || reason == records.NoVolumeCapacity || reason == records.NoReservedCapacity {
		return nil
	}
	return err
}

// CheckSettings returns an error if the parameters of a launch are malformed, or name an image, an instance type or a
// key pair that the caller's account lacks. It needs no subnet. Of the caller's permissions it checks only
// iam:PassRole.
func (s *Service) CheckSettings(ctx context.Context, tx *records.Tx, r Request) error {
	l, err := s.Resolve(ctx, r)
	if err == nil && l.Profile != (ec2policy.ProfileRef{}) {
		_, err = s.cfg.Policy.PassProfile(ctx, r.Caller, l.Profile, ec2policy.Any)
	}
	if err == nil {
		_, _, err = s.cfg.Compute.Prototype(tx.View, tx.Account, &l.Input)
	}
	return err
}

// Explain returns the user-facing message for a failed background launch. who describes the launch's principal, as the
// subject of a sentence.
func Explain(err error, who string) (code, message string) {
	const denied = "UnauthorizedOperation"
	if d, ok := errors.AsType[*ec2policy.Denial](err); ok {
		return denied, fmt.Sprintf("%s is not authorized to perform: %s on resource: %.300s", who, d.Action, d.ARN)
	}
	switch e, ok := errors.AsType[*errs.E](err); {
	case !ok || e.Kind == errs.Internal:
		return "InternalError", "An internal error has occurred."
	case e.Reason == iam.AccessDenied:
		return denied, who + " has lost its access, or does not exist any more."
	default:
		return cmp.Or(string(e.Reason), "InvalidParameterValue"), fmt.Sprintf("%.500s", e.Msg)
	}
}
