package iam

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pquerna/otp/hotp"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// InvalidAuthenticationCode is the error reason for a code that is wrong or has been used.
const InvalidAuthenticationCode errs.Reason = "InvalidAuthenticationCode"

const (
	stepSeconds = 30
	maxDrift    = 20 // time steps by which the clock of a device may be off when the device is synchronized

	// After freeGuesses wrong codes in a row, a user must wait. Each further wrong code doubles the time.
	freeGuesses = 5
	firstBlock  = 30 * time.Second
	maxBlock    = time.Hour
)

// Code is the MFA code supplied with a request.
type Code struct {
	Serial string
	Token  Secret // six digits
}

// MFAPresent returns the value of the condition key aws:MultiFactorAuthPresent, or false without that key.
func (p *Principal) MFAPresent() bool { return p.mfa != 0 }

// Verify checks and consumes a code from one of the principal's MFA devices. Every refusal has the reason AccessDenied.
func (m *MFADevices) Verify(ctx context.Context, who *Principal, code Code) error {
	refuse := func(message string) error { return errs.New(errs.Denied, AccessDenied, "%s", message) }
	switch {
	case code.Serial == "" || code.Token.IsZero():
		return refuse("MultiFactorAuthentication failed, must provide both MFA serial number and one time pass code.")
	// Roles and federated users have no user name, and no devices.
	case who.entity == nil || who.UserName == "":
		return refuse(notUsersDevice)
	}
	err := m.use(ctx, who.AccountID, who.entity.ID, code)
	e, _ := errors.AsType[*errs.E](err)
	switch errs.ReasonOf(err) {
	case InvalidAuthenticationCode:
		return refuse("MultiFactorAuthentication failed with invalid MFA one time pass code.")
	case TooManyAttempts:
		return refuse("MultiFactorAuthentication failed. " + e.Msg)
	}
	return err
}

const notUsersDevice = "MultiFactorAuthentication failed, unable to validate MFA code. " +
	"Please verify your MFA serial number is valid and associated with this user."

// use consumes a code of a user's device, or counts a wrong code. Without a serial number, any of the devices will do.
func (m *MFADevices) use(_ context.Context, account, userID string, code Code) error {
	// Do not use the request's context, so that neither the account's quota nor a client that disconnects can keep a
	// wrong code from being counted.
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	var accepted *deviceRecord
	err := m.iam.update(ctx, account, "iam.UseCode", func(b *kv.Batch) (err error) {
		d, now := m.iam.cache.dir, time.Now()
		var devices []*deviceRecord
		u, ok := d.byID[userID].(*userRecord)
		if ok {
			devices = slices.DeleteFunc(d.devicesOf(u), func(r *deviceRecord) bool {
				return code.Serial != "" && code.Serial != r.arn
			})
		}
		if len(devices) == 0 {
			return errs.New(errs.Denied, AccessDenied, notUsersDevice)
		}
		if wait := unixTime(u.BlockedUntil).Sub(now); wait > 0 {
			return tooManyAttempts(wait)
		}
		if accepted, err = m.accept(devices, code.Token, now); err != nil {
			return err
		}
		u = clone(u)
		if accepted != nil {
			u.WrongCodes, u.BlockedUntil = 0, 0
			putRecord(b, accepted)
		} else if u.WrongCodes++; u.WrongCodes >= freeGuesses {
			u.BlockedUntil = now.Add(min(firstBlock<<min(u.WrongCodes-freeGuesses, 10), maxBlock)).Unix()
		}
		putRecord(b, u)
		// A wrong code returns nil too, so that the failure count is committed.
		return nil
	})
	if err == nil && accepted == nil {
		return errs.New(errs.Denied, InvalidAuthenticationCode, "The code is wrong, or has been used.")
	}
	return err
}

// accept finds the device for which code is valid and unused, and returns a copy of its record with the code marked as
// used. It returns nil if there is none.
func (m *MFADevices) accept(devices []*deviceRecord, code Secret, now time.Time) (*deviceRecord, error) {
	present := now.Unix() / stepSeconds
	for _, r := range devices {
		shows, err := m.codesOf(r)
		if err != nil {
			return nil, err
		}
		// Also try without the recorded drift, because the device's clock may have been corrected since.
		for _, around := range []int64{present, present + r.Drift} {
			// Allow one time step of skew, but only steps after the last one used.
			for step := max(around-1, r.Used+1); step <= around+1; step++ {
				if shows(code, step) {
					r = clone(r)
					r.Used = step
					return r, nil
				}
			}
		}
	}
	return nil, nil
}

// synchronize consumes two consecutive codes, and records the device's clock drift. Two codes cannot be guessed, so
// failures are not counted.
func (m *MFADevices) synchronize(r *deviceRecord, first, second Secret) error {
	shows, err := m.codesOf(r)
	if err != nil {
		return err
	}
	present := time.Now().Unix() / stepSeconds
	for step := max(present-maxDrift, r.Used+2); step <= present+maxDrift; step++ {
		// Always check both codes, so that timing does not reveal that one is correct.
		if a, b := shows(first, step-1), shows(second, step); a && b {
			if r.Used, r.Drift = step, step-present; max(r.Drift, -r.Drift) <= 1 {
				r.Drift = 0
			}
			return nil
		}
	}
	return errs.New(errs.Denied, InvalidAuthenticationCode, "Authentication code for device is not valid.")
}

// codesOf returns a function that reports whether a device shows a code at a time step.
func (m *MFADevices) codesOf(r *deviceRecord) (func(code Secret, step int64) bool, error) {
	seed, err := m.iam.sealer.Open(string(r.row()), r.Sealed)
	if err != nil {
		return nil, fmt.Errorf("iam: seed of %s: %w", r.arn, err)
	}
	return func(code Secret, step int64) bool { return hotp.Validate(code.Reveal(), uint64(step), seed.Reveal()) }, nil
}
