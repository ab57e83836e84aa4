package iam

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/oidc"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

const invalidParameterValue errs.Reason = "InvalidParameterValue"

// SessionIssuer issues temporary credentials: it decides who may have a session, and seals the session into a token. It
// stores nothing. [Service.Credential] verifies the tokens.
type SessionIssuer struct {
	iam      *Service
	verifier *oidc.Verifier
}

// AssumeRole is a request for a role session.
type AssumeRole struct {
	Principal Principal
	Role      string // ARN
	Session   string // name of the session, which its ARN shows
	Seconds   int    // length of the session
	Context   map[string][]string
	Code      Code // MFA code; the zero value means none
	SessionOptions
}

// AssumeRole returns the credentials of a new session. Both the role and the account of the principal must allow it:
// the role by its trust policy, and the account by a policy of the principal. The latter is not needed in the role's
// own account if the trust policy names the principal and not only the account.
func (si *SessionIssuer) AssumeRole(ctx context.Context, a AssumeRole) (Credential, error) {
	p := &a.Principal
	if p.Root || p.Anonymous {
		return Credential{}, errs.New(errs.Denied, AccessDenied, "Roles may not be assumed by root accounts.")
	}
	if p.session != nil {
		if err := a.inherit(&p.session.SessionOptions); err != nil {
			return Credential{}, err
		}
	}
	var err error
	if p.mfa, err = si.verifyMFA(ctx, p, a.Code); err != nil {
		return Credential{}, err
	}
	r, err := si.checkTrusted(&a, "sts:AssumeRole", nil)
	if err != nil {
		return Credential{}, err
	}
	if err := si.iam.checkEntersOperator(p, r); err != nil {
		return Credential{}, err
	}
	if p.RoleName != "" && a.Seconds > DefaultSession {
		return Credential{}, invalid(
			"The requested DurationSeconds exceeds the 1 hour session limit for roles assumed by role chaining.")
	}
	return si.issueForRole(ctx, r, &a, nil)
}

func (si *SessionIssuer) issueForRole(
	ctx context.Context, r *roleRecord, a *AssumeRole, keys map[string][]string,
) (Credential, error) {
	if a.Seconds > r.MaxSession {
		return Credential{}, invalid("The requested DurationSeconds exceeds the MaxSessionDuration set for this role.")
	}
	ses := session{Name: a.Session, SessionOptions: a.SessionOptions, Keys: keys}
	// As in AWS, an MFA code in this call does not carry over to the session.
	if from := a.Principal.session; from != nil {
		ses.SignIn, ses.MFA, ses.Via = from.SignIn, from.MFA, from.Via
	}
	// Via lists the other accounts that this chain of roles has passed through.
	if caller := a.Principal.AccountID; caller != "" && caller != r.Account && !slices.Contains(ses.Via, caller) {
		ses.Via = append(slices.Clip(ses.Via), caller)
	}
	return si.issue(ctx, r.common(), ses, a.Seconds)
}

// inherit adds the attributes that pass unchanged along a chain of sessions: the source identity and transitive tags.
func (o *SessionOptions) inherit(from *SessionOptions) error {
	if o.SourceIdentity = cmp.Or(o.SourceIdentity, from.SourceIdentity); from.SourceIdentity != "" &&
		o.SourceIdentity != from.SourceIdentity {
		return invalid("The source identity is already set for this assume role session")
	}
	for _, t := range from.Tags {
		if !slices.ContainsFunc(from.Transitive, func(key string) bool { return sameTagKey(key, t.Key) }) {
			continue
		}
		if findTag(o.Tags, t.Key) >= 0 {
			return errs.New(errs.Invalid, invalidParameterValue,
				"One of the specified transitive tag keys can't be set because it conflicts with a transitive tag "+
					"key from the calling session.")
		}
		o.Tags, o.Transitive = append(slices.Clip(o.Tags), t), append(slices.Clip(o.Transitive), t.Key)
	}
	return nil
}

// permissions returns the actions that a session with the options needs, and the condition keys for them.
func (o *SessionOptions) permissions(
	action string, given map[string][]string,
) (actions []string, keys map[string][]string) {
	actions, keys = []string{action}, map[string][]string{"sts:transitivetagkeys": o.Transitive}
	maps.Copy(keys, given)
	AddRequestTags(keys, o.Tags)
	if len(o.Tags) > 0 {
		actions = append(actions, "sts:TagSession")
	}
	if o.SourceIdentity != "" {
		actions, keys["sts:sourceidentity"] = append(actions, "sts:SetSourceIdentity"), []string{o.SourceIdentity}
	}
	return actions, keys
}

// checkTrusted returns the role that a asks for, if the caller may assume it. A service or an identity provider is
// passed as outsider. The error does not reveal whether the role exists.
func (si *SessionIssuer) checkTrusted(a *AssumeRole, action string, outsider *policy.Principal) (*roleRecord, error) {
	account, _ := SplitARN(a.Role)
	found, err := si.iam.cache.byARN(a.Role)
	if err != nil {
		return nil, err
	}
	r, ok := found.(*roleRecord)
	if !ok || r.arn != a.Role {
		r = new(roleRecord) // trusts nobody
	}
	actions, keys := a.permissions(action, a.Context)
	keys["sts:rolesessionname"] = []string{a.Session}
	AddResourceTags(keys, r.Tags)
	for _, action := range actions {
		// Named ties the ARNs in the trust policy to the entities that had them when it was written.
		err := si.iam.decide(&Request{
			Principal: a.Principal, Action: action, Resource: a.Role, ResourceAccount: account, Context: keys,
			Policy: r.doc, Named: r.Named, PolicyRequired: true,
		}, outsider)
		if denial := DenialOf(err); denial != nil && !errors.Is(err, ErrUnreadable) {
			return nil, trustError(denial, outsider)
		} else if err != nil {
			return nil, err
		}
	}
	return r, nil
}

func trustError(d *Denial, outsider *policy.Principal) error {
	e := &errs.E{Op: "iam.AssumeRole", Kind: errs.Denied, Reason: AccessDenied, Msg: d.refusal(), Err: d}
	if d.By == policy.ResourceBased {
		d.By = "role trust policy"
	} else if d.ForCaller().Explicit {
		e.Msg = d.Error()
	}
	if outsider != nil && outsider.Provider != "" {
		e.Msg = "Not authorized to perform " + d.Action
	}
	return e
}

// ServiceRole is a service's request for a role session.
type ServiceRole struct {
	Service string // "ec2.amazonaws.com"
	Account string // the account for which the service acts; it must own the role
	Role    string // ARN
	Session string
	Seconds int                 // 0 means DefaultSession; the role's maximum does not apply
	Context map[string][]string // condition keys for the trust policy, such as aws:sourcearn
	Keys    map[string][]string // condition keys of the session's requests
	// Work identifies the resource that will use the session, by its table.Authority name. No session is issued while
	// that resource is suspended after a compromise.
	Work string
}

// AssumeServiceRole returns the credentials of a new session, if the trust policy of the role names the service.
func (s *Service) AssumeServiceRole(ctx context.Context, a ServiceRole) (Credential, error) {
	if account, _ := SplitARN(a.Role); account != a.Account {
		return Credential{}, errCrossAccountRole()
	}
	if s.closures.Pauses().Suspended(a.Account, a.Work) {
		return Credential{}, errs.New(errs.Denied, AccessDenied, "%s is suspended after a compromise.", a.Work)
	}
	keys := map[string][]string{"aws:sourceaccount": {a.Account}}
	maps.Copy(keys, a.Context)
	r, err := s.Sessions.checkTrusted(&AssumeRole{Role: a.Role, Session: a.Session, Context: keys}, "sts:AssumeRole",
		&policy.Principal{Service: a.Service, ByName: true})
	if err != nil {
		return Credential{}, err
	}
	return s.Sessions.issue(ctx, r.common(), session{Name: a.Session, Keys: a.Keys}, cmp.Or(a.Seconds, DefaultSession))
}

func errCrossAccountRole() error {
	return errs.New(errs.Denied, AccessDenied, "Cross-account pass role is not allowed.")
}

// PassRole returns an error if a principal may not pass a role to a service. Without this check, the principal could
// use the service to gain the role's permissions.
func (s *Service) PassRole(
	ctx context.Context, who Principal, roleARN, service string, given map[string][]string,
) error {
	if account, _ := SplitARN(roleARN); account != who.AccountID {
		return errCrossAccountRole()
	}
	keys := map[string][]string{"iam:passedtoservice": {service}}
	maps.Copy(keys, given)
	if r, err := s.Entity(ctx, Holder{KindRole, who.AccountID, roleARN}); err == nil {
		AddResourceTags(keys, r.Tags)
	} else if errors.Is(err, ErrUnreadable) { // a Deny may depend on the tags
		return err
	}
	return s.Authorize(ctx, Request{Principal: who, Action: "iam:PassRole", Resource: roleARN, Context: keys})
}

// SessionToken returns temporary credentials with the permissions of a user. They are valid only as long as the access
// key that requested them. code may be the zero value.
func (si *SessionIssuer) SessionToken(ctx context.Context, who Principal, seconds int, code Code) (Credential, error) {
	at, err := si.verifyMFA(ctx, &who, code)
	if err != nil {
		return Credential{}, err
	}
	return si.issueForUser(ctx, &who, "GetSessionToken", session{MFA: at}, seconds)
}

// verifyMFA consumes the MFA code of an STS call, and returns the current time. Without a code, it returns the MFA
// time of the principal's session.
func (si *SessionIssuer) verifyMFA(ctx context.Context, who *Principal, code Code) (int64, error) {
	if code == (Code{}) {
		return who.mfa, nil
	}
	return time.Now().Unix(), si.iam.MFA.Verify(ctx, who, code)
}

// FederationToken returns credentials for a federated user, who may do only what both the user's policies and the
// session policies allow.
func (si *SessionIssuer) FederationToken(
	ctx context.Context, who Principal, name string, seconds int, o SessionOptions, given map[string][]string,
) (Credential, error) {
	actions, keys := o.permissions("sts:GetFederationToken", given)
	for _, action := range actions {
		if err := si.iam.Authorize(ctx, Request{
			Principal: who, Action: action, Resource: federatedARN(who.AccountID, name), Context: keys,
		}); err != nil {
			return Credential{}, err
		}
	}
	return si.issueForUser(ctx, &who, "GetFederationToken", session{Name: name, SessionOptions: o}, seconds)
}

func (si *SessionIssuer) issueForUser(
	ctx context.Context, who *Principal, action string, ses session, seconds int,
) (Credential, error) {
	if who.Temporary() || who.entity == nil {
		return Credential{}, errs.New(errs.Denied, AccessDenied, "Cannot call %s with session credentials", action)
	}
	if who.Root {
		seconds = min(seconds, DefaultSession)
	}
	ses.ParentKey = who.AccessKeyID
	return si.issue(ctx, who.entity, ses, seconds)
}
