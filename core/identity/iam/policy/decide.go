package policy

import (
	"regexp"
	"slices"
	"strings"
)

// Documents are the policies that apply to a request. Fields may be nil.
type Documents struct {
	Identity []*Document // identity policies of the user and its groups, or of the role
	Resource *Document   // the resource policy
	Granted  bool        // an access control list or a grant of the resource allows the request
	Required bool        // the resource must allow the request in its own account too, as roles and keys must
	Boundary *Document   // permissions boundary: limits what Identity allows
	Session  []*Document // session policies: if there are any, one of them must allow the request too
}

// Decision is the result of an evaluation. Of the decisions of several documents, the greatest counts.
type Decision uint8

// The outcomes.
const (
	ImplicitDeny Decision = iota // no statement allows the request
	Allowed
	ExplicitDeny // a statement denies the request
)

// Type is a type of policy, as AWS's messages name it.
type Type string

// The types.
const (
	IdentityBased Type = "identity-based policy"
	ResourceBased Type = "resource-based policy"
	Boundary      Type = "permissions boundary"
	Session       Type = "session policy"
	VPCEndpoint   Type = "VPC endpoint policy"
)

// Decide evaluates the documents d for the request r.
func Decide(r *Request, d *Documents) Decision {
	decision, _ := DecideByType(r, d)
	return decision
}

// DecideByType is like Decide. For a refusal it also returns the type of the policy that denies, or that does not
// allow.
//
// The root of an account may do everything with the account's resources, unless a resource policy denies it.
func DecideByType(r *Request, d *Documents) (Decision, Type) {
	r.begin()
	p := &r.Principal
	resource, identity, boundary, session := d.Resource.evaluate(r), evaluate(d.Identity, r), Allowed, Allowed
	if d.Boundary != nil {
		boundary = d.Boundary.evaluate(r)
	}
	if len(d.Session) > 0 {
		session = evaluate(d.Session, r)
	}
	switch ExplicitDeny {
	case identity:
		return ExplicitDeny, IdentityBased
	case boundary:
		return ExplicitDeny, Boundary
	case session:
		return ExplicitDeny, Session
	case resource:
		return ExplicitDeny, ResourceBased
	}
	if p.Root || p.Anonymous || p.Service != "" || p.Provider != "" { // these have no identity policies
		identity = Allowed
	}
	same := !p.Anonymous && p.Service == "" && p.Provider == "" && p.AccountID == r.ResourceAccount
	if same && resource == Allowed && d.Resource.AccountMeansUsers && p.RoleARN == "" {
		identity = Allowed
	}
	if same && resource == Allowed && min(identity, boundary, session) != Allowed {
		// If a resource policy allows its own account, the account must still allow its users. An Allow for a role
		// counts like a policy of the role. An Allow for the user or the session itself is not limited by boundaries or
		// session policies.
		itself := *r
		itself.Principal.Itself = true
		decision := d.Resource.evaluate(&itself)
		if decision == Allowed {
			// Evaluate again without the role, to see whether the Allow names the user or session itself.
			identity, itself.Principal.RoleARN = Allowed, ""
			decision = d.Resource.evaluate(&itself)
		}
		r.steps = itself.steps
		if decision == Allowed {
			return Allowed, ""
		}
	}
	if same && d.Granted {
		identity = Allowed
		if !strings.Contains(p.ARN, ":assumed-role/") && p.RoleARN == "" {
			// a grant to a role counts like a policy of the role
			boundary = Allowed
		}
	}
	switch {
	case identity != Allowed:
		return ImplicitDeny, IdentityBased
	case boundary != Allowed:
		return ImplicitDeny, Boundary
	case session != Allowed:
		return ImplicitDeny, Session
	case resource != Allowed && !d.Granted && (!same || d.Required):
		return ImplicitDeny, ResourceBased
	}
	return Allowed, ""
}

func evaluate(docs []*Document, r *Request) (d Decision) {
	for _, doc := range docs {
		d = max(d, doc.evaluate(r))
	}
	return d
}

// Match is a statement about the action of a request.
type Match struct {
	*Statement
	Type   Type
	Policy string // the name of its document
	Failed string // why it does not apply: "Principal", "Resource" or "Condition KEY"; empty if it applies
}

// Explain returns the statements of all documents that are about the action of r.
func (d *Documents) Explain(r *Request) (all []Match) {
	r.begin()
	add := func(t Type, docs ...*Document) {
		for _, doc := range docs {
			for i := 0; doc != nil && i < len(doc.Statements); i++ {
				m, variables := Match{Statement: &doc.Statements[i], Type: t, Policy: doc.Name},
					doc.Version == Version2012
				switch {
				case !m.hasAction(r):
					continue
				case !m.hasPrincipal(r):
					m.Failed = "Principal"
				case !m.hasResource(r, variables):
					m.Failed = "Resource"
				default:
					if c := m.failedCondition(r, variables); c != nil {
						m.Failed = "Condition " + c.Name
					}
				}
				all = append(all, m)
			}
		}
	}
	add(IdentityBased, d.Identity...)
	add(Boundary, d.Boundary)
	add(Session, d.Session...)
	add(ResourceBased, d.Resource)
	return all
}

var variableName = regexp.MustCompile(`\$\{\s*([^,}\s*?$]+)`)

// ConditionKeys returns the keys that the statement uses in conditions and variables, as it spells them.
func (s *Statement) ConditionKeys() (keys []string) {
	texts := slices.Clone(s.Resources)
	for _, c := range s.Conditions {
		keys, texts = append(keys, c.Name), append(texts, c.Values...)
	}
	for _, m := range variableName.FindAllStringSubmatch(strings.Join(texts, " "), -1) {
		keys = append(keys, m[1])
	}
	return keys
}

// TextLength returns the number of bytes that ConditionKeys searches.
func (s *Statement) TextLength() (n int) {
	for _, r := range s.Resources {
		n += len(r) + 1
	}
	for _, c := range s.Conditions {
		for _, v := range c.Values {
			n += len(v) + 1
		}
	}
	return n
}

// AllowsService reports whether a statement allows some action of a service, such as "s3", ignoring resources and
// conditions.
func (d *Document) AllowsService(service string) bool {
	return slices.ContainsFunc(d.Statements, func(s Statement) bool {
		return s.Effect == Allow && s.NotAction != matchAny(s.Actions, func(a string) bool {
			prefix, name, _ := strings.Cut(a, ":")
			// NotAction excludes a service only if it covers all of its actions.
			return a == "*" || strings.EqualFold(prefix, service) && (!s.NotAction || name == "*")
		})
	})
}
