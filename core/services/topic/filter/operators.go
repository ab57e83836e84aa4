package filter

import (
	"math"
	"net/netip"
	"slices"
	"strings"
)

// test matches a string, a float64, a bool or nil. Work beyond a simple comparison is deducted from steps.
type test func(value any, steps *int) bool

var operators = []string{
	"anything-but", "cidr", "equals-ignore-case", "exists", "numeric", "prefix", "suffix", "wildcard",
}

// isTest reports whether an item of a list is a test, rather than an alternative of $or.
func isTest(item any) bool {
	o, ok := item.(object)
	return !ok || slices.ContainsFunc(operators, func(name string) bool { return o[name] != nil })
}

func parseLeaf(items []any) (*Policy, error) {
	if len(items) == 0 {
		return nil, fault("Empty arrays are not allowed")
	}
	p := new(Policy)
	for _, item := range items {
		switch v := item.(type) {
		case []any:
			return nil, fault("Match value must be String, number, true, false, or null")
		case object:
			if len(v) != 1 {
				return nil, fault("Only one key allowed in match expression")
			}
			for name, operand := range v {
				t, err := parseOperator(name, operand)
				if err != nil {
					return nil, err
				}
				p.tests, p.absent = append(p.tests, t), p.absent || name == "exists" && operand == false
			}
		default:
			p.tests = append(p.tests, func(value any, _ *int) bool { return value == item })
		}
	}
	return p, nil
}

func parseOperator(name string, operand any) (test, error) {
	text, isText := operand.(string)
	switch {
	case !slices.Contains(operators, name):
		return nil, fault("Unrecognized match type %.256s", name)
	case name == "anything-but":
		return parseNegation(operand)
	case name == "numeric":
		return parseRange(operand)
	case name == "exists":
		if exists, ok := operand.(bool); ok {
			return func(any, *int) bool { return exists }, nil
		}
		return nil, fault("exists match pattern must be either true or false.")
	case !isText:
		return nil, fault("%s match pattern must be a string", name)
	}
	matches := map[string]func(value, operand string) bool{
		"prefix": strings.HasPrefix, "suffix": strings.HasSuffix, "equals-ignore-case": strings.EqualFold,
		"wildcard": matchesWildcard,
	}[name]
	if name == "cidr" {
		block, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fault("Malformed CIDR: %.256s", text)
		}
		matches = func(value, _ string) bool { a, _ := netip.ParseAddr(value); return block.Contains(a) }
	}
	return func(value any, steps *int) bool {
		s, ok := value.(string)
		*steps -= len(text)
		if name == "wildcard" || name == "cidr" {
			*steps -= len(s)
		}
		return ok && matches(s, text)
	}, nil
}

func matchesWildcard(value, pattern string) bool {
	parts := strings.Split(pattern, "*")
	rest, ok := strings.CutPrefix(value, parts[0])
	for i := 1; ok && i < len(parts)-1; i++ {
		_, rest, ok = strings.Cut(rest, parts[i])
	}
	return value == pattern || ok && len(parts) > 1 && strings.HasSuffix(rest, parts[len(parts)-1])
}

func parseNegation(operand any) (test, error) {
	items, isList := operand.([]any)
	if !isList {
		items = []any{operand}
	}
	for _, item := range items {
		o, _ := item.(object)
		for name := range o {
			if isList || name != "prefix" && name != "suffix" && name != "wildcard" {
				return nil, fault("Unsupported anything-but pattern: %.256s", name)
			}
		}
	}
	p, err := parseLeaf(items)
	return func(value any, steps *int) bool { return !p.Match(value, steps) }, err
}

func parseRange(operand any) (test, error) {
	terms, _ := operand.([]any)
	if len(terms) != 2 && len(terms) != 4 {
		return nil, fault("A numeric match must have one or two operators, each with a number")
	}
	least, most := math.Inf(-1), math.Inf(1)
	for i := 0; i < len(terms); i += 2 {
		operator, _ := terms[i].(string)
		n, isNumber := terms[i+1].(float64)
		switch operator {
		case "=":
			least, most = n, n
		case ">=":
			least = n
		case ">":
			least = math.Nextafter(n, math.Inf(1))
		case "<=":
			most = n
		case "<":
			most = math.Nextafter(n, math.Inf(-1))
		default:
			return nil, fault("Unrecognized numeric range operator: %.256s", operator)
		}
		if !isNumber {
			return nil, fault("Value of %s must be numeric", operator)
		}
		// A range must give its lower bound first, and its upper bound second.
		if len(terms) == 4 && operator[0] != "><"[i/2] {
			return nil, fault("Bad numeric range operator: %s", operator)
		}
	}
	if least > most {
		return nil, fault("Bottom must be less than top")
	}
	return func(value any, _ *int) bool { n, ok := value.(float64); return ok && n >= least && n <= most }, nil
}
