package stack

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// graph is the dependency graph of the template resources whose conditions are true.
type graph struct {
	order []string // each resource after those that it depends on
	specs map[string]*Spec
}

// graph builds the dependency graph, or returns one error that lists every unsupported feature. It must be called
// before e.connect.
func (e *evaluator) graph() (*graph, error) {
	problems := slices.Concat(e.UnknownFunctions("Conditions"), e.UnknownFunctions("Outputs"))
	enabled, invalid := e.enabled("Resources")
	g := &graph{specs: map[string]*Spec{}}
	for _, name := range enabled {
		problems = append(problems, e.UnknownFunctions("Resources", name)...)
		if e.typeOf(name) == nil {
			problems = append(problems, unknownType(name, e.TypeOf(name)))
			continue
		}
		spec, err := e.spec(name)
		invalid = cmp.Or(invalid, err)
		if err != nil { // the property names can still be checked
			spec = &Spec{Properties: template.Object{}}
			written, _ := e.Resource(name)["Properties"].(template.Object)
			for property := range written {
				spec.Properties[property] = template.Unknown
			}
		}
		g.specs[name] = spec
		problems = append(problems, e.check(name, spec)...)
		problems = append(problems, e.unknownAttributes("Resources", name)...)
	}
	_, err := e.outputs()
	problems = append(problems, e.unknownAttributes("Outputs")...)
	if err := cmp.Or(e.Refuse(problems), invalid, err); err != nil {
		return nil, err
	}
	return g, g.sort()
}

// check returns the unsupported parts of a resource declaration.
func (e *evaluator) check(name string, spec *Spec) (problems []template.Problem) {
	kind := e.typeOf(name)
	if kind.Check != nil {
		shown := *spec
		shown.Properties = spec.Shown()
		problems = kind.Check(e.Template, name, &shown)
		// Check the unmasked values too, but discard those messages, which could reveal secrets.
		if len(problems) == 0 && spec.Masked != nil && len(kind.Check(e.Template, name, spec)) > 0 {
			problems = []template.Problem{{Path: []string{"Properties"}, Message: "a value with NoEcho is not valid"}}
		}
	}
	problems = append(problems, e.find.Cloud.CheckPolicies(e.TypeOf(name), spec)...)
	checkPolicy := func(attribute, value string, allowed ...string) {
		if value != "" && !slices.Contains(allowed, value) && (value != policySnapshot || !kind.Snapshots) {
			problems = append(problems, template.Problem{
				Path: []string{attribute}, Message: errs.Clip(value) + " is not supported for " + e.TypeOf(name),
			})
		}
	}
	checkPolicy("DeletionPolicy", spec.DeletionPolicy, policyDelete, policyRetain, policyRetainExceptOnCreate)
	checkPolicy("UpdateReplacePolicy", spec.UpdateReplacePolicy, policyDelete, policyRetain)
	for i := range problems {
		problems[i].Path = append([]string{"Resources", name}, problems[i].Path...)
	}
	return problems
}

func (e *evaluator) sortedUses() []use {
	return slices.SortedFunc(maps.Keys(e.uses), func(a, b use) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.attribute, b.attribute))
	})
}

// unknownAttributes returns a problem for each attribute that the last declaration uses and that its type lacks.
func (e *evaluator) unknownAttributes(at ...string) (problems []template.Problem) {
	for _, u := range e.sortedUses() {
		kind := e.typeOf(u.name)
		if u.attribute != "" && kind != nil && (kind.HasAttribute == nil || !kind.HasAttribute(u.attribute)) {
			problems = append(problems, template.Problem{Path: at, Message: fmt.Sprintf(
				"Resource type %s does not support attribute {%s}", e.TypeOf(u.name), errs.Clip(u.attribute))})
		}
	}
	return problems
}

// sort fills g.order by topological sort, and rejects circular dependencies.
func (g *graph) sort() error {
	sorted := map[string]bool{}
	var visit func(name string, trail []string) error
	visit = func(name string, trail []string) error {
		if done, seen := sorted[name]; done {
			return nil
		} else if seen {
			return template.Invalid("Circular dependency between resources: [%s]",
				strings.Join(trail[slices.Index(trail, name):], ", "))
		}
		sorted[name] = false
		for _, other := range g.specs[name].DependsOn {
			if err := visit(other, append(trail, name)); err != nil {
				return err
			}
		}
		sorted[name], g.order = true, append(g.order, name)
		return nil
	}
	for _, name := range template.Names(g.specs) {
		if err := visit(name, nil); err != nil {
			return err
		}
	}
	return nil
}

// difference is what has changed in the declaration of a resource.
type difference struct {
	properties []string
	replacing  []string // the properties whose change requires replacement
	attributes []string // "Tags", "Metadata" and the policies
}

func compare(kind *Type, before, after *Spec) (d difference) {
	for _, name := range template.Names(before.Properties, after.Properties) {
		if template.Equal(before.Properties[name], after.Properties[name]) {
			continue
		}
		d.properties = append(d.properties, name)
		if kind.Replaces != nil && kind.Replaces(name, before, after) {
			d.replacing = append(d.replacing, name)
		}
	}
	same := map[string]bool{
		"Tags":                maps.Equal(before.Tags, after.Tags),
		"Metadata":            template.Equal(before.Metadata, after.Metadata),
		"CreationPolicy":      template.Equal(before.CreationPolicy, after.CreationPolicy),
		"UpdatePolicy":        template.Equal(before.UpdatePolicy, after.UpdatePolicy),
		"DeletionPolicy":      before.DeletionPolicy == after.DeletionPolicy,
		"UpdateReplacePolicy": before.UpdateReplacePolicy == after.UpdateReplacePolicy,
	}
	d.attributes = slices.DeleteFunc(template.Names(same), func(name string) bool { return same[name] })
	return d
}

// physical reports whether the change concerns the physical resource.
func (d *difference) physical() bool {
	return len(d.properties) > 0 || slices.Contains(d.attributes, "Tags")
}
