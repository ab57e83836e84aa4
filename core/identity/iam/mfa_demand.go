package iam

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// Demand selects the accounts in which the operator requires MFA. There, a sign-in without a code can only enrol the
// user's first device, and needs no policy for that. Access keys, the sessions that STS gives for them, and sign-ins by
// an identity provider are not affected.
type Demand string

// The demands. Any other value means none.
const (
	DemandOfOperator Demand = "operator" // the account of the server's root
	DemandOfAll      Demand = "all"
)

// demandForMFA is the policy type shown in denials caused by a [Demand].
const demandForMFA policy.Type = "setting of the server that demands a sign-in with MFA"

// confinement is the restriction on a principal that does not meet the MFA [Demand].
type confinement uint8

const (
	unconfined confinement = iota
	enrolling              // a user without a device
	lockedOut              // a user who has a device, or a role; the person must sign in again
)

// confinement returns what a session of a user or a role may do.
func (m Demand) confinement(d *directory, ses *session, parent record) confinement {
	in := ses.SignIn
	// Exempt are sessions without a sign-in, with MFA, from an identity provider, or in an account outside the demand.
	if in == nil || ses.MFA != 0 || strings.HasPrefix(in.Entity, kinds[KindProvider].idPrefix) ||
		m != DemandOfAll && (m != DemandOfOperator || in.Account != d.root.Account) {
		return unconfined
	}
	if u, ok := parent.(*userRecord); ok && len(u.Devices) == 0 {
		return enrolling
	}
	return lockedOut
}

// MustEnrol reports whether the principal can do nothing but enrol an MFA device.
func (p *Principal) MustEnrol() bool { return p.confined == enrolling }

// admitEnrolment reports whether policies may decide the request of a confined principal. It grants the actions needed
// to enroll an MFA device with the user's name, unless a policy denies it.
func (e *evaluation) admitEnrolment() bool {
	p := &e.Principal
	if !p.MustEnrol() {
		return false
	}
	switch e.Action {
	case "iam:CreateVirtualMFADevice", "iam:DeleteVirtualMFADevice":
		e.docs.Granted = e.Resource == KindMFADevice.ARN(p.AccountID, "/", p.UserName)
		// A device with another name can be created if policies allow it, but deleted only by the root.
		return e.docs.Granted || p.Root || e.Action == "iam:CreateVirtualMFADevice"
	case "iam:EnableMFADevice", "iam:ListMFADevices", "iam:GetUser":
		e.docs.Granted = e.Resource == p.ARN
		return e.docs.Granted
	}
	return false
}

// ofProvider reports whether the session comes from an identity provider. AWS reports no MFA status for such sessions.
func (ses *session) ofProvider() bool { return ses.Keys["aws:federatedprovider"] != nil }
