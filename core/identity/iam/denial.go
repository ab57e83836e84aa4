package iam

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// maxExplained is the number of statements that a Denial lists at most.
const maxExplained = 32

// Denial explains why policies refused a request. Its strings may share memory with the request.
type Denial struct {
	Principal string // ARN
	Action    string
	Resource  string
	// The accounts that own the principal (if any), the resource and the resource policy.
	Account, ResourceAccount, PolicyAccount string

	// Foreign indicates that an account other than the principal's owns the resource or its policy, and does not allow
	// the request. See [Denial.ForCaller].
	Foreign bool

	Explicit bool        // a statement denies the request; otherwise none allows it
	By       policy.Type // the type of policy that denies it, or that does not allow it
	// statements that match the action: first those that deny, then those that allow, then the rest
	Statements []policy.Match
	// the condition keys that the statements use; nil for keys that the request does not have
	Context map[string][]string
}

// DenialOf returns the Denial that caused an error of Authorize, or nil if the error has another cause.
func DenialOf(err error) *Denial {
	d, _ := errors.AsType[*Denial](err)
	return d
}

// ForCaller returns the part of the explanation that the principal's account may see. If another account refuses the
// request, that is only the fact of the denial. Even the effect of the principal's own policies is omitted, because
// their conditions can test whether the resource exists, and can guess its tags letter by letter.
func (d *Denial) ForCaller() *Denial {
	if !d.Foreign {
		return d
	}
	told := *d
	told.Explicit, told.By, told.Statements, told.Context = false, policy.ResourceBased, nil, nil
	return &told
}

// Why returns the final clause of AWS's access denied message, which gives the reason.
func (d *Denial) Why() string {
	switch {
	case !d.Explicit:
		return "because no " + string(d.By) + " allows the " + d.Action + " action"
	case d.By == policy.IdentityBased:
		return "with an explicit deny in an " + string(d.By)
	}
	return "with an explicit deny in a " + string(d.By)
}

// Error returns AWS's message.
func (d *Denial) Error() string { return d.refusal() + " " + d.Why() }

func (d *Denial) refusal() string {
	resource := d.Resource
	if strings.HasPrefix(d.Action, "s3:") {
		resource = `"` + resource + `"`
	}
	return "User: " + d.Principal + " is not authorized to perform: " + d.Action + " on resource: " + resource
}

// denied returns the error for a refused request. Its message says nothing about the policies of another account.
func (e *evaluation) denied(decision policy.Decision, by policy.Type) error {
	q := &e.query.Principal
	foreign := e.refusedByOtherAccount()
	// Explain evaluates the conditions again, which records their keys in e.seen.
	e.seen = map[string][]string{}
	all := e.docs.Explain(&e.query)
	slices.SortStableFunc(all, func(a, b policy.Match) int {
		return cmp.Or(cmp.Compare(a.Failed, b.Failed), cmp.Compare(b.Effect, a.Effect))
	})
	d := &Denial{
		Principal: cmp.Or(e.Principal.ARN, q.Service, q.Provider, "anonymous"), Action: e.Action, Resource: e.Resource,
		Explicit: decision == policy.ExplicitDeny, By: by, Statements: all[:min(len(all), maxExplained)],
		Context: e.seen, Account: e.Principal.AccountID, ResourceAccount: e.ResourceAccount,
		PolicyAccount: cmp.Or(e.PolicyAccount, e.ResourceAccount), Foreign: foreign,
	}
	message := d.Error()
	// Hide the reason. Otherwise a VPC endpoint's owner could probe any object's tags with policy conditions and
	// anonymous requests.
	hidden := foreign || q.Anonymous && by == policy.VPCEndpoint
	if hidden || by == policy.ResourceBased && (q.Anonymous || q.AccountID != e.ResourceAccount) {
		message = d.refusal()
		if strings.HasPrefix(e.Action, "s3:") {
			message = "Access Denied"
		}
	}
	return &errs.E{
		Op: "iam.Authorize", Kind: errs.Denied, Reason: AccessDenied, Resource: e.Resource, Msg: message, Err: d,
	}
}

// refusedByOtherAccount reports whether another account refuses the request, whatever the principal's policies say.
func (e *evaluation) refusedByOtherAccount() bool {
	other := func(account string) bool { return e.Principal.AccountID != "" && account != e.Principal.AccountID }
	otherPolicy := other(cmp.Or(e.PolicyAccount, e.ResourceAccount))
	if !otherPolicy && !other(e.ResourceAccount) {
		return false
	}
	decision := e.Policy.Evaluate(&e.query)
	// Either its policy denies explicitly, or it owns the resource and grants no access by policy or ACL.
	return otherPolicy && decision == policy.ExplicitDeny ||
		other(e.ResourceAccount) && decision != policy.Allowed && !e.Granted
}

// ExplicitlyDenied reports whether err is a refusal because a policy denies the request, and not because none allows
// it.
func ExplicitlyDenied(err error) bool {
	d := DenialOf(err)
	return d != nil && d.Explicit
}
