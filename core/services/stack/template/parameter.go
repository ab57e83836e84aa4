package template

import (
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

const maxParameterBytes = 4096

// Parameter is the declaration of a parameter.
type Parameter Object

// Parameter returns the declaration of a parameter, or nil.
func (t *Template) Parameter(name string) Parameter {
	p, _ := t.Section("Parameters")[name].(Object)
	return p
}

// ParameterType is the parsed type of a parameter.
type ParameterType struct {
	Item    string // "String", "Number", or a type such as "AWS::EC2::VPC::Id"
	List    bool   // the value is a comma-separated list
	FromSSM bool   // the given value is the name of an SSM parameter that holds the real value
}

// Type returns the type of the parameter.
func (p Parameter) Type() (t ParameterType) {
	t.Item, t.FromSSM = strings.CutPrefix(Text(p["Type"]), "AWS::SSM::Parameter::Value<")
	t.Item, t.List = strings.CutPrefix(strings.TrimRight(t.Item, ">"), "List<")
	if t.Item == "CommaDelimitedList" {
		t.Item, t.List = "String", true
	}
	return t
}

// NoEcho reports whether the value is a secret.
func (p Parameter) NoEcho() bool {
	value, _ := p.noEcho()
	return value
}

// noEcho parses NoEcho. It accepts YAML 1.1 booleans in both dialects, because hiding a value changes no resource.
func (p Parameter) noEcho() (value, valid bool) {
	text := strings.ToLower(Text(p["NoEcho"]))
	if text == "" || text == "true" || text == "false" {
		return text == "true", true
	}
	return booleanWord(text)
}

// Value returns the result of Ref for a raw parameter value: a string, or a list of strings.
func (p Parameter) Value(text string) any {
	if !p.Type().List {
		return text
	}
	var list []any
	for item := range strings.SplitSeq(text, ",") {
		list = append(list, strings.TrimSpace(item))
	}
	return list
}

func (t *Template) checkParameter(parameter string, p Object) error {
	if p["Type"] == nil {
		return formatError("Every Parameters object must contain a Type member.")
	}
	if item := Parameter(p).Type().Item; item != "String" && item != "Number" && !strings.HasPrefix(item, "AWS::") {
		return formatError("Unrecognized parameter type: %s", errs.Clip(Text(p["Type"])))
	}
	if member := unknownMember(p, "Type", "Default", "Description", "ConstraintDescription", "NoEcho", "AllowedValues",
		"AllowedPattern", "MinLength", "MaxLength", "MinValue", "MaxValue"); member != "" {
		return Invalid("Invalid template parameter property '%s'", member)
	}
	for _, name := range []string{"Type", "NoEcho", "MinLength", "MaxLength", "MinValue", "MaxValue"} {
		if !isShortScalar(p[name]) {
			return formatError("Every %s member must be a string of at most 255 bytes.", name)
		}
	}
	if _, valid := Parameter(p).noEcho(); !valid && t.dialect == YAML11 {
		return formatError("NoEcho of parameter %s must be true or false.", parameter)
	}
	if _, ok := Scalar(p["Default"]); !ok && p["Default"] != nil {
		return formatError("Every Default member must be a string.")
	}
	return nil
}

// Check returns an error if a given value breaks a constraint. The error does not show the value. steps accumulates the
// cost of AllowedPattern matching across the template's parameters.
func (p Parameter) Check(name, text string, steps *int) error {
	if len(text) > maxParameterBytes {
		return Invalid("Parameter '%s' must contain at most %d bytes", name, maxParameterBytes)
	}
	pattern, err := compilePattern(Text(p["AllowedPattern"]), steps)
	if err != nil {
		return formatError("The AllowedPattern of parameter '%s' is not supported: %s", name, errs.Clip(err.Error()))
	}
	allowed, description := map[string]bool{}, Text(p["ConstraintDescription"])
	for _, v := range List(p["AllowedValues"]) {
		allowed[Text(v)] = true
	}
	for _, item := range List(p.Value(text)) {
		must := p.brokenBound(Text(item))
		// For a list, AllowedValues may name the items or the whole value.
		if len(allowed) > 0 && !allowed[Text(item)] && !allowed[text] {
			must = "be one of AllowedValues"
		} else if !pattern.matches(Text(item)) {
			must = "match pattern " + Text(p["AllowedPattern"])
		}
		if pattern.exhausted() {
			return formatError("The AllowedPattern of parameter '%s' takes too many steps for this value.", name)
		}
		if must != "" && description != "" {
			return Invalid("Parameter %s failed to satisfy constraint: %.4000s", name, description)
		} else if must != "" {
			return Invalid("Parameter '%s' must %.4000s", name, must)
		}
	}
	return nil
}

// brokenBound describes the constraint that an item violates, or returns "" if the item is within its bounds.
func (p Parameter) brokenBound(item string) string {
	bound := func(name string) float64 { return number(Text(p[name])) } // NaN compares as false
	switch n, length := number(item), float64(utf8.RuneCountInString(item)); {
	case p.Type().Item == "Number" && math.IsNaN(n):
		return "be a number."
	case n < bound("MinValue"):
		return "be a number not less than " + Text(p["MinValue"])
	case n > bound("MaxValue"):
		return "be a number not greater than " + Text(p["MaxValue"])
	case length < bound("MinLength"):
		return "contain at least " + Text(p["MinLength"]) + " characters"
	case length > bound("MaxLength"):
		return "contain at most " + Text(p["MaxLength"]) + " characters"
	}
	return ""
}

func number(text string) float64 {
	if len(text) <= 64 {
		if n, err := strconv.ParseFloat(text, 64); err == nil && !math.IsInf(n, 0) {
			return n
		}
	}
	return math.NaN()
}
