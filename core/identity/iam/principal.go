package iam

import (
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// ExistingObjectTag is the prefix of the condition keys for the tags of an existing object.
const ExistingObjectTag = "s3:existingobjecttag/"

// AnonymousCanonicalID is the canonical id that S3 shows for unsigned requests.
const AnonymousCanonicalID = "65a011a29cdf8ec533ec3d1ccaae921c"

// Principal is the caller of a request. The zero value has no permissions.
type Principal struct {
	AccountID   string // 12 digits; the account that the principal belongs to
	CanonicalID string // 64 hex digits: the id of the account in S3's owners and grants
	DisplayName string // the account's display name in S3 Owner elements
	UserName    string // for the root, the name of the account's owner; empty for a role or a federated user
	RoleName    string // the session's role; empty for users
	UserID      string // AIDA…, the account id for a root, or AROA…:SESSION
	ARN         string
	AccessKeyID string      // the access key that signed the request
	Root        bool        // the root of its account, which no identity policy limits
	Anonymous   bool        // the request is not signed
	Service     string      // a service that acts without an account; only statements that name it allow it anything
	SentCode    bool        // the request itself carried a valid MFA code, as for MFA delete
	Tags        []Tag       // tags of the user or role, and of the session
	Issued      time.Time   // start of the session
	ContextKeys ContextKeys // the request's condition keys; nil for internal operations
	Owners      *Owners     // collects the other accounts that the request reaches; may be nil

	Budget *Budget // the request's CPU budget; if nil, each decision gets its own
	// EndpointPolicy is nil unless the request came through a VPC endpoint.
	EndpointPolicy *EndpointPolicy

	entity   *entityRecord // the user or role, as it was when the request began
	session  *session      // nil for an access key of a user
	usage    [2]*usage     // last-used times of the entity and the access key; may be nil
	mfa      int64         // time of MFA authentication in Unix seconds; 0 if policies see no MFA
	confined confinement
}

// ContextKeys provides the condition keys of a request, in lower case (aws:sourceip), with their values. It is called
// only if a policy applies, so that other requests avoid the cost.
type ContextKeys interface {
	Conditions() map[string][]string
}

// Type returns the value of the condition key aws:PrincipalType.
func (p *Principal) Type() string {
	switch {
	case p.Anonymous:
		return "Anonymous"
	case p.Root:
		return "Account"
	case p.RoleName != "":
		return "AssumedRole"
	case p.session != nil && p.session.Name != "":
		return "FederatedUser"
	}
	return "User"
}

// Temporary reports whether the principal is a session.
func (p *Principal) Temporary() bool { return p.session != nil }

// Issuer returns the ARN of the user or role whose policies the principal has.
func (p *Principal) Issuer() string {
	if p.entity == nil {
		return p.ARN
	}
	return p.entity.arn
}

// SourceIdentity returns the identity that began a chain of sessions, if one was set.
func (p *Principal) SourceIdentity() string {
	if p.session == nil {
		return ""
	}
	return p.session.SourceIdentity
}

// Anonymous is the principal of unsigned requests.
func Anonymous() Principal {
	return Principal{CanonicalID: AnonymousCanonicalID, UserID: "anonymous", Anonymous: true}
}

// Credential is the secret and the principal of an access key.
type Credential struct {
	Secret    Secret
	Principal Principal
	// SessionToken and Expires are set for a session.
	SessionToken Secret
	Expires      time.Time
}

// Request asks whether a principal may perform an action on a resource.
type Request struct {
	Principal Principal
	Action    string // s3:GetObject
	Resource  string // an ARN: arn:aws:s3:::bucket/key
	// ResourceAccount is the owner of the resource. Empty means the principal's own account; it is for resources that
	// do not exist yet or have no owner, as with ListAllMyBuckets.
	ResourceAccount string
	// Context holds condition keys that are not in the principal's ContextKeys, such as s3:prefix, in lower case.
	Context map[string][]string
	// Existing returns Context with the condition keys of the existing object added, those that begin with
	// ExistingObjectTag. It is nil if there is no object, or if Context has them already. It is called only if a policy
	// of the principal uses such keys.
	Existing func() (map[string][]string, error)
	// Policy is the resource policy; nil if there is none.
	Policy *policy.Document
	// PolicyAccount is the owner of Policy. Empty means ResourceAccount.
	PolicyAccount string
	// Named holds what [Service.Named] returned when Policy was stored.
	Named map[string]string
	// Granted indicates that an access control list of the resource allows the request. It counts like an allow in a
	// resource policy.
	Granted bool
	// PolicyRequired indicates that Policy or Granted must allow the request in the resource's own account too, even to
	// its root.
	PolicyRequired bool
	// WildcardIncludesServices indicates that statements in Policy with the principal "*" apply to services too, as in
	// SQS and SNS.
	WildcardIncludesServices bool
	// ViaService indicates that a service makes the request for the principal.
	ViaService bool
	// RemovesLock indicates that the request removes a retention lock, which cannot be told from its action alone. See
	// [Sharing].
	RemovesLock bool
}
