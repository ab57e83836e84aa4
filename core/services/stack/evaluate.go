package stack

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

const (
	// maxStackBytes is the maximum size of the evaluated declarations of a stack.
	maxStackBytes = 4 << 20
	// maxLookups limits the distinct values outside the stack that a template may look up.
	maxLookups = 1000
)

// Policies for deleted and replaced resources.
const (
	policyDelete               = "Delete"
	policyRetain               = "Retain"
	policyRetainExceptOnCreate = "RetainExceptOnCreate"
	policySnapshot             = "Snapshot"
)

// finder caches lookups, so that all resources get the same value.
type finder struct {
	*Service
	importer *Stack // if not nil, it is recorded as an importer of the exports that are found
	found    map[string]any
}

func (s *Service) newFinder() *finder { return &finder{Service: s, found: map[string]any{}} }

func (f *finder) lookup(ctx context.Context, who iam.Principal, function string, args ...string) (v any, err error) {
	key := function + "\x00" + strings.Join(args, "\x00")
	switch known, ok := f.found[key]; {
	case ok:
		return known, nil
	case len(f.found) >= maxLookups:
		return nil, template.Invalid("A template may refer to at most %d values outside its stack.", maxLookups)
	case function == "Fn::ImportValue":
		v, err = f.importValue(ctx, who.AccountID, args[0], f.importer)
	case function == "Fn::GetStackOutput":
		v, err = f.stackOutput(ctx, who, args[0], args[1], args[2], args[3])
	default:
		v, err = f.Cloud.Lookup(ctx, who, function, args...)
	}
	if err == nil {
		f.found[key] = v
	}
	return v, err
}

// evaluator evaluates the template of a stack version. Until connect is called, resource attributes and external
// lookups evaluate to template.Unknown.
type evaluator struct {
	*template.Scope
	find    *finder
	stack   *Stack
	version *Version
	spent   map[string]int // bytes of each evaluated declaration
	total   int

	// The references, imports and use of secrets in the declaration being evaluated.
	uses    map[use]bool
	imports map[string]bool
	secret  bool
}

// use is a reference to a parameter, to a resource, or to an attribute of a resource.
type use struct{ name, attribute string }

func (s *Service) newEvaluator(st *Stack, v *Version) *evaluator {
	values := template.Object{
		"AWS::AccountId": st.Account, "AWS::Partition": "aws", "AWS::Region": s.Region, "AWS::StackId": st.ARN,
		"AWS::StackName": st.Name, "AWS::URLSuffix": "amazonaws.com",
		"AWS::NotificationARNs": opt.Map(v.Topics, func(topic string) any { return topic }),
	}
	for name, a := range v.Parameters {
		values[name] = v.parsed.Parameter(name).Value(cmp.Or(a.Resolved, a.Value))
	}
	e := &evaluator{Scope: template.NewScope(v.parsed, values), find: s.newFinder(), version: v,
		stack: st, spent: map[string]int{}}
	e.reset()
	e.Secret = func(name string) bool { return v.Parameters[name].NoEcho }
	e.Used = func(name, attribute string) {
		e.uses[use{name, attribute}] = true
		e.secret = e.secret || v.Parameters[name].NoEcho
	}
	return e
}

func (e *evaluator) reset() { e.uses, e.imports, e.secret = map[use]bool{}, map[string]bool{}, false }

// connect gives intrinsic functions access to state outside the template. physical returns the resource that has an
// attribute, or nil if the attribute is not yet known.
func (e *evaluator) connect(ctx context.Context, who iam.Principal, physical func(use) *Physical) {
	e.Lookup = func(function string, args ...string) (any, error) {
		if function == "Fn::ImportValue" {
			e.imports[args[0]] = true
		}
		return e.find.lookup(ctx, who, function, args...)
	}
	live := map[string]template.Object{}
	e.Attribute = func(name, attribute string) (any, error) {
		p := physical(use{name, attribute})
		if p == nil {
			return template.Unknown, nil
		}
		// Live attributes are read from the resource itself, once per call of connect.
		if kind := e.typeOf(name); slices.Contains(kind.Live, attribute) && live[name] == nil {
			r := newRequest(who, e.stack, &Resource{LogicalID: name, Type: e.TypeOf(name)}, &Physical{State: p.State})
			if _, err := kind.Read(ctx, r); transient(err) { // after other errors, fall back to the stored value
				return nil, err
			}
			live[name] = r.Attributes
		}
		secret := slices.Contains(p.Confidential, attribute)
		e.secret = e.secret || secret
		switch {
		case secret && e.Mask:
			return template.Hidden, nil
		case live[name][attribute] != nil:
			return live[name][attribute], nil
		case p.Attributes[attribute] != nil:
			return p.Attributes[attribute], nil
		// The empty attribute stands for Ref.
		case attribute == "":
			return p.ID, nil
		}
		return nil, template.Invalid("Attribute '%s' does not exist for resource %s", errs.Clip(attribute), name)
	}
}

// evaluate returns the value of an expression, and a copy with secrets masked. The error reveals no secret.
func (e *evaluator) evaluate(section string, expression any) (v, masked any, err error) {
	// Evaluate with masking first. The callbacks set e.secret if a second, unmasked pass is needed.
	e.Mask, e.secret = true, false
	masked, err = e.Evaluate(section, expression)
	e.Mask = false
	if err != nil || !e.secret {
		return masked, masked, err
	}
	if v, err = e.Evaluate(section, expression); err != nil && !transient(err) {
		err = template.SecretFailure()
	}
	return v, masked, err
}

// spec evaluates the declaration of a resource.
func (e *evaluator) spec(name string) (*Spec, error) {
	e.reset()
	v, masked, err := e.evaluate("Resources", e.Resource(name))
	if err != nil {
		return nil, err
	}
	size := template.Size(v)
	if e.secret { // both forms are stored
		size += template.Size(masked)
	}
	// A resource may be evaluated repeatedly, so replace its earlier size in the total.
	if e.total, e.spent[name] = e.total+size-e.spent[name], size; e.total > maxStackBytes {
		return nil, template.Invalid("The resources of a stack may have at most %d bytes of properties.", maxStackBytes)
	}
	d := v.(template.Object)
	properties, ok := d["Properties"].(template.Object)
	if !ok && d["Properties"] != nil {
		return nil, template.Invalid("Template format error: [/Resources/%s] Properties must be an object.", name)
	}
	spec := &Spec{
		Properties: properties, Metadata: d["Metadata"], CreationPolicy: d["CreationPolicy"],
		UpdatePolicy: d["UpdatePolicy"], Imports: template.Names(e.imports),
		DeletionPolicy:      template.Text(template.Member(masked, "DeletionPolicy")),
		UpdateReplacePolicy: template.Text(template.Member(masked, "UpdateReplacePolicy")),
	}
	if e.secret {
		spec.Masked, _ = template.Member(masked, "Properties").(template.Object)
	}
	if kind := e.typeOf(name); kind != nil && kind.Tagged {
		spec.Tags = e.version.Tags
	}
	dependencies := map[string]bool{}
	for _, other := range template.List(d["DependsOn"]) {
		e.uses[use{name: template.Text(other)}] = true
	}
	for u := range e.uses {
		if enabled, _ := e.Enabled(e.Resource(u.name)); enabled && e.Resource(u.name) != nil {
			dependencies[u.name] = true
		}
	}
	spec.DependsOn = template.Names(dependencies)
	return spec, nil
}

func (e *evaluator) typeOf(name string) *Type { return e.find.Cloud.Type(e.TypeOf(name)) }

// enabled returns the names of the entries in a template section whose conditions hold.
func (e *evaluator) enabled(section string) (list []string, _ error) {
	for _, name := range template.Names(e.Section(section)) {
		if ok, err := e.Enabled(e.Section(section)[name]); err != nil {
			return nil, err
		} else if ok {
			list = append(list, name)
		}
	}
	return list, nil
}

var exportName = regexp.MustCompile(`^[A-Za-z0-9:-]{1,255}$`)

// outputs evaluates the outputs.
func (e *evaluator) outputs() (list []Output, _ error) {
	e.reset()
	enabled, err := e.enabled("Outputs")
	size := 0
	for _, key := range enabled {
		v, masked, err := e.evaluate("Outputs", e.Section("Outputs")[key])
		if err != nil {
			return nil, err
		}
		value, export := template.Member(v, "Value"), template.Member(masked, "Export", "Name")
		_, isScalar := template.Scalar(value)
		switch size += template.Size(v); {
		case size > template.MaxValueBytes:
			return nil, template.Invalid("The outputs of a stack may have at most %d bytes.", template.MaxValueBytes)
		case !isScalar && value != template.Unknown:
			return nil, template.Invalid("Template format error: The Value field of every Outputs member must "+
				"evaluate to a String: %s", key)
		case template.Member(v, "Export") != nil && !exportName.MatchString(template.Text(export)):
			return nil, template.Invalid("Template format error: Output %s is malformed. The Name field of Export must "+
				"have only letters, digits, colons and hyphens, and must not depend on any resources.", key)
		}
		list = append(list, Output{
			Key: key, Value: template.Text(value), Export: template.Text(export),
			Description: template.Text(template.Member(v, "Description")), Secret: e.secret,
		})
	}
	return list, err
}
