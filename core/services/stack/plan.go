package stack

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// maxShownValue is the length above which change sets and drift results show a value as truncated.
const maxShownValue = 16 << 10

// Change describes what a version would do to a resource. Its fields and their values are those of AWS's
// ResourceChange.
type Change struct {
	Action, LogicalID, Type               string
	PhysicalID, Replacement, PolicyAction string   `json:",omitempty"`
	Before, After                         string   `json:",omitempty"` // JSON without secrets
	Details                               []Detail `json:",omitempty"`
}

// Detail is AWS's ResourceChangeDetail with its target.
type Detail struct {
	Attribute, Recreation string
	Name, Source, Cause   string  `json:",omitempty"`
	Dynamic               bool    `json:",omitempty"` // whether the value changes is not yet known
	Before, After         *string `json:",omitempty"`
}

// planner compares a version with the stack's current resources. It changes nothing.
type planner struct {
	*Service
	who       iam.Principal
	stack     *Stack
	old, next *Version
	graph     *graph
	have      map[string]*Resource

	// State of the last call to plan.
	eval    *evaluator
	changes map[string]*Change
	changed map[use]bool // properties that change
}

func (s *Service) newPlanner(ctx context.Context, who iam.Principal, st *Stack, v *Version) (p *planner, err error) {
	p = &planner{Service: s, who: who, stack: st, next: v}
	// "" selects the current version. The call refreshes its stack argument, so pass a copy.
	if p.old, err = s.VersionWithBody(ctx, new(*st), ""); err != nil {
		return nil, err
	}
	if p.have, err = s.Resources(ctx, st); err != nil {
		return nil, err
	}
	if p.graph, err = s.newEvaluator(st, v).graph(); err != nil {
		return nil, err
	}
	retyped := slices.DeleteFunc(slices.Clone(p.graph.order), func(name string) bool {
		return p.have[name] == nil || p.have[name].Type == v.parsed.TypeOf(name)
	})
	if len(retyped) > 0 {
		return nil, template.Invalid("Update of resource type is not permitted. The new template modifies resource "+
			"type of the following resources: [%s]", strings.Join(retyped, ", "))
	}
	return p, p.old.parse()
}

// plan returns the changes in the order of their logical ids. Unless precise is set, every attribute of a modified
// resource counts as changing, as in AWS without IncludePropertyValues.
func (p *planner) plan(ctx context.Context, precise bool) ([]*Change, error) {
	p.eval, p.changes, p.changed = p.newEvaluator(p.stack, p.next), map[string]*Change{}, map[use]bool{}
	p.eval.connect(ctx, p.who, func(u use) *Physical {
		// The graph lacks dependencies whose names come from a lookup.
		if p.mayChange(u, precise) || p.have[u.name] == nil {
			// The value is unknown until the update has run.
			return nil
		}
		return p.have[u.name].Current
	})
	for _, name := range p.graph.order {
		spec, err := p.eval.spec(name)
		if transient(err) {
			return nil, err
		} else if err != nil { // such as an export that may exist by the time of the execution
			spec = p.graph.specs[name]
		}
		if c := p.changeOf(name, spec, precise); c != nil {
			p.changes[name] = c
		}
	}
	for name, r := range p.have {
		if p.graph.specs[name] == nil && r.Current != nil {
			p.changes[name] = &Change{
				Action: "Remove", LogicalID: name, Type: r.Type, PhysicalID: r.Current.ID,
				Before:       contextOf(&r.Current.Spec),
				PolicyAction: strings.TrimSuffix(cmp.Or(r.Current.Spec.DeletionPolicy, policyDelete), "ExceptOnCreate"),
			}
		}
	}
	return opt.Map(template.Names(p.changes), func(name string) *Change { return p.changes[name] }), nil
}

// mayChange reports whether the changes planned so far may alter the value of the Ref or Fn::GetAtt u.
func (p *planner) mayChange(u use, precise bool) bool {
	c := p.changes[u.name]
	if c == nil {
		return false
	}
	volatile := p.Cloud.Type(c.Type).Volatile
	// Every value of a new or replaced resource may change. The attribute "" is the Ref, which an in-place update
	// normally keeps.
	return c.Replacement != "False" || slices.Contains(volatile, u.attribute) ||
		u.attribute != "" && (!precise || p.changed[u] || slices.Contains(volatile, "*"))
}

// changeOf returns the change that spec makes to the named resource, or nil if there is none.
func (p *planner) changeOf(name string, spec *Spec, precise bool) *Change {
	c := &Change{Action: "Add", LogicalID: name, Type: p.eval.TypeOf(name), After: contextOf(spec)}
	if p.have[name] == nil || p.have[name].Current == nil {
		if c.PhysicalID = p.next.Adopt[name]; c.PhysicalID != "" {
			c.Action = "Import"
		}
		return c
	}
	current, kind := p.have[name].Current, p.eval.typeOf(name)
	// Previous is set after a failed update, and is then the last declaration that was fully applied.
	before := cmp.Or(current.Previous, &current.Spec)
	d := compare(kind, before, spec)
	c.Action, c.PhysicalID, c.Before, c.Replacement = "Modify", current.ID, contextOf(before), "False"
	for _, property := range d.properties {
		p.changed[use{name, property}] = true
		target := Detail{
			Attribute: "Properties", Name: property, Recreation: "Never",
			Before: shownValue(before.Shown()[property]), After: shownValue(spec.Shown()[property]),
		}
		if slices.Contains(d.replacing, property) {
			target.Recreation = "Always"
		}
		c.Details = append(c.Details, p.causes(name, target, spec, precise)...)
	}
	for _, attribute := range d.attributes {
		c.Details = append(c.Details, Detail{Attribute: attribute, Recreation: "Never", Source: "DirectModification"})
	}
	if kind.AlwaysUpdate {
		c.Details = append(c.Details,
			Detail{Attribute: "Properties", Recreation: "Never", Source: "Automatic", Dynamic: true})
	}
	switch {
	// A resource whose creation has failed is replaced, unless the creation can be resumed.
	case !current.Ready && kind.Resumable == nil || slices.ContainsFunc(c.Details,
		func(d Detail) bool { return d.Recreation == "Always" && !d.Dynamic }):
		c.Replacement, c.PolicyAction = "True", "ReplaceAnd"+cmp.Or(spec.UpdateReplacePolicy, policyDelete)
	case len(d.replacing) > 0:
		c.Replacement = "Conditional"
	case len(c.Details) == 0 && current.Previous == nil:
		return nil
	}
	return c
}

// causes returns a detail for each cause of the change of a property.
func (p *planner) causes(name string, target Detail, spec *Spec, precise bool) (details []Detail) {
	add := func(source, cause string, dynamic bool) {
		target.Source, target.Cause, target.Dynamic = source, cause, dynamic
		details = append(details, target)
	}
	written := template.Member(p.eval.Resource(name), "Properties", target.Name)
	p.eval.reset()
	_, _, _ = p.eval.evaluate("Resources", written) // evaluated only to collect its references
	byParameter := false
	for _, u := range p.eval.sortedUses() {
		switch old, isParameter := p.old.Parameters[u.name]; {
		case isParameter && old != p.next.Parameters[u.name]:
			add("ParameterReference", u.name, false)
			byParameter = true
		case !p.mayChange(u, precise):
		case u.attribute == "":
			add("ResourceReference", u.name, p.changes[u.name].mayKeepResource())
		default:
			add("ResourceAttribute", u.name+"."+u.attribute, p.changes[u.name].mayKeepResource())
		}
	}
	rewritten := !template.Equal(written, template.Member(p.old.parsed.Resource(name), "Properties", target.Name))
	if rewritten || byParameter || len(details) == 0 {
		add("DirectModification", "", len(details) > 0 || template.OpaqueIn(spec.Properties[target.Name]) != "")
	}
	return details
}

func (c *Change) mayKeepResource() bool { return c.Action == "Modify" && c.Replacement != "True" }

// changesStack reports whether the new version or role changes the stack itself, such as its outputs, parameters or
// tags. Call plan first.
func (p *planner) changesStack(role string) bool {
	outputs, err := p.eval.outputs()
	old, next := p.old, p.next
	// If the current version is not the stable one, even an identical template has work to do.
	return err != nil || p.stack.Stable != p.stack.Version || p.stack.Stable == "" || role != "" &&
		role != p.stack.Role ||
		!slices.Equal(outputs, old.Outputs) || !maps.Equal(old.Parameters, next.Parameters) ||
		!maps.Equal(old.Tags, next.Tags) || !slices.Equal(old.Topics, next.Topics) ||
		!maps.Equal(old.Triggers, next.Triggers) || old.Monitoring != next.Monitoring
}

func shownValue(v any) *string {
	if v == nil {
		return nil
	}
	text := template.Text(v)
	if len(text) > maxShownValue {
		text = `"(Truncated)"`
	}
	return &text
}

// contextOf returns the BeforeContext or AfterContext of a change.
func contextOf(spec *Spec) string {
	o := template.Object{"Properties": template.Object{}}
	if len(spec.Properties) > 0 {
		o["Properties"] = spec.Shown()
	}
	if spec.DeletionPolicy != "" {
		o["DeletionPolicy"] = spec.DeletionPolicy
	}
	if spec.UpdateReplacePolicy != "" {
		o["UpdateReplacePolicy"] = spec.UpdateReplacePolicy
	}
	return *shownValue(o)
}
