package iam

import (
	"cmp"
	"context"
	"crypto/subtle"
	"net/netip"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// PasswordSignIn is a request to sign in with a password.
type PasswordSignIn struct {
	Account     string // id or alias
	User        string
	Password    Secret
	NewPassword Secret // if not empty, it replaces the password
	Code        Secret // code of an MFA device, if the user has one
	Source      netip.Addr
	ContextKeys ContextKeys // the request's condition keys, for authorizing a password change
}

// WithPassword signs in a user. Unless the password is right, neither the error nor the time taken shows whether the
// user exists. who is for the audit log: it has as much as is known about the user, also with an error.
func (si *SignIns) WithPassword(ctx context.Context, a PasswordSignIn) (c Credential, who Principal, err error) {
	if err := cmp.Or(si.ready(), CheckUserName(a.User)); err != nil {
		return c, who, err
	}
	s := si.iam
	account, err := s.cache.findAccount(strings.ToLower(a.Account))
	if err != nil {
		return c, who, err
	}
	var rules PasswordPolicy
	h, u, in := Holder{KindUser, account, a.User}, new(userRecord), &signIn{Account: account}
	if err := s.cache.peekListed(h, loginTerm(h), func(d *directory) {
		rules, who.AccountID = *cmp.Or(d.accounts[account].Passwords, new(PasswordPolicy)), d.accounts[account].ID
		if found, ok := d.lookup(h).(*userRecord); ok {
			u, who, in.Entity = found, d.principal(found), found.ID
		}
		in.Proof = d.proofOf(in)
	}); err != nil {
		return c, who, err
	}

	end, wait := si.beginAttempt(h, a.Source)
	// The attempt limiter has refused this attempt.
	if end == nil {
		return c, Principal{}, tooManyAttempts(wait)
	}
	// Hash even for an unknown user, to keep the timing equal. Proof is nil unless the user has a usable password.
	hash := s.hashPassword(u.ID, a.Password)
	right := in.Proof != nil && subtle.ConstantTimeCompare(hash, u.Login.Hashes[0]) == 1
	defer end(right) // deferred, so that the attempt also covers hashing a new password
	if !right {
		return c, who, authenticationFailed("The account, the user name or the password is wrong.")
	}

	ses := session{Parent: u.ID, SignIn: in}
	expired := rules.MaxAge > 0 && !time.Now().Before(unixTime(u.Login.Changed).AddDate(0, 0, rules.MaxAge))
	switch {
	case expired && rules.HardExpiry:
		err = errs.New(errs.Denied, PasswordExpired, "The password has expired. An administrator must set a new one.")
	case a.NewPassword.IsZero() && (expired || u.Login.ResetRequired):
		err = errs.New(errs.Denied, PasswordChangeRequired, "You must choose a new password.")
	default:
		ses.MFA, err = si.secondFactor(ctx, account, u.ID, a.Code)
	}
	if err == nil && !a.NewPassword.IsZero() {
		who.ContextKeys, who.mfa = a.ContextKeys, ses.MFA
		in.Proof, err = si.changePassword(ctx, who, u, &a, rules.UsersMayChange)
	}
	if err != nil {
		return c, who, err
	}
	c, err = si.begin(ctx, ses, u.ID, SignInLifetime,
		func(d *directory, b *kv.Batch) error {
			now := clone(d.byID[u.ID].(*userRecord)) // begin has found the user
			now.PasswordUsed = time.Now().Unix()
			putRecord(b, now)
			return nil
		})
	return c, who, err
}

func (si *SignIns) beginAttempt(user Holder, source netip.Addr) (end func(right bool), wait time.Duration) {
	return si.passwords.Begin(user.Account, strings.ToLower(user.Name), source)
}

// ReplacePassword changes the password of a user who knows the old one. A wrong one counts as a failed sign-in.
func (si *SignIns) ReplacePassword(ctx context.Context, user Holder, old, password Secret, source netip.Addr) error {
	if old.IsZero() {
		return invalid("The old password is missing.")
	}
	end, wait := si.beginAttempt(user, source)
	if end == nil {
		return tooManyAttempts(wait)
	}
	err := si.iam.SetLogin(ctx, user, Login{Old: old, Password: password, ResetRequired: new(false)})
	end(err == nil || errs.ReasonOf(err) == PasswordPolicyViolation) // the rules are checked after the old password
	return err
}

// changePassword sets the new password, and returns the proof for it. As in AWS, a user needs the permission even for a
// change that is required.
func (si *SignIns) changePassword(
	ctx context.Context, who Principal, u *userRecord, a *PasswordSignIn, granted bool,
) ([]byte, error) {
	s := si.iam
	if a.NewPassword == a.Password {
		return nil, errs.New(errs.Invalid, PasswordPolicyViolation, "The new password must differ from the old one.")
	}
	if err := s.Authorize(ctx, Request{
		Principal: who, Action: "iam:ChangePassword", Resource: who.ARN, Granted: granted,
	}); err != nil {
		return nil, err
	}
	login, err := s.setLogin(ctx, u.holder(),
		Login{Old: a.Password, Password: a.NewPassword, ResetRequired: new(false)})
	if err != nil {
		return nil, err
	}
	return hashState(login.state()), nil
}
