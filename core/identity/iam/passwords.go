package iam

import (
	"bytes"
	"cmp"
	"context"
	"crypto/subtle"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/crypto/argon2"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
)

// PasswordPolicyViolation is the error reason for a password that the account's rules do not allow.
const PasswordPolicyViolation errs.Reason = "PasswordPolicyViolation"

// maxRemembered is the number of a user's passwords whose hashes are kept.
const maxRemembered = 24

// LoginProfile describes the password of a user.
type LoginProfile struct {
	ResetRequired    bool
	Created, Changed time.Time
}

// Login is a change of a login profile.
type Login struct {
	Create        bool   // the user must have no profile yet; otherwise it must have one
	Old           Secret // if set, it must be the current password
	Password      Secret // if empty, it is unchanged
	ResetRequired *bool  // if nil, it is unchanged
}

// NoLoginProfile returns the error for a user without a password.
func NoLoginProfile(user string) error {
	return notFound("Login Profile for User %s cannot be found.", user)
}

// SetLogin creates or changes the login profile of a user.
func (s *Service) SetLogin(ctx context.Context, user Holder, l Login) error {
	_, err := s.setLogin(ctx, user, l)
	return err
}

// setLogin stores a login profile and returns it as committed.
func (s *Service) setLogin(ctx context.Context, user Holder, l Login) (r *loginRecord, err error) {
	e, err := s.Entity(ctx, user)
	if err != nil {
		return nil, err
	}
	// queue per account, so that one account cannot delay the sign-ins of others
	done, err := s.hashers.take(ctx, user.Account)
	if err != nil {
		return nil, controlstore.Failed("iam.SetLogin", err)
	}
	old, hash, now := s.hashPassword(e.ID, l.Old), s.hashPassword(e.ID, l.Password), time.Now().Unix()
	done()
	err = update(ctx, s, user, func(d *directory, u *userRecord) error {
		switch {
		// The hashes are salted with e.ID, so they do not fit a user that was recreated meanwhile.
		case u.ID != e.ID, !l.Create && u.Login == nil:
			return NoLoginProfile(u.Name)
		case l.Create && u.Login != nil:
			return exists("Login Profile for user", u.Name)
		case l.Create && hash == nil:
			return invalid("A login profile needs a password.")
		case l.Create:
			u.Login = &loginRecord{Created: now}
		case old != nil && subtle.ConstantTimeCompare(old, u.Login.Hashes[0]) != 1:
			return errs.New(errs.Denied, AccessDenied, "The old password was incorrect.")
		}
		r = u.Login
		rules := d.accounts[u.Account].Passwords
		r.ResetRequired = *cmp.Or(l.ResetRequired, &r.ResetRequired)
		if hash == nil {
			return nil
		}
		if i := slices.IndexFunc(r.Hashes, func(h []byte) bool { return bytes.Equal(h, hash) }); rules != nil &&
			i >= 0 && i < rules.Remembered {
			return errs.New(errs.Invalid, PasswordPolicyViolation,
				"Policy constraint violation with password reuse prevention during password change.")
		}
		r.Hashes, r.Changed = append([][]byte{hash}, r.Hashes[:min(len(r.Hashes), maxRemembered-1)]...), now
		// update commits the modified user only if this returns nil.
		return rules.check(l.Password.Reveal())
	})
	return r, err
}

// DeleteLogin deletes the password of a user.
func (s *Service) DeleteLogin(ctx context.Context, user Holder) error {
	return update(ctx, s, user, func(_ *directory, u *userRecord) error {
		if u.Login == nil {
			return NoLoginProfile(u.Name)
		}
		u.Login = nil
		return nil
	})
}

// hashPassword returns the Argon2id hash of a password, with OWASP's parameters. The salt is the user's id, which is
// random.
func (s *Service) hashPassword(userID string, password Secret) []byte {
	if password.IsZero() {
		return nil
	}
	s.hashing.Lock()
	defer s.hashing.Unlock()
	return argon2.IDKey([]byte(password.Reveal()), []byte(userID), 2, 19<<10, 1, 32)
}

// check returns an error if a password breaks the rules. nil means AWS's default: 8 characters of three classes.
func (p *PasswordPolicy) check(password string) error {
	rules, classes := cmp.Or(p, &PasswordPolicy{MinLength: 8}), 0
	var broken []string
	if utf8.RuneCountInString(password) < rules.MinLength {
		broken = append(broken, "a minimum length of "+strconv.Itoa(rules.MinLength))
	}
	for _, class := range []struct {
		required         bool
		name, characters string
	}{
		{rules.Uppercase, "uppercase letter", "ABCDEFGHIJKLMNOPQRSTUVWXYZ"},
		{rules.Lowercase, "lowercase letter", "abcdefghijklmnopqrstuvwxyz"}, {rules.Numbers, "number", "0123456789"},
		{rules.Symbols, "symbol", "!@#$%^&*()_+-=[]{}|'"},
	} {
		if strings.ContainsAny(password, class.characters) {
			classes++
		} else if class.required {
			broken = append(broken, "at least one "+class.name)
		}
	}
	if p == nil && classes < 3 {
		broken = append(broken, "three of: uppercase letters, lowercase letters, numbers, symbols")
	}
	if broken != nil {
		return errs.New(errs.Invalid, PasswordPolicyViolation, "Password should have %s", strings.Join(broken, ", "))
	}
	return nil
}
