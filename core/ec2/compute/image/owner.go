package image

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// checkOwner validates the owner ID that a new image will display, such as a publisher's AWS account ID. It must not
// belong to another local account, or searches by owner would mix that account's images with the publisher's.
func (s *Service) checkOwner(ctx context.Context, account string, sp *Spec) error {
	if sp.Owner == account {
		sp.Owner = ""
	}
	switch {
	case sp.Owner == "":
		return nil
	case iam.CheckAccountID(sp.Owner) != nil:
		return records.InvalidValuef("The owner '%s' is not a 12-digit account ID.", errs.Clip(sp.Owner))
	}
	if _, err := s.iam.Account(ctx, sp.Owner); err == nil {
		return errs.New(errs.Conflict, "", "%s is the id of an account, so it cannot be shown as the owner of "+
			"the operator's images.", sp.Owner)
	} else if errors.Is(err, iam.ErrUnreadable) {
		return err
	}
	return nil
}

// IsOwner reports whether an image of the root account shows id as its owner.
func (s *Service) IsOwner(ctx context.Context, id string) (found bool, err error) {
	_, root := s.iam.Root()
	sel := records.Selection{Account: root.Principal.AccountID, Owners: []string{id}}
	err = s.Each(ctx, sel, func(img *records.Image, _ tags.Set) bool {
		found = img.Owner == id
		return !found
	})
	return found, err
}
