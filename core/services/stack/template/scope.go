package template

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

const (
	// MaxValueBytes is the maximum [Size] of the result of [Scope.Evaluate].
	MaxValueBytes = 512 << 10
	// maxWork is the maximum size of all values that a Scope makes, intermediate ones included.
	maxWork = 32 << 20
)

// Scope evaluates the functions of a template. It is not safe for concurrent use.
type Scope struct {
	*Template
	// Values holds the parameters and the pseudo parameters.
	Values Object
	// Attribute returns an attribute of a resource, or its Ref for the attribute "". If nil, all are Unknown.
	Attribute func(resource, attribute string) (any, error)
	// Lookup resolves the functions that need data from outside the template. If nil, the result is Unknown. The
	// functions and their arguments are:
	//
	//	Fn::GetAZs          region, which may be empty
	//	Fn::ImportValue     name of the export
	//	Fn::GetStackOutput  stack, output, region, role; the last two may be empty
	//	Fn::RefAll          type of parameters
	//	Fn::ValueOf         type of parameters, id, attribute
	//	ssm                 name of a parameter, perhaps with :VERSION
	Lookup func(function string, args ...string) (any, error)
	// Used, if set, is called for each parameter and each resource that an evaluation reads.
	Used func(name, attribute string)
	// Mask makes the secret parameters Hidden. By default, these are the parameters with NoEcho.
	Mask   bool
	Secret func(parameter string) bool

	section    string // section that is being evaluated
	conditions map[string]*bool
	left       allowance
	depth      int
	readSecret bool // whether the current condition or assertion has read a secret parameter
}

// NewScope returns a scope with the values of the parameters and pseudo parameters.
func NewScope(t *Template, values Object) *Scope {
	noEcho := func(name string) bool { return t.Parameter(name).NoEcho() }
	return &Scope{Template: t, Values: values, Secret: noEcho, conditions: map[string]*bool{}, left: maxWork}
}

// Evaluate returns a value of a section with its functions applied, and its dynamic references to plain parameters
// resolved. References to secrets are left unchanged; see [Resolve].
func (s *Scope) Evaluate(section string, v any) (any, error) {
	s.section = section
	v, err := s.eval(v)
	if err != nil {
		return nil, err
	}
	if v, err = s.resolvePlain(v); err == nil && Size(v) > MaxValueBytes {
		return nil, formatError("A member of %s is larger than %d bytes.", section, MaxValueBytes)
	}
	return v, err
}

// Enabled reports whether the declaration of a resource or an output has no condition, or one that is true.
func (s *Scope) Enabled(declaration any) (bool, error) {
	if name := Member(declaration, "Condition"); name != nil {
		return s.Condition(Text(name))
	}
	return true, nil
}

// Condition returns the value of a condition.
func (s *Scope) Condition(name string) (bool, error) {
	if value, seen := s.conditions[name]; value != nil {
		return *value, nil
	} else if seen {
		return false, formatError("Circular dependency between conditions: [%s]", errs.Clip(name))
	}
	expression := s.Section("Conditions")[name]
	if expression == nil {
		return false, formatError("Unresolved dependencies [%s]. Cannot reference a condition that is not declared.",
			errs.Clip(name))
	}
	// nil marks a condition that is being evaluated, to detect cycles.
	s.conditions[name] = nil
	inner := *s // a condition has the same value in every evaluation
	inner.section, inner.Mask, inner.Used, inner.Lookup = "Conditions", false, nil, nil
	value, err := inner.evalBool(expression)
	s.left = inner.left
	if err != nil {
		delete(s.conditions, name)
		return false, err
	}
	s.conditions[name] = &value
	return value, nil
}

// SecretFailure returns a generic error to use in place of one that might quote a secret.
func SecretFailure() error {
	return Invalid("Template error: a function has failed on a value with NoEcho.")
}

func (s *Scope) evalBool(expression any) (bool, error) {
	s.readSecret = false
	v, err := s.eval(expression)
	if err != nil && s.readSecret && errs.KindOf(err) == errs.Invalid {
		return false, SecretFailure()
	}
	if text := Text(v); err != nil || text == "true" || text == "false" {
		return text == "true", err
	}
	return false, formatError("Conditions can only be boolean operations on parameters and other conditions")
}

// CheckRules returns an error if an assertion of the section Rules does not hold.
func (s *Scope) CheckRules() error {
	s.section = "Rules"
	for _, name := range Names(s.Section("Rules")) {
		rule := s.Section("Rules")[name]
		if condition := Member(rule, "RuleCondition"); condition != nil {
			if applies, err := s.evalBool(condition); err != nil {
				return err
			} else if !applies {
				continue
			}
		}
		for _, a := range List(Member(rule, "Assertions")) {
			if holds, err := s.evalBool(Member(a, "Assert")); err != nil {
				return err
			} else if !holds {
				return Invalid("Parameter validation failed: assertion error in rule %s: %.1024s", errs.Clip(name),
					Text(Member(a, "AssertDescription")))
			}
		}
	}
	return nil
}

// callOf returns the name and the argument of a function, or "" if v is not an intrinsic function call.
func callOf(v any) (name string, argument any) {
	if o, _ := v.(Object); len(o) == 1 {
		for name, argument := range o {
			if name == "Ref" || strings.HasPrefix(name, "Fn::") {
				return name, argument
			}
		}
	}
	return "", nil
}

func (s *Scope) eval(v any) (any, error) {
	s.depth++
	defer func() { s.depth-- }()
	text, _ := v.(string)
	if err := s.left.spend(4+len(text), s.depth/4); err != nil { // conditions may refer to conditions
		return nil, err
	}
	if name, ok := Member(v, "Condition").(string); ok && (s.section == "Conditions" || s.section == "Rules") {
		return s.Condition(name)
	}
	name, argument := callOf(v)
	if name == "" {
		return mapChildren(v, s.eval)
	}
	result, err := s.call(name, argument)
	if err != nil {
		return nil, err
	}
	return result, s.left.spend(Size(result), 0)
}

// reference returns a parameter, or the Ref or an attribute of a resource.
func (s *Scope) reference(name, attribute string) (any, error) {
	if name == "AWS::NoValue" {
		return nil, nil
	}
	if s.Used != nil {
		s.Used(name, attribute)
	}
	if v, ok := s.Values[name]; ok && attribute == "" {
		s.readSecret = s.readSecret || s.Secret(name)
		if s.Mask && s.Secret(name) {
			return Hidden, nil
		}
		return v, nil
	}
	if s.Resource(name) == nil && attribute != "" {
		return nil, Invalid("Template error: instance of Fn::GetAtt references undefined resource %s", errs.Clip(name))
	}
	if s.Resource(name) == nil || s.section != "Resources" && s.section != "Outputs" {
		return nil, unresolved(name, s.section)
	}
	switch enabled, err := s.Enabled(s.Resource(name)); {
	case err != nil:
		return nil, err
	case !enabled:
		return nil, unresolved(name, s.section)
	case s.Attribute == nil:
		return Unknown, nil
	}
	v, err := s.Attribute(name, attribute)
	if err != nil {
		return nil, err
	}
	return v, RejectReferences(v, "a return value of resource "+name)
}

func (s *Scope) lookup(function string, args ...string) (any, error) {
	if s.Lookup == nil {
		return Unknown, nil
	}
	if err := s.left.spend(Size(args), 0); err != nil {
		return nil, err
	}
	v, err := s.Lookup(function, args...)
	if err != nil {
		return nil, err
	}
	return v, RejectReferences(v, "the result of "+function+" "+args[0])
}
