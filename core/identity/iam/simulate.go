package iam

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// Simulation describes requests that are evaluated but not performed.
type Simulation struct {
	Account        string   // account of the caller
	Source         Holder   // the user, group or role whose policies count; may be zero
	Policies       []string // further identity policies
	Boundary       string   // a document that replaces the boundary of Source
	ResourcePolicy string
	ResourceOwner  string // empty means the account in the resource's ARN, or else the caller's
	CallerARN      string // empty means Source
	Context        map[string][]string
	Budget         *Budget // budget of the request that asks for the simulation
}

// Simulator evaluates simulated requests with the same code as real requests.
type Simulator struct {
	Simulation
	Documents policy.Documents
	who       Principal
	service   *Service
}

// Simulated is the result for one request.
type Simulated struct {
	Decision   policy.Decision
	Statements []policy.Match // the statements that determined the decision
	Missing    []string       // condition keys that statements use and the request lacks
	ByBoundary *bool          // whether the boundary allows the request; nil without one
}

// Simulator returns a simulator with the current policies.
func (s *Service) Simulator(_ context.Context, in Simulation) (sim *Simulator, err error) {
	sim = &Simulator{Simulation: in, who: Principal{AccountID: in.Account}, service: s}
	docs := &sim.Documents
	if in.Source.Kind != 0 {
		*docs, err = get(s, in.Source, func(d *directory, r record) policy.Documents {
			if in.Source.Kind != KindGroup {
				sim.who = d.principal(r)
			}
			return d.documents(r)
		})
	}
	if in.CallerARN != "" && in.CallerARN != sim.who.ARN {
		account, resource := SplitARN(in.CallerARN)
		if account == "" {
			return nil, invalidInput("CallerArn is not the ARN of a user.")
		}
		sim.who = Principal{
			AccountID: account, ARN: in.CallerARN, UserName: resource[strings.LastIndexByte(resource, '/')+1:],
		}
	}
	parse := func(name, text string, kind policy.Kind) *policy.Document {
		doc, broken := policy.ParseLeniently([]byte(text), kind, policy.Lenience{IAM: true})
		if broken != nil {
			err = cmp.Or(err, invalidInput("%s has invalid content: %v", name, broken))
			return nil
		}
		doc.Name = name
		return doc
	}
	for i, text := range in.Policies {
		docs.Identity = append(docs.Identity, parse("PolicyInputList."+strconv.Itoa(i+1), text, policy.Identity))
	}
	if in.Boundary != "" {
		docs.Boundary = parse("PermissionsBoundaryPolicyInputList.1", in.Boundary, policy.Identity)
	}
	if in.ResourcePolicy != "" {
		docs.Resource = parse("ResourcePolicy", in.ResourcePolicy, policy.Resource)
		if sim.who.ARN == "" {
			return nil, invalidInput("CallerArn is required with a ResourcePolicy.")
		}
	}
	return sim, err
}

// Decide evaluates one request. The context of the simulation replaces the keys that are derived from the principal and
// the time. Errors come from a [Budget].
func (s *Simulator) Decide(action, resource string) (out Simulated, err error) {
	if err := s.Budget.check(false); err != nil {
		return out, err
	}
	r := &Request{Principal: Principal{AccountID: s.Account, Budget: s.Budget}, Action: action, Resource: resource}
	err = s.service.withinBudget(r, func(limit int) (steps int) {
		out, steps = s.decide(action, resource, limit)
		return steps
	})
	// Here, Denied can only mean that the work budget is spent.
	if errs.KindOf(err) == errs.Denied {
		err = invalidInput("The policies need too much work for this simulation. Ask for fewer items with MaxItems.")
	}
	return out, err
}

func (s *Simulator) decide(action, resource string, limit int) (_ Simulated, steps int) {
	owner, _ := SplitARN(resource)
	if CheckAccountID(owner) != nil || s.Documents.Resource == nil {
		// without a resource policy, only the principal's side is simulated
		owner = cmp.Or(s.ResourceOwner, s.who.AccountID)
	}
	e := &evaluation{Request: Request{Principal: s.who, Action: action, ResourceAccount: owner}, service: s.service}
	q := policy.Request{
		Principal: s.who.namedIn(nil), Action: action, Resource: resource, ResourceAccount: owner, Context: s.Context,
		Keys: e, Limit: limit,
	}
	q.Principal.Bounded = s.Documents.Boundary != nil
	// Simulate an unnamed session of the role.
	if s.who.RoleName != "" {
		q.Principal.ARN, q.Principal.RoleARN = "", s.who.ARN
	}
	out := Simulated{Decision: policy.Decide(&q, &s.Documents)}
	if b := s.Documents.Boundary; b != nil {
		out.ByBoundary = new(b.Evaluate(&q) == policy.Allowed)
	}
	for _, m := range s.Documents.Explain(&q) {
		// List the Deny statements that apply and, for an allowed request, the Allow statements outside the boundary.
		if m.Failed == "" && (m.Effect == policy.Deny || out.Decision == policy.Allowed && m.Type != policy.Boundary) {
			out.Statements = append(out.Statements, m)
		}
		// Charge for the text that ConditionKeys is about to search.
		if steps += 8 * m.TextLength(); q.Steps()+steps > limit {
			break
		}
		for _, name := range m.ConditionKeys() {
			if key := strings.ToLower(name); s.Context[key] == nil && e.Values(key) == nil {
				out.Missing = append(out.Missing, name)
			}
		}
	}
	slices.Sort(out.Missing)
	out.Missing = slices.Compact(out.Missing)
	return out, q.Steps() + steps
}

// Grant is a policy that allows some action of a service.
type Grant struct {
	Holder Holder // zero for a managed policy
	Name   string // the ARN of a managed policy
}

// Grants returns the policies of a user, its groups, a group or a role that allow some action of a service. Given a
// managed policy, it examines only that policy.
func (s *Service) Grants(_ context.Context, h Holder, service string) ([]Grant, error) {
	return get(s, h, func(d *directory, r record) (all []Grant) {
		e := r.common()
		if e.kind == KindPolicy && d.managedDocument(e.arn).AllowsService(service) {
			return []Grant{{Name: e.arn}}
		}
		holders := []Holder{e.holder()}
		if u, ok := r.(*userRecord); ok {
			for _, g := range u.Groups {
				holders = append(holders, Holder{KindGroup, e.Account, g})
			}
		}
		for _, h := range holders {
			for _, name := range slices.Sorted(maps.Keys(d.policies[h])) {
				g, doc := Grant{h, name}, d.policies[h][name].doc
				// An entry without a document is an attached managed policy.
				if doc == nil {
					g.Holder, doc = Holder{}, d.managedDocument(name)
				}
				if doc.AllowsService(service) && !slices.Contains(all, g) {
					all = append(all, g)
				}
			}
		}
		return all
	})
}

// EntityByID returns the entity of an id. The error is of kind NotFound unless the account has the entity.
func (s *Service) EntityByID(_ context.Context, account, id string) (Entity, error) {
	d, err := s.cache.lock(account)
	if err != nil {
		return Entity{}, err
	}
	defer s.cache.RUnlock()
	if r := d.byID[id]; r != nil && (r.common().Account == account || r.common().Account == awsAccount) {
		return r.common().entity(), nil
	}
	return Entity{}, notFound("The entity with id %s cannot be found.", id)
}
