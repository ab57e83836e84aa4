package iam

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Error reasons.
const (
	ValidationError     errs.Reason = "ValidationError"
	EntityAlreadyExists errs.Reason = "EntityAlreadyExists"
	NoSuchEntity        errs.Reason = "NoSuchEntity"
	DeleteConflict      errs.Reason = "DeleteConflict"
	LimitExceeded       errs.Reason = "LimitExceeded"
	InvalidAccessKeyID  errs.Reason = "InvalidAccessKeyId"
)

// Limits.
const (
	MaxUserName    = 64
	MaxUsers       = 5000 // per account
	MaxAccessKeys  = 2    // per user
	MaxDisplayName = 128
	MinAccessKey   = 3
	MaxAccessKey   = 128
	MinSecret      = 8
	MaxSecret      = 128
)

func invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, ValidationError, format, args...)
}

// CheckUserName returns an error if s is not a valid user name in IAM.
func CheckUserName(s string) error {
	if len(s) == 0 || len(s) > MaxUserName {
		return invalid("A user name must have 1 to %d characters.", MaxUserName)
	}
	if !nameText(s) {
		return invalid("A user name must consist of letters, digits and the characters +=,.@_-")
	}
	return nil
}

// nameText reports whether s has only characters that names of users, groups and policies may have.
func nameText(s string) bool {
	for i := range len(s) {
		if !alphanumeric(s[i]) && strings.IndexByte("+=,.@_-", s[i]) < 0 {
			return false
		}
	}
	return true
}

// CheckAccessKeyID returns an error if an access key id that a user chose cannot be part of a signature. AWS's ids have
// 16 to 128 characters; shorter ones are allowed here, because some other servers have them.
func CheckAccessKeyID(s string) error {
	if len(s) < MinAccessKey || len(s) > MaxAccessKey {
		return invalid("An access key id must have %d to %d characters.", MinAccessKey, MaxAccessKey)
	}
	for i := range len(s) {
		if !alphanumeric(s[i]) && strings.IndexByte("._-", s[i]) < 0 {
			return invalid("An access key id must consist of letters, digits and the characters ._-")
		}
	}
	return nil
}

// CheckSecret returns an error if a secret access key that a user chose is not valid.
func CheckSecret(s Secret) error {
	v := s.Reveal()
	if len(v) < MinSecret || len(v) > MaxSecret {
		return invalid("A secret access key must have %d to %d characters.", MinSecret, MaxSecret)
	}
	for i := range len(v) {
		if v[i] <= ' ' || v[i] >= 0x7f {
			return invalid("A secret access key must consist of printable ASCII characters without spaces.")
		}
	}
	return nil
}

// CheckAccountID returns an error if s is not an account id, which has 12 digits.
func CheckAccountID(s string) error {
	ok := len(s) == 12
	for i := range len(s) {
		ok = ok && s[i] >= '0' && s[i] <= '9'
	}
	if !ok {
		return invalid("An account id must have 12 digits.")
	}
	return nil
}

// checkText validates display names and e-mail addresses. They are only shown, never parsed.
func checkText(what, s string) error {
	if len(s) > MaxDisplayName || !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl) {
		return invalid("The %s can have at most %d bytes of UTF-8 without control characters.", what, MaxDisplayName)
	}
	return nil
}

func alphanumeric(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
}

// idGenerator generates ids and secrets.
type idGenerator struct{ random io.Reader }

func (m idGenerator) bytes(n int) ([]byte, error) {
	b := make([]byte, n)
	if _, err := io.ReadFull(m.random, b); err != nil {
		return nil, fmt.Errorf("iam: drawing random bytes: %w", err)
	}
	return b, nil
}

// base32ID returns prefix and n random characters of A-Z2-7, like AWS's ids.
func (m idGenerator) base32ID(prefix string, n int) (string, error) {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
	b, err := m.bytes(n)
	for i := range b {
		b[i] = alphabet[b[i]&31]
	}
	return prefix + string(b), err
}

func (m idGenerator) accessKeyID() (string, error) { return m.base32ID("AKIA", 16) }

func (m idGenerator) secret() (Secret, error) {
	b, err := m.bytes(30)
	return NewSecret(base64.StdEncoding.EncodeToString(b)), err
}

func (m idGenerator) canonicalID() (string, error) {
	b, err := m.bytes(32)
	return hex.EncodeToString(b), err
}

// accountID returns 12 random digits. The first is not zero, because people drop leading zeros.
func (m idGenerator) accountID() (string, error) {
	b, err := m.bytes(24)
	if err != nil {
		return "", err
	}
	id := make([]byte, 12)
	for i := range id {
		digits := 10
		base := byte('0')
		if i == 0 {
			digits, base = 9, '1'
		}
		// 65,536 is not a multiple of 10, but the slight bias does not matter for an id
		n := int(b[2*i])<<8 | int(b[2*i+1])
		id[i] = base + byte(n%digits)
	}
	return string(id), nil
}
