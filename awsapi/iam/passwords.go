package iam

import (
	"cmp"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

func (s *server) createLoginProfile(
	ctx context.Context, c *call, in *model.CreateLoginProfileRequest,
) (*model.CreateLoginProfileResponse, error) {
	if err := c.setLogin(ctx, iam.Login{
		Create: true, Password: iam.NewSecret(val(in.Password)), ResetRequired: in.PasswordResetRequired,
	}); err != nil {
		return nil, err
	}
	out, err := s.getLoginProfile(ctx, c, nil)
	return (*model.CreateLoginProfileResponse)(out), err
}

func (s *server) getLoginProfile(
	ctx context.Context, c *call, _ *model.GetLoginProfileRequest,
) (*model.GetLoginProfileResponse, error) {
	u, err := s.iam.User(ctx, c.Account(), c.target.Name)
	if u.Login == nil {
		return nil, cmp.Or(err, iam.NoLoginProfile(c.target.Name))
	}
	p := &model.LoginProfile{
		UserName: &u.Name, CreateDate: &u.Login.Created, PasswordResetRequired: &u.Login.ResetRequired,
	}
	return &model.GetLoginProfileResponse{LoginProfile: p}, nil
}

func (s *server) updateLoginProfile(
	ctx context.Context, c *call, in *model.UpdateLoginProfileRequest,
) (*noResult, error) {
	return nil, c.setLogin(ctx, iam.Login{
		Password: iam.NewSecret(val(in.Password)), ResetRequired: in.PasswordResetRequired,
	})
}

func (s *server) deleteLoginProfile(
	ctx context.Context, c *call, _ *model.DeleteLoginProfileRequest,
) (*noResult, error) {
	return nil, s.iam.DeleteLogin(ctx, c.target)
}

func (s *server) changePassword(ctx context.Context, c *call, in *model.ChangePasswordRequest) (*noResult, error) {
	if c.Who.Root {
		return nil, errs.New(errs.Invalid, "InvalidUserType", "Only IAM Users can change their own password.")
	}
	if err := c.Origin.RefuseIfExposed("A password"); err != nil {
		return nil, err
	}
	err := s.iam.SignIns.ReplacePassword(ctx, c.target, iam.NewSecret(*in.OldPassword), iam.NewSecret(*in.NewPassword),
		c.Origin.IP())
	e, _ := errors.AsType[*errs.E](err)
	if errs.ReasonOf(err) == iam.TooManyAttempts { // IAM's API has no such code
		return nil, errs.New(errs.Limit, iam.LimitExceeded, "%s", e.Msg)
	}
	return nil, err
}

func (s *server) updateAccountPasswordPolicy(
	ctx context.Context, c *call, in *model.UpdateAccountPasswordPolicyRequest,
) (*noResult, error) {
	return nil, s.iam.SetPasswordPolicy(ctx, c.Account(), &iam.PasswordPolicy{
		MinLength: cmp.Or(val(in.MinimumPasswordLength), 6), Symbols: val(in.RequireSymbols),
		Numbers: val(in.RequireNumbers), Uppercase: val(in.RequireUppercaseCharacters),
		Lowercase: val(in.RequireLowercaseCharacters), UsersMayChange: val(in.AllowUsersToChangePassword),
		MaxAge: val(in.MaxPasswordAge), Remembered: val(in.PasswordReusePrevention), HardExpiry: val(in.HardExpiry),
	})
}

func (s *server) getAccountPasswordPolicy(
	ctx context.Context, c *call, _ *model.GetAccountPasswordPolicyRequest,
) (*model.GetAccountPasswordPolicyResponse, error) {
	a, err := s.iam.Account(ctx, c.Account())
	c.recordLookupError(err)
	p := a.Passwords
	if p == nil {
		return nil, errs.New(errs.NotFound, iam.NoSuchEntity,
			"The Password Policy with domain name %s cannot be found.", c.Account())
	}
	return &model.GetAccountPasswordPolicyResponse{PasswordPolicy: &model.PasswordPolicy{
		MinimumPasswordLength: &p.MinLength, RequireSymbols: &p.Symbols, RequireNumbers: &p.Numbers,
		RequireUppercaseCharacters: &p.Uppercase, RequireLowercaseCharacters: &p.Lowercase,
		AllowUsersToChangePassword: &p.UsersMayChange, ExpirePasswords: new(p.MaxAge > 0),
		MaxPasswordAge: opt.NonZero(p.MaxAge), PasswordReusePrevention: opt.NonZero(p.Remembered),
		HardExpiry: &p.HardExpiry,
	}}, err
}

func (s *server) deleteAccountPasswordPolicy(
	ctx context.Context, c *call, _ *model.DeleteAccountPasswordPolicyRequest,
) (*noResult, error) {
	return nil, s.iam.SetPasswordPolicy(ctx, c.Account(), nil)
}

// setLogin changes the user's login profile. It rejects a password sent over a connection that others could read.
func (c *call) setLogin(ctx context.Context, l iam.Login) error {
	// An exposed origin is plain HTTP from another machine.
	if err := c.Origin.RefuseIfExposed("A password"); err != nil && !l.Password.IsZero() {
		return err
	}
	return c.iam.SetLogin(ctx, c.target, l)
}
