// Package filter parses and applies the filter policies of SNS (SNS Developer Guide, "Message filtering"). The work
// of a match is counted and limited. The package knows no store and no protocol.
package filter

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Limits of a policy. AWS allows more bytes.
const maxBytes, maxKeys, maxCombinations, maxDepth = 10 << 10, 5, 150, 32

type object = map[string]any

// Policy is a node of a parsed filter policy. It matches a JSON value if all its members, and one of its alternatives
// if it has any, match.
type Policy struct {
	members      map[string]*Policy
	alternatives []*Policy // alternatives of $or
	// A leaf sets only these fields. A present value must pass one of tests. A missing value matches if absent is set.
	tests  []test
	absent bool
}

// Error describes the problem with a policy, in AWS's words.
type Error string

func (e Error) Error() string { return string(e) }

// ErrNested is the error for a nested policy on attributes.
const ErrNested Error = "Filter policy scope MessageAttributes does not support nested filter policy"

func fault(format string, args ...any) error {
	return Error("FilterPolicy: " + fmt.Sprintf(format, args...))
}

// Parse parses a policy on the body of messages, or on their attributes.
func Parse(text string, onBody bool) (*Policy, error) {
	var document object
	if len(text) > maxBytes {
		return nil, fault("Filter policy can not have more than %d bytes", maxBytes)
	}
	if json.Unmarshal([]byte(text), &document) != nil || document == nil {
		return nil, fault("failed to parse JSON.")
	}
	p, err := parseObject(document, onBody, 1)
	if err != nil {
		return nil, err
	}
	if leaves, combinations := p.complexity(0); leaves > maxKeys {
		return nil, fault("Filter policy can not have more than %d keys", maxKeys)
	} else if combinations > maxCombinations {
		return nil, fault("Filter policy is too complex")
	}
	return p, nil
}

func parseObject(document object, onBody bool, depth int) (_ *Policy, err error) {
	if depth > maxDepth {
		return nil, fault("Filter policy is too complex")
	}
	if onBody {
		nest(document)
	}
	p := &Policy{members: map[string]*Policy{}}
	for name, value := range document {
		switch v := value.(type) {
		case object:
			if !onBody {
				return nil, ErrNested
			}
			p.members[name], err = parseObject(v, onBody, depth+1)
		case []any:
			if name == "$or" && len(v) > 1 && !slices.ContainsFunc(v, isTest) {
				p.alternatives = make([]*Policy, len(v))
				for i := 0; i < len(v) && err == nil; i++ {
					p.alternatives[i], err = parseObject(v[i].(object), onBody, depth+1)
				}
			} else {
				p.members[name], err = parseLeaf(v)
			}
		default:
			err = fault("%.256q must be an object or an array", name)
		}
		if err != nil {
			return nil, err
		}
	}
	return p, nil
}

// nest turns the keys of the form "a.b" into a key b nested in a, because SNS does not tell the two apart.
func nest(document object) {
	for name, value := range document {
		outer, inner, dotted := strings.Cut(name, ".")
		if !dotted || len(name) > 256 {
			continue
		}
		if _, taken := document[outer]; !taken {
			document[outer] = object{}
		}
		if parent, ok := document[outer].(object); ok {
			parent[inner] = value
			delete(document, name)
		}
	}
}

// complexity counts a policy's leaf keys and value combinations as AWS does. A leaf counts its values times its nesting
// level. Counts multiply across keys, and add across $or.
func (p *Policy) complexity(level int) (leaves, combinations int) {
	if p.tests != nil {
		return 1, len(p.tests) * level
	}
	for _, a := range p.alternatives {
		l, c := a.complexity(level)
		leaves, combinations = max(leaves, l), combinations+c
	}
	combinations = max(combinations, 1)
	for _, m := range p.members {
		l, c := m.complexity(level + 1)
		leaves, combinations = leaves+l, min(combinations*c, maxCombinations+1)
	}
	return leaves, combinations
}

// missing represents a member that a message lacks.
type missing struct{}

// Match reports whether a decoded JSON value matches. It deducts its cost from the work budget *steps. The result is
// valid only if steps is not negative afterwards.
func (p *Policy) Match(value any, steps *int) bool {
	if *steps -= 8; *steps < 0 {
		return false
	}
	if list, ok := value.([]any); ok && len(list) > 0 {
		return slices.ContainsFunc(list, func(item any) bool { return p.Match(item, steps) })
	}
	if p.tests != nil {
		switch value.(type) {
		case missing, object, []any:
			return p.absent
		}
		return slices.ContainsFunc(p.tests, func(t test) bool { *steps -= 8; return *steps >= 0 && t(value, steps) })
	}
	document, _ := value.(object)
	for name, m := range p.members {
		member, ok := document[name]
		if !ok {
			member = missing{}
		}
		if !m.Match(member, steps) {
			return false
		}
	}
	return p.alternatives == nil ||
		slices.ContainsFunc(p.alternatives, func(a *Policy) bool { return a.Match(value, steps) })
}

// Body decodes the body of a message for [Policy.Match]. It returns nil unless the body is a JSON object.
func Body(text string) map[string]any {
	var document object
	if json.Unmarshal([]byte(text), &document) != nil {
		return nil
	}
	nestAll(document, 1)
	return document
}

func nestAll(value any, depth int) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			nestAll(item, depth)
		}
	case object:
		nest(v)
		if depth < maxDepth {
			for _, member := range v {
				nestAll(member, depth+1)
			}
		}
	}
}
