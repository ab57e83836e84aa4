package policy

import (
	"slices"
	"strings"
)

// extraLength is how much longer than its subject an expanded value may be. A number, date or address can match a
// value whose text is longer.
const extraLength = 256

// expand returns s as a pattern, with its policy variables replaced by the values of r. A '*' in a value is not a
// wildcard. ok is false if a variable has neither a value nor a default; then nothing matches, as in IAM. ok is
// also false once the decision has taken too many steps.
//
// The pattern is meant to be compared with subject. Values are truncated once they are too long to match subject,
// because a policy may repeat a long value thousands of times.
func expand(s, subject string, r *Request, variables bool) (pattern, bool) {
	if !r.charge(stepsOfRune * len(s)) {
		return nil, false
	}
	if !variables || !strings.Contains(s, "${") {
		return compile(s), true
	}
	p := make(pattern, 0, len(s))
	remaining := len(subject) + extraLength
	for len(s) > 0 {
		i := strings.Index(s, "${")
		if i < 0 {
			for _, c := range s {
				p = appendWild(p, c)
			}
			break
		}
		for _, c := range s[:i] {
			p = appendWild(p, c)
		}
		end := strings.IndexByte(s[i:], '}')
		if end < 0 { // Parse refuses this; treated as plain text here
			for _, c := range s[i:] {
				p = append(p, c)
			}
			break
		}
		value, ok := variable(s[i+2:i+end], r)
		length := min(len(value), max(remaining, 0))
		if !ok || !r.charge(stepsOfRune*length) {
			return nil, false
		}
		p = slices.Grow(p, length)
		for _, c := range value {
			if remaining--; remaining < 0 {
				break
			}
			p = append(p, c)
		}
		s = s[i+end+1:]
	}
	return p, true
}

// variable returns the value of ${name}: one of the escapes *, ? and $, the value of a condition key with a single
// value, or the default.
func variable(name string, r *Request) (string, bool) {
	switch name {
	case "*", "?", "$":
		return name, true
	}
	name, def, hasDefault := strings.Cut(name, ",")
	name = strings.ToLower(strings.TrimSpace(name))
	if v := r.values(name); len(v) == 1 {
		return v[0], true
	}
	if hasDefault {
		return strings.Trim(strings.TrimSpace(def), "'"), true
	}
	return "", false
}
