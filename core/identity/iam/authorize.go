package iam

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// AccessDenied is the reason of all errors of kind Denied that Authorize returns.
const AccessDenied errs.Reason = "AccessDenied"

// Authorize returns nil if r.Principal may perform r.Action on r.Resource, and an *errs.E of kind Denied if not. Its
// cause is a [Denial]. Any other error, such as [ErrUnreadable], means that there is no decision.
//
// It evaluates policies as IAM does:
//
//   - An explicit deny in any policy wins.
//   - Otherwise, the root user of an account may do everything with the resources of the account.
//   - Within an account, it is enough that a policy of the user, of one of its groups or of the resource allows the
//     request, or an access control list of the resource. The resource policy must name the principal or everybody: if
//     it only names its own account, the account must still allow the request to its users.
//   - Across accounts, both the principal's side and the resource's side must allow it.
//   - A permissions boundary and session policies limit what the principal's side allows.
//   - The policy of a VPC endpoint limits every principal, including the root.
//   - A sign-in without MFA can only enrol a device if the operator demands MFA. See [Demand].
//   - In an account that is guarded against a paired region, nobody may weaken retention locks or KMS keys. See
//     [Sharing].
//   - Everything else is denied, and so is every cross-account request for a resource of a closed account.
//
// If a request has several values for a single-valued condition key, it must be allowed with each value separately.
// Otherwise one permitted value could carry a forbidden one past the policy.
//
// All decisions of a request share its [Budget]. Once its client has disconnected, the error is of kind Canceled.
func (s *Service) Authorize(_ context.Context, r Request) error {
	p := &r.Principal
	if err := p.Budget.check(false); err != nil {
		return err
	}
	r.ResourceAccount = cmp.Or(r.ResourceAccount, p.AccountID)
	if err := s.refuseClosed(&r); err != nil {
		return err
	}
	if r.weakensLock() {
		if err := s.checkGuard(&r); err != nil {
			return err
		}
	}
	if p.Root && !p.Anonymous && p.AccountID != "" && p.AccountID == r.ResourceAccount && r.Policy == nil &&
		!r.PolicyRequired && p.EndpointPolicy == nil && p.confined == unconfined {
		return nil // no policy applies
	}
	err := s.decide(&r, nil)
	r.recordUse(err)
	return err
}

// decide evaluates the policies within the budget of the request. outsider, if not nil, is the service or the identity
// provider that makes the request instead of a principal.
func (s *Service) decide(r *Request, outsider *policy.Principal) error {
	var refusal error
	err := s.withinBudget(r, func(limit int) int {
		e := s.newEvaluation(r)
		e.query.Limit = limit
		if outsider != nil {
			e.query.Principal = *outsider
		}
		refusal = e.decide()
		steps := e.query.Steps()
		*e = evaluation{}
		s.evaluations.Put(e)
		return steps
	})
	return cmp.Or(err, refusal)
}

// evaluation is a request with the policies that apply to it. It computes condition keys when a statement needs them.
type evaluation struct {
	Request
	query       policy.Request
	docs        policy.Documents
	contextKeys map[string][]string // cached result of Principal.ContextKeys
	seen        map[string][]string // if not nil, collects the condition keys that statements reference
	err         error               // error of Existing or of the metadata store; no decision is valid then
	picks       []pick              // the value being tried for each key with several values, in lookup order

	service *Service
}

// newEvaluation prepares a pooled evaluation for a request, with the policies that apply to it.
func (s *Service) newEvaluation(r *Request) *evaluation {
	e, ok := s.evaluations.Get().(*evaluation)
	if !ok {
		e = new(evaluation)
	}
	e.Request, e.service = *r, s
	p := &e.Principal
	e.docs, e.err = s.policiesOf(p)
	e.docs.Resource, e.docs.Granted, e.docs.Required = r.Policy, r.Granted, r.PolicyRequired
	e.query = policy.Request{
		Principal: p.namedIn(r.Named), Action: r.Action, Resource: r.Resource, ResourceAccount: r.ResourceAccount,
		Keys: e,
	}
	e.query.Principal.ByName = e.query.Principal.ByName && !r.WildcardIncludesServices
	e.query.Principal.Bounded = e.docs.Boundary != nil
	return e
}

// decide evaluates the policies once for each combination of values of single-valued condition keys. It returns nil
// only if every combination is allowed.
func (e *evaluation) decide() error {
	if e.err != nil {
		return e.err
	}
	// An empty principal is denied, rather than treated as anonymous.
	if q := &e.query.Principal; q.AccountID == "" && !q.Anonymous && !q.ByName && q.Service == "" {
		return e.denied(policy.ImplicitDeny, policy.IdentityBased)
	}
	// A confined sign-in lacks the MFA that the operator demands, and may only enrol a device.
	if e.Principal.confined != unconfined && !e.admitEnrolment() {
		return e.denied(policy.ExplicitDeny, demandForMFA)
	}
	var refusal error // a later explicit deny overrides this, because some callers tolerate an implicit one
	for n, most := 1, spareDecisions; ; n++ {
		decision, by := e.limitByEndpoint(policy.DecideByType(&e.query, &e.docs))
		e.recordOwner(decision)
		switch {
		case e.err != nil:
			return e.err
		case decision == policy.ExplicitDeny:
			return e.denied(decision, by)
		case decision != policy.Allowed && refusal == nil:
			refusal = e.denied(decision, by)
			e.seen = nil // the Denial now owns the map
		}
		if !e.pickNext() {
			return refusal
		}
		// Allow every value of one key plus spareDecisions, but not the product of several keys.
		if most = max(most, spareDecisions+e.picks[len(e.picks)-1].values); n >= most {
			return e.tooManyCombinations()
		}
	}
}

// policiesOf returns a principal's current policies. A principal that was deleted during the request gets an explicit
// deny. An empty list would not be enough, because a resource policy could still allow the request.
func (s *Service) policiesOf(p *Principal) (docs policy.Documents, err error) {
	if p.Root || p.entity == nil {
		return docs, nil
	}
	// Use the policies cached with the session, if they are still current.
	if r := s.resolved(p.session); r != nil {
		return r.docs, nil
	}
	s.cache.RLock()
	d := s.cache.dir
	r := d.byID[p.entity.ID]
	if r == nil { // the account may have been evicted during the request
		s.cache.RUnlock()
		if d, err = s.cache.lock(p.entity.Account); err != nil {
			return policy.Documents{Identity: []*policy.Document{wildcardPolicy(p.entity.arn, policy.Deny)}}, err
		}
		r = d.byID[p.entity.ID]
	}
	defer s.cache.RUnlock()
	switch {
	case r == nil: // deleted during the request
		docs.Identity = []*policy.Document{wildcardPolicy(p.entity.arn, policy.Deny)}
	case isOwner(r): // a federated user of the root
		docs.Identity = []*policy.Document{wildcardPolicy(p.entity.arn, policy.Allow)}
	default:
		docs = d.documents(r)
	}
	if p.session != nil {
		docs.Session = slices.Clip(p.session.inline)
		for _, arn := range p.session.PolicyARNs {
			docs.Session = append(docs.Session, d.managedDocument(arn))
		}
	}
	return docs, nil
}

// Values implements policy.Keys. Values that the evaluation computes itself override the values in the request.
func (e *evaluation) Values(key string) (values []string) {
	if v, known := e.globalKey(key); !known {
		values = e.pickFrom(key, e.requestKey(key))
	} else if v != "" {
		values = []string{v}
	}
	if e.seen != nil {
		e.seen[key] = values
	}
	return values
}

// rootPath is the part of every account's organization path after the organization ID. There are no organizational
// units.
const rootPath = "/r-root/"

// globalKey returns the value of a key that follows from the principal, the resource or the time. An empty value means
// that the request does not have the key.
func (e *evaluation) globalKey(key string) (value string, known bool) {
	p, service := &e.Principal, e.query.Principal.Service
	when := func(condition bool, value string) (string, bool) {
		if !condition {
			return "", true
		}
		return value, true
	}
	switch key {
	case "aws:currenttime":
		return time.Now().UTC().Format(time.RFC3339), true
	case "aws:epochtime":
		return strconv.FormatInt(time.Now().Unix(), 10), true
	case "aws:resourceaccount":
		return e.ResourceAccount, true
	case "aws:principalorgid":
		return e.organization(p.AccountID), true
	case "aws:resourceorgid":
		return e.organization(e.ResourceAccount), true
	case "aws:sourceorgid":
		if source := e.requestKey("aws:sourceaccount"); len(source) == 1 {
			return e.organization(source[0]), true
		}
		return "", true
	case "aws:principalorgpaths", "aws:resourceorgpaths", "aws:sourceorgpaths":
		id, _ := e.globalKey(strings.TrimSuffix(key, "paths") + "id")
		return when(id != "", id+rootPath)
	case "s3:resourceaccount":
		return when(strings.HasPrefix(e.Action, "s3:"), e.ResourceAccount)
	case "aws:viaawsservice":
		return strconv.FormatBool(e.ViaService || len(e.requestKey("aws:calledvia")) > 0), true
	case "aws:principalisawsservice":
		return strconv.FormatBool(service != ""), true
	case "aws:principalservicename", "aws:principalservicenameslist":
		return service, true
	case "aws:principalarn":
		if p.RoleName != "" {
			return p.Issuer(), true
		}
		return p.ARN, true
	case "aws:principalaccount":
		return p.AccountID, true
	case "aws:principaltype":
		return when(!e.query.Principal.ByName && service == "", p.Type())
	case "aws:userid":
		return p.UserID, true
	case "aws:username":
		return when(!p.Root, p.UserName)
	case "aws:sourceidentity":
		return p.SourceIdentity(), true
	case "aws:tokenissuetime":
		return when(!p.Issued.IsZero(), p.Issued.UTC().Format(time.RFC3339Nano))
	case "aws:multifactorauthpresent":
		return when(p.MFAPresent() || p.Temporary() && !p.session.ofProvider(), strconv.FormatBool(p.MFAPresent()))
	case "aws:multifactorauthage":
		return when(p.MFAPresent(), strconv.FormatInt(max(0, time.Now().Unix()-p.mfa), 10))
	}
	return "", false
}

func (e *evaluation) organization(account string) string {
	id, err := e.service.cache.organization(account)
	e.err = cmp.Or(e.err, err)
	return id
}

// requestKey looks up a condition key in the principal's tags, the request context, the session and
// Principal.ContextKeys, in that order. Existing object tags are loaded on first use.
func (e *evaluation) requestKey(key string) []string {
	p := &e.Principal
	if name, ok := strings.CutPrefix(key, "aws:principaltag/"); ok {
		if i := findTag(p.Tags, name); i >= 0 {
			return []string{p.Tags[i].Value}
		}
		return nil
	}
	if e.Existing != nil && e.err == nil && strings.HasPrefix(key, ExistingObjectTag) {
		e.Context, e.err = e.Existing()
		e.Existing = nil
	}
	if v, ok := e.Context[key]; ok {
		return v
	}
	if p.session != nil && p.session.Keys[key] != nil {
		return p.session.Keys[key]
	}
	if e.contextKeys == nil && p.ContextKeys != nil {
		e.contextKeys = p.ContextKeys.Conditions()
	}
	return e.contextKeys[key]
}
