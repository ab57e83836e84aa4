package ec2policy

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// ProfileRef identifies an instance profile by its name or its ARN. If both are given, they must name the same profile.
type ProfileRef struct{ Name, ARN string }

func (a *Authorizer) findProfile(ctx context.Context, account string, ref ProfileRef) (iam.InstanceProfile, error) {
	p, err := a.cfg.IAM.InstanceProfile(ctx, account, cmp.Or(ref.ARN, ref.Name))
	const invalid = "Value (%s) for parameter iamInstanceProfile.%s is invalid. Invalid IAM Instance Profile %s"
	switch { // Terraform's provider and Packer recognize these messages
	case errors.Is(err, iam.ErrUnreadable):
	case ref.ARN != "" && (err != nil || p.ARN != ref.ARN):
		err = errs.New(errs.Invalid, "", invalid, errs.Clip(ref.ARN), "arn", "ARN")
	case err != nil || ref.Name != "" && !strings.EqualFold(p.Name, ref.Name):
		err = errs.New(errs.Invalid, "", invalid, errs.Clip(ref.Name), "name", "name")
	}
	return p, err
}

// ProfileARN returns the ARN of an instance profile for condition keys, or "" if the profile does not exist.
func (a *Authorizer) ProfileARN(ctx context.Context, account string, ref ProfileRef) (string, error) {
	p, err := a.findProfile(ctx, account, ref)
	return p.ARN, StoreFailure(err) // PassProfile reports other errors
}

// PassProfile returns an instance profile if the caller may pass its role to an instance, which may be [Any].
func (a *Authorizer) PassProfile(
	ctx context.Context, c Caller, ref ProfileRef, instance string,
) (*records.Profile, error) {
	p, err := a.findProfile(ctx, c.AccountID, ref)
	if err != nil {
		return nil, err
	}
	if p.Role == nil { // otherwise whoever adds a role later would pass it to this caller
		return nil, errs.New(errs.Invalid, "", "IAM Instance Profile %q has no associated IAM Roles", p.ARN)
	}
	keys := Keys{"iam:associatedresourcearn": {a.ARN(c.AccountID, "instance", instance)}}
	if err := a.PassRole(ctx, c, p.Role.ARN, "ec2.amazonaws.com", keys); err != nil {
		return nil, err
	}
	return &records.Profile{ARN: p.ARN, ID: p.ID}, nil
}

// PassRole returns a [Denial] unless the caller may pass a role to a service. keys are further condition keys.
func (a *Authorizer) PassRole(ctx context.Context, c Caller, roleARN, service string, keys Keys) error {
	keys = a.keysOf(c, keys, nil)
	if err := a.cfg.IAM.PassRole(ctx, c.Principal, roleARN, service, keys); err != nil {
		return &Denial{Action: "iam:PassRole", ARN: roleARN, Keys: keys, Err: err}
	}
	return nil
}
