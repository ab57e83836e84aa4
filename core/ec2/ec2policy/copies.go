package ec2policy

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// AuthorizeCopy authorizes the paired region's request to copy a snapshot or an image from this region. The claim names
// the source and the principal who requested the copy, whose current permissions apply. It is a
// [snapshot.CopyAuthorizer].
func (a *Authorizer) AuthorizeCopy(ctx context.Context, account string, claim *snapshot.Claim) (iam.Principal, error) {
	action, kind, source := "CopySnapshot", ids.Snapshot, []Resource{{Type: "snapshot", ID: claim.Snapshot}}
	if claim.Image != "" {
		action, kind, source = "CopyImage", ids.Image, []Resource{{Type: "image", ID: claim.Image}}
	}
	if err := ids.Require(kind, source[0].ID); err != nil {
		return iam.Principal{}, err
	}
	denied := errs.New(errs.Denied, "UnauthorizedOperation", "You are not authorized to perform ec2:%s on %s.", action,
		a.ARN("", source[0].Type, source[0].ID))
	c, err := a.Resume(ctx, claim.Author)
	if errs.KindOf(err) == errs.Denied || err == nil && c.AccountID != account {
		return iam.Principal{}, denied
	} else if err != nil {
		return iam.Principal{}, err
	}
	if err := a.Describe(ctx, account, source); err != nil {
		return iam.Principal{}, err
	}
	if err = a.Authorize(ctx, c, action, source...); errs.KindOf(err) == errs.Denied {
		err = denied
	}
	// A copy makes many calls. Only the first is recorded in the audit log.
	if claim.First {
		iam.BeginServiceCall(ctx, &c.Principal, "ec2:"+action).End(
			map[string]any{"Source" + action[len("Copy"):] + "Id": source[0].ID}, nil, err)
	}
	return c.Principal, err
}
