// Package policy implements IAM's policy language: it parses policy documents and evaluates them for requests.
//
// It has no store, clock or protocol. The caller passes the principal, the action, the resource and the context of the
// request ([Request]), and the documents that apply ([Documents]). [Decide] follows the "Policy evaluation logic" of
// the IAM User Guide: an explicit deny always wins; within an account it is enough that the identity's or the
// resource's policy allows the request; across accounts both must allow it; and permissions boundaries and session
// policies only take permissions away.
//
// Documents are validated by the parser, not during the evaluation. So a document with an unknown operator or a
// misspelt element is refused before it is stored, and cannot grant anything by mistake.
package policy

import (
	"slices"
	"strings"
)

// Limits of a document.
const (
	MaxDocument   = 20 << 10 // bytes of a bucket policy, which may be larger than other kinds
	MaxStatements = 1000     // statements per document
	MaxValues     = 4000     // values per element
	maxDepth      = 8        // maximum nesting of the JSON
)

// The versions of the policy language. Only the newer one has policy variables.
const (
	Version2008 = "2008-10-17"
	Version2012 = "2012-10-17"
)

// Kind describes what a document is attached to. It determines which elements the document must and must not have.
type Kind uint8

// The kinds.
const (
	// attached to a user, a group, a role or a session, or used as a boundary; must not have a Principal
	Identity Kind = iota + 1
	Resource      // attached to a bucket or a key; must have a Principal
	Trust         // trust policy of a role, which is the resource; must have a Principal and must not have a Resource
)

// Document is a parsed and validated policy.
type Document struct {
	Name       string // for explanations: the ARN of a managed policy, or the holder and name of an inline one
	Version    string
	ID         string
	Statements []Statement

	// AccountMeansUsers makes an Allow for the resource's own account apply to all users of that account.
	AccountMeansUsers bool
}

// Effect is the effect of a matching statement.
type Effect uint8

// The effects.
const (
	Allow Effect = iota + 1
	Deny
)

// Statement is one statement. Of an element and its Not form, only one is set.
type Statement struct {
	Sid          string
	Effect       Effect
	Principal    *PrincipalSet // nil in identity documents
	NotPrincipal bool          // Principal holds the value of the NotPrincipal element
	Actions      []string
	NotAction    bool
	Resources    []string
	NotResource  bool
	Conditions   []Condition
	Start, End   Position // positions of the braces in the document

	literal int // length of the prefix of Resources[0] that every resource of the statement begins with
}

// Position is a place in a document. Both numbers begin at 1.
type Position struct{ Line, Column int }

// PrincipalSet is the value of a Principal element.
type PrincipalSet struct {
	Any       bool // "*" or {"AWS":"*"}
	AWS       []string
	Canonical []string // CanonicalUser
	Service   []string
	Federated []string
}

// Condition is one condition: an operator, a key and its values. All conditions of a statement must be true.
type Condition struct {
	Operator Operator
	Key      string // lower case
	Name     string // the key as the document spells it
	Values   []string
}

// Principal is the caller of the request.
type Principal struct {
	Anonymous   bool
	AccountID   string
	CanonicalID string
	ARN         string // arn:aws:iam::111122223333:user/alice, or the ARN of an assumed role's session
	RoleARN     string // the role of the session, or the user who created a federated user; else empty
	Root        bool   // it is the root user of the account
	Service     string // a service that acts on its own, such as "logging.s3.amazonaws.com"
	Provider    string // ARN of the identity provider of a caller who has no account
	Bounded     bool   // it has a permissions boundary
	ByName      bool   // only statements that name the service or provider can allow it; wildcard principals do not
	Itself      bool   // only statements for the principal itself or for everybody match it, not those for its account
}

// Request is the request to decide on.
type Request struct {
	Principal       Principal
	Action          string              // "s3:GetObject"
	Resource        string              // ARN
	ResourceAccount string              // the owner of the resource
	Context         map[string][]string // condition keys, in lower case
	Keys            Keys                // provides the keys that are not in Context; may be nil

	// Limit, if positive, caps the total steps (units of work; see steps.go) of all decisions on the request. Beyond
	// the limit, each decision is an explicit deny.
	Limit int

	steps, end int // steps used so far, and the limit for the current decision
}

// Keys provides the values of condition keys when a statement needs them.
type Keys interface {
	Values(key string) []string
}

func (r *Request) values(key string) []string {
	if v, ok := r.Context[key]; ok || r.Keys == nil {
		return v
	}
	r.charge(stepsOfKey) // the caller's next charge detects an overrun
	return r.Keys.Values(key)
}

// Denials returns the document with only its Deny statements, or nil if it has none.
func (d *Document) Denials() *Document {
	if d == nil {
		return nil
	}
	out := &Document{Version: d.Version, ID: d.ID}
	for i := range d.Statements {
		if d.Statements[i].Effect == Deny {
			out.Statements = append(out.Statements, d.Statements[i])
		}
	}
	if len(out.Statements) == 0 {
		return nil
	}
	return out
}

// LooksAt reports whether the document uses a condition key with the given prefix, in a condition or as a policy
// variable. The prefix must be in lower case.
func (d *Document) LooksAt(prefix string) bool {
	if d == nil {
		return false
	}
	names := func(v string) bool { // spaces may surround the name of a variable
		return strings.Contains(strings.Join(strings.Fields(strings.ToLower(v)), ""), "${"+prefix)
	}
	for i := range d.Statements {
		s := &d.Statements[i]
		if slices.ContainsFunc(s.Resources, names) {
			return true
		}
		for j := range s.Conditions {
			if c := &s.Conditions[j]; strings.HasPrefix(c.Key, prefix) || slices.ContainsFunc(c.Values, names) {
				return true
			}
		}
	}
	return false
}

// Evaluate evaluates a single document for r. For a nil document it returns ImplicitDeny.
func (d *Document) Evaluate(r *Request) Decision {
	r.begin()
	return d.evaluate(r)
}

func (d *Document) evaluate(r *Request) Decision {
	if d == nil {
		return ImplicitDeny
	}
	out := ImplicitDeny
	for i := 0; i < len(d.Statements) && r.charge(1); i++ {
		s := &d.Statements[i]
		// The prefix test cheaply skips statements about other resources. Only Version2012 has policy variables.
		if s.literal > 0 && !strings.HasPrefix(r.Resource, s.Resources[0][:s.literal]) ||
			!s.matches(r, d.Version == Version2012) {
			continue
		}
		if s.Effect == Deny {
			return ExplicitDeny
		}
		out = Allowed
	}
	if r.steps > r.end { // a Deny may have been skipped
		return ExplicitDeny
	}
	return out
}

func (s *Statement) matches(r *Request, variables bool) bool {
	return s.hasAction(r) && s.hasPrincipal(r) && s.hasResource(r, variables) &&
		s.failedCondition(r, variables) == nil
}

// ownPrefix is the prefix of Aureole-specific actions.
const ownPrefix = "aureole:"

// isForOperators reports whether an action is about more than the caller's own account.
func isForOperators(action string) bool {
	own := [...]string{
		"GetAccountUsage", "GetDenial", "GetOwnAccess", "GetOwnInventoryStatus", "GetOwnReplicationBacklogs",
		"GetOwnZoneStatus", "GetPrices", "ListOwnBuckets", "RestoreBucketToTime", "SyncOwnReplicas",
	}
	return matchesAction(ownPrefix+"*", action) &&
		!slices.ContainsFunc(own[:], func(name string) bool { return matchesAction(ownPrefix+name, action) })
}

func (s *Statement) hasAction(r *Request) bool {
	matches := func(p string) bool {
		ok, steps := matchAction(p, r.Action)
		return r.charge(steps) && ok
	}
	// Operator actions need an explicit "aureole:" pattern. Policies written for AWS often allow "*" or use NotAction,
	// but mean to grant access to only one account.
	if s.Effect == Allow && isForOperators(r.Action) {
		return !s.NotAction && matchAny(s.Actions, func(p string) bool {
			return len(p) > len(ownPrefix) && strings.EqualFold(p[:len(ownPrefix)], ownPrefix) && matches(p)
		})
	}
	return matchAny(s.Actions, matches) != s.NotAction
}

func (s *Statement) hasPrincipal(r *Request) bool {
	p := &r.Principal
	if ps := s.Principal; ps != nil && !r.charge(stepsOfItem*len(ps.AWS)+len(ps.Canonical)+len(ps.Service)) {
		return false
	}
	if p.ByName && s.Effect == Allow {
		return s.Principal != nil && !s.NotPrincipal &&
			(p.Service != "" && s.Principal.namesService(p.Service) ||
				p.Provider != "" && slices.Contains(s.Principal.Federated, p.Provider))
	}
	return s.Principal == nil || s.appliesTo(p)
}

// hasResource reports whether the statement is about the resource of r. A wildcard may match colons.
func (s *Statement) hasResource(r *Request, variables bool) bool {
	// Only trust policies have statements without resources.
	return len(s.Resources) == 0 || s.NotResource != matchAny(s.Resources, func(p string) bool {
		if !variables || strings.IndexByte(p, '$') < 0 {
			return r.chargeText(p, r.Resource) && Matches(p, r.Resource)
		}
		pat, ok := expand(p, r.Resource, r, variables)
		if !ok { // an unresolved variable allows nothing, not even through NotResource
			return s.NotResource && s.Effect == Allow
		}
		return r.chargePattern(pat, r.Resource) && pat.match(r.Resource)
	})
}

// failedCondition returns the first condition that is false, or nil.
func (s *Statement) failedCondition(r *Request, variables bool) *Condition {
	for i := range s.Conditions {
		if !r.charge(stepsOfItem) || !s.Conditions[i].holds(r, s.Effect, variables) {
			return &s.Conditions[i]
		}
	}
	return nil
}

func matchAny(patterns []string, hit func(string) bool) bool {
	for _, p := range patterns {
		if hit(p) {
			return true
		}
	}
	return false
}

// Pack returns copies of documents whose statements, actions and resources are contiguous in memory. With thousands of
// users, a decision otherwise spends most of its time on cache misses for the scattered allocations of the parser.
func Pack(docs []*Document) []Document {
	var lists [][]Statement
	var patterns []string
	for _, d := range docs {
		lists = append(lists, d.Statements)
		for i := range d.Statements {
			patterns = append(append(patterns, d.Statements[i].Actions...), d.Statements[i].Resources...)
		}
	}
	statements, text := slices.Concat(lists...), strings.Join(patterns, "")
	for i, p := range patterns {
		patterns[i], text = text[:len(p)], text[len(p):]
	}
	for i := range statements {
		s := &statements[i]
		s.Actions, s.Resources = take(&patterns, len(s.Actions)), take(&patterns, len(s.Resources))
	}
	packed := make([]Document, len(docs))
	for i, d := range docs {
		packed[i] = *d
		packed[i].Statements = take(&statements, len(d.Statements))
		if d.Version == Version2012 {
			packed[i].Version = Version2012 // share the constant instead of the parser's copy
		}
	}
	return packed
}

// take removes the first n elements of a list and returns them.
func take[T any](list *[]T, n int) []T {
	first := (*list)[:n:n]
	*list = (*list)[n:]
	return first
}
