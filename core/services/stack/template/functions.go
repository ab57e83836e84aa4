package template

import (
	"encoding/base64"
	"encoding/json"
	"math/big"
	"net/netip"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// usage maps each supported intrinsic function to its error message for invalid arguments.
var usage = map[string]string{
	"Ref":        "every Ref object must have a single String value.",
	"Fn::Base64": "every Fn::Base64 object must have a String-typed value.",
	"Fn::Cidr": "Fn::Cidr requires a CIDR block, a count from 1 to 256, and a number of host bits with which that " +
		"many blocks fit.",
	"Fn::FindInMap": "every Fn::FindInMap object requires three parameters, the map name, map key and the attribute " +
		"for return value",
	"Fn::GetAtt": "every Fn::GetAtt object requires two non-empty parameters, the resource name and the resource " +
		"attribute",
	"Fn::GetAZs":         "every Fn::GetAZs object must have a single String value.",
	"Fn::GetStackOutput": "Fn::GetStackOutput requires an object with StackName and OutputName.",
	"Fn::ImportValue":    "the attribute in Fn::ImportValue must be a string or a function that returns a string",
	"Fn::Join": "every Fn::Join object requires two parameters, (1) a string delimiter and (2) a list of strings to " +
		"be joined or a function that returns a list of strings (such as Fn::GetAZs) to be joined.",
	"Fn::Length": "Fn::Length requires a list.",
	"Fn::Select": "Fn::Select requires a list argument with two elements: an integer index and a list",
	"Fn::Split": "every Fn::Split object requires two parameters, (1) a string delimiter and (2) a string to be " +
		"split or a function that returns a string to be split.",
	"Fn::Sub": "One or more Fn::Sub intrinsic functions don't specify expected arguments. Specify a string as first " +
		"argument, and an optional second argument to specify a mapping of values to replace in the string",
	"Fn::ToJsonString": "Fn::ToJsonString requires an object or a list.",

	"Fn::And":    "every Fn::And object requires a list of at least 2 and at most 10 boolean parameters.",
	"Fn::Equals": "every Fn::Equals object requires a list of 2 string parameters.",
	"Fn::If":     "Fn::If requires a list argument with three elements",
	"Fn::Not":    "every Fn::Not object requires one boolean parameter",
	"Fn::Or":     "every Fn::Or object requires a list of at least 2 and at most 10 boolean parameters.",

	"Fn::Contains":         "Fn::Contains requires a list of strings and a string.",
	"Fn::EachMemberEquals": "Fn::EachMemberEquals requires a list of strings and a string.",
	"Fn::EachMemberIn":     "Fn::EachMemberIn requires two lists of strings.",
	"Fn::RefAll":           "Fn::RefAll requires a parameter type, and is only for Rules.",
	"Fn::ValueOf":          "Fn::ValueOf requires a parameter and an attribute, and is only for Rules.",
	"Fn::ValueOfAll":       "Fn::ValueOfAll requires a parameter type and an attribute, and is only for Rules.",
}

func invalidUse(function string) error {
	if usage[function] == "" {
		return Invalid("Template Error: Encountered unsupported function: %s", errs.Clip(function))
	}
	return Invalid("Template error: %s", usage[function])
}

// call applies a function to an argument that has not been evaluated.
func (s *Scope) call(name string, argument any) (any, error) {
	switch name { // these evaluate their own arguments
	case "Fn::If":
		return s.evalIf(List(argument))
	case "Fn::Select":
		return s.selectItem(List(argument))
	case "Fn::Sub":
		return s.substitute(List(argument))
	}
	if name == "Fn::Join" {
		argument = joinLiterals(argument)
	}
	v, err := s.eval(argument)
	// If any part of the argument is unknown or masked (Opaque), so is the result.
	if o := OpaqueIn(v); err != nil || o != "" {
		return o, err
	}
	switch v := v.(type) {
	case []any:
		return s.callWithList(name, v)
	case Object:
		if name == "Fn::ToJsonString" {
			return Text(v), nil
		}
		if name == "Fn::GetStackOutput" && v["StackName"] != nil && v["OutputName"] != nil {
			return s.lookup(name, Text(v["StackName"]), Text(v["OutputName"]), Text(v["Region"]), Text(v["RoleArn"]))
		}
		return nil, invalidUse(name)
	}
	return s.callWithText(name, Text(v))
}

func (s *Scope) callWithText(name, text string) (any, error) {
	switch {
	case name == "Ref":
		return s.reference(text, "")
	case name == "Fn::GetAtt":
		resource, attribute, _ := strings.Cut(text, ".")
		return s.callWithList(name, []any{resource, attribute})
	case name == "Fn::Base64":
		// Resolve {{resolve:ssm:...}} now, because the encoding would hide it.
		v, err := s.resolvePlain(text)
		if text, known := v.(string); known {
			v = base64.StdEncoding.EncodeToString([]byte(text))
		}
		return v, err
	case name == "Fn::GetAZs", name == "Fn::ImportValue", name == "Fn::RefAll" && s.section == "Rules":
		return s.lookup(name, text)
	}
	return nil, invalidUse(name)
}

// leadingScalars returns the leading scalars of list as strings, stopping at the first non-scalar.
func leadingScalars(list []any) (out []string) {
	for _, item := range list {
		text, ok := Scalar(item)
		if !ok {
			break
		}
		out = append(out, text)
	}
	return out
}

func (s *Scope) callWithList(name string, args []any) (any, error) {
	text := leadingScalars(args)
	switch pair := len(args) == 2 && len(text) == 2; {
	case name == "Fn::GetAtt" && pair && text[0] != "" && text[1] != "":
		return s.reference(text[0], text[1])
	case name == "Fn::Split" && pair && text[0] != "":
		return s.split(text[0], text[1])
	case name == "Fn::Join" && len(args) == 2 && len(text) == 1:
		return s.join(text[0], List(args[1]))
	case name == "Fn::Join" && len(args) == 1 && len(text) == 1: // the list was AWS::NoValue
		return "", nil
	case name == "Fn::FindInMap" && len(args) <= 4 && len(text) == 3:
		return s.findInMap(text, args[3:])
	case name == "Fn::Cidr" && len(args) == 3 && len(text) == 3:
		return subnets(text[0], text[1], text[2])
	case name == "Fn::Length":
		return json.Number(strconv.Itoa(len(args))), nil
	case name == "Fn::ToJsonString":
		return Text(args), nil
	case (name == "Fn::ValueOf" || name == "Fn::ValueOfAll") && pair && s.section == "Rules":
		return s.valueOf(name, text[0], text[1])
	}
	return predicate(name, args)
}

// predicate applies a function whose result is a boolean.
func predicate(name string, args []any) (any, error) {
	// subset treats a scalar as a list of one. So subset(args, true) means all are true, and subset(true, args) that
	// any is.
	logical := len(args) > 0 && len(args) <= 10 && subset(args, []any{true, false})
	switch {
	case name == "Fn::Not" && logical && len(args) == 1:
		return subset(args, false), nil
	case name == "Fn::And" && logical:
		return subset(args, true), nil
	case name == "Fn::Or" && logical:
		return subset(true, args), nil
	case name == "Fn::Equals" && len(args) == 1: // the other is AWS::NoValue
		return Text(args[0]) == "", nil
	case len(args) != 2:
	case name == "Fn::Equals" && len(leadingScalars(args)) == 2:
		return Equal(args[0], args[1]), nil
	case name == "Fn::Contains":
		return subset(args[1], args[0]), nil
	case name == "Fn::EachMemberEquals", name == "Fn::EachMemberIn":
		return subset(args[0], args[1]), nil
	}
	return nil, invalidUse(name)
}

// subset reports whether each item of some is an item of all.
func subset(some, all any) bool {
	has := map[string]bool{}
	for _, item := range List(all) {
		has[Text(item)] = true
	}
	for _, item := range List(some) {
		if !has[Text(item)] {
			return false
		}
	}
	return true
}

// evalIf implements Fn::If. It evaluates only the selected branch.
func (s *Scope) evalIf(args []any) (any, error) {
	if len(args) != 3 {
		return nil, invalidUse("Fn::If")
	}
	name := Text(args[0])
	if s.Section("Conditions")[name] == nil {
		return nil, Invalid("Template error: unresolved condition dependency %s in Fn::If", errs.Clip(name))
	}
	if holds, err := s.Condition(name); err != nil {
		return nil, err
	} else if holds {
		return s.eval(args[1])
	}
	return s.eval(args[2])
}

func (s *Scope) selectItem(args []any) (any, error) {
	if len(args) != 2 {
		return nil, invalidUse("Fn::Select")
	}
	index, err := s.eval(args[0])
	if err != nil {
		return nil, err
	}
	items, err := s.evalInPlace(args[1])
	if _, opaque := items.(Opaque); err != nil || opaque || OpaqueIn(index) != "" {
		return OpaqueIn([]any{index, items}), err
	}
	list, isList := items.([]any)
	switch n, err := strconv.Atoi(Text(index)); {
	case err != nil || !isList:
		return nil, invalidUse("Fn::Select")
	case n < 0 || n >= len(list):
		return nil, Invalid("Template error: Fn::Select cannot select nonexistent value at index %d", n)
	default:
		return list[n], nil
	}
}

// evalInPlace is like eval, but AWS::NoValue keeps its place in a literal list.
func (s *Scope) evalInPlace(v any) (_ any, err error) {
	written, ok := v.([]any)
	if !ok {
		return s.eval(v)
	}
	list := make([]any, len(written))
	for i := 0; i < len(list) && err == nil; i++ {
		list[i], err = s.eval(written[i])
	}
	return list, err
}

func (s *Scope) split(delimiter, text string) (any, error) {
	// Charge the template's size budget before allocating the list.
	if err := s.left.spend(32*strings.Count(text, delimiter), 0); err != nil {
		return nil, err
	}
	var list []any
	for item := range strings.SplitSeq(text, delimiter) {
		list = append(list, item)
	}
	return list, nil
}

func (s *Scope) join(delimiter string, items []any) (any, error) {
	parts := leadingScalars(items)
	if len(parts) != len(items) {
		return nil, invalidUse("Fn::Join")
	}
	if err := s.left.spend(len(delimiter)*len(parts), 0); err != nil {
		return nil, err
	}
	var all []string
	for i, part := range parts {
		if i > 0 {
			all = append(all, delimiter)
		}
		all = append(all, part)
	}
	return concatenate(all)
}

func (s *Scope) findInMap(path []string, options []any) (any, error) {
	if v := Member(s.Section("Mappings"), path...); v != nil {
		return v, nil
	}
	if len(options) > 0 {
		return Member(options[0], "DefaultValue"), nil
	}
	return nil, Invalid("Template error: Unable to get mapping for %.256s", strings.Join(path, "::"))
}

// substitute implements Fn::Sub.
func (s *Scope) substitute(args []any) (any, error) {
	text := leadingScalars(args)
	if len(text) != 1 || len(args) > 2 {
		return nil, invalidUse("Fn::Sub")
	}
	declared, _ := args[len(args)-1].(Object)
	variables, err := mapChildren(declared, s.eval)
	if err != nil {
		return nil, err
	}
	var parts []string
	var opaque Opaque
	for rest := text[0]; ; {
		before, after, _ := strings.Cut(rest, "${")
		name, after, closed := strings.Cut(after, "}")
		if !closed && opaque != "" {
			return opaque, nil
		} else if !closed {
			return concatenate(append(parts, rest))
		}
		v := Member(variables, strings.TrimSpace(name))
		if literal, escaped := strings.CutPrefix(name, "!"); escaped {
			v = "${" + literal + "}"
		} else if declared[strings.TrimSpace(name)] == nil {
			resource, attribute, _ := strings.Cut(strings.TrimSpace(name), ".")
			if v, err = s.reference(resource, attribute); err != nil {
				return nil, err
			}
		}
		value, isScalar := Scalar(v)
		o, isOpaque := v.(Opaque)
		if !isScalar && !isOpaque && v != nil {
			return nil, Invalid("Template error: variable %s in Fn::Sub expression does not resolve to a string",
				errs.Clip(name))
		}
		if err := s.left.spend(4+len(before)+len(value), 0); err != nil {
			return nil, err
		}
		parts = append(parts, before, value)
		// max prefers Unknown to Hidden, and either to "".
		opaque, rest = max(opaque, o), after
	}
}

// subnets implements Fn::Cidr.
func subnets(block, count, hostBits string) (any, error) {
	prefix, err := netip.ParsePrefix(block)
	n, _ := strconv.Atoi(count)
	bits, _ := strconv.Atoi(hostBits)
	length := prefix.Addr().BitLen() - bits
	if err != nil || n < 1 || bits < 1 || length < prefix.Bits() || n > 1<<min(8, length-prefix.Bits()) {
		return nil, invalidUse("Fn::Cidr")
	}
	raw := prefix.Masked().Addr().AsSlice()
	next, step := new(big.Int).SetBytes(raw), new(big.Int).Lsh(big.NewInt(1), uint(bits))
	list := make([]any, n)
	for i := range list {
		address, _ := netip.AddrFromSlice(next.FillBytes(raw))
		list[i] = netip.PrefixFrom(address, length).String()
		next.Add(next, step)
	}
	return list, nil
}

// valueOf returns an attribute of the resources that a parameter names, or of all resources of a type.
func (s *Scope) valueOf(function, subject, attribute string) (_ any, err error) {
	kind, ids := s.Parameter(subject).Type().Item, s.Values[subject]
	if function == "Fn::ValueOfAll" {
		kind = subject
		if ids, err = s.lookup("Fn::RefAll", kind); err != nil {
			return nil, err
		}
	}
	of := func(id any) (any, error) { return s.lookup("Fn::ValueOf", kind, Text(id), attribute) }
	if _, several := ids.([]any); several {
		return mapChildren(ids, of)
	}
	return of(ids)
}
