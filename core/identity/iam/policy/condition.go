package policy

import (
	"cmp"
	"encoding/base64"
	"math"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// Operator is a condition operator with its qualifiers, such as ForAnyValue:StringLikeIfExists.
type Operator struct {
	Test     string // in canonical spelling: "StringLike"
	IfExists bool   // true if the request lacks the key
	Set      SetMode
}

// String returns the operator as documents have it.
func (o Operator) String() string {
	text := [...]string{ForAnyValue: "ForAnyValue:", ForAllValues: "ForAllValues:"}[o.Set] + o.Test
	if o.IfExists {
		text += "IfExists"
	}
	return text
}

// SetMode is the set qualifier of an operator.
type SetMode uint8

// The qualifiers.
const (
	SingleValue  SetMode = iota
	ForAnyValue          // true if at least one value of the request matches
	ForAllValues         // true if every value of the request matches, even if there are none
)

// test describes how a condition operator compares a request value with a policy value. compare is always the
// non-negated comparison.
type test struct {
	negated bool
	pattern bool // the policy's value may contain wildcards
	arn     bool // the values are ARNs and are compared part by part
	compare func(have, want string) bool
	valid   func(want string) bool
}

// operatorTest returns the test of an operator in canonical spelling. A negated operator has the test of the positive
// one: it is true if no value of the policy matches.
func operatorTest(name string) (test, bool) {
	switch name {
	case "StringEquals", "StringNotEquals":
		return test{negated: name == "StringNotEquals", compare: func(h, w string) bool { return h == w }}, true
	case "StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase":
		return test{negated: name == "StringNotEqualsIgnoreCase", compare: equalInAnyCase}, true
	case "StringLike", "StringNotLike":
		return test{negated: name == "StringNotLike", pattern: true}, true
	case "ArnEquals", "ArnLike", "ArnNotEquals", "ArnNotLike":
		return test{negated: strings.HasPrefix(name, "ArnNot"), pattern: true, arn: true}, true
	case "NumericEquals", "NumericNotEquals":
		return test{
			negated: name == "NumericNotEquals", compare: numeric(func(c int) bool { return c == 0 }), valid: isNumber,
		}, true
	case "NumericLessThan":
		return test{compare: numeric(func(c int) bool { return c < 0 }), valid: isNumber}, true
	case "NumericLessThanEquals":
		return test{compare: numeric(func(c int) bool { return c <= 0 }), valid: isNumber}, true
	case "NumericGreaterThan":
		return test{compare: numeric(func(c int) bool { return c > 0 }), valid: isNumber}, true
	case "NumericGreaterThanEquals":
		return test{compare: numeric(func(c int) bool { return c >= 0 }), valid: isNumber}, true
	case "DateEquals", "DateNotEquals":
		return test{
			negated: name == "DateNotEquals", compare: dates(func(c int) bool { return c == 0 }), valid: isDate,
		}, true
	case "DateLessThan":
		return test{compare: dates(func(c int) bool { return c < 0 }), valid: isDate}, true
	case "DateLessThanEquals":
		return test{compare: dates(func(c int) bool { return c <= 0 }), valid: isDate}, true
	case "DateGreaterThan":
		return test{compare: dates(func(c int) bool { return c > 0 }), valid: isDate}, true
	case "DateGreaterThanEquals":
		return test{compare: dates(func(c int) bool { return c >= 0 }), valid: isDate}, true
	case "Bool":
		return test{compare: strings.EqualFold, valid: isBool}, true
	case "BinaryEquals":
		return test{compare: sameBytes, valid: isBase64}, true
	case "IpAddress", "NotIpAddress":
		return test{negated: name == "NotIpAddress", compare: inPrefix, valid: isPrefix}, true
	case "Null":
		return test{valid: isBool}, true
	}
	return test{}, false
}

// holds reports whether the condition of a statement with the given effect is true for r.
func (c *Condition) holds(r *Request, effect Effect, variables bool) bool {
	have := r.values(c.Key)
	present := len(have) > 0
	if c.Operator.Test == "Null" {
		// "Null": "true" holds if the key is absent, and "false" if it is present.
		return len(c.Values) > 0 && strings.EqualFold(c.Values[0], "true") != present
	}
	t, ok := operatorTest(c.Operator.Test)
	if !ok {
		return false
	}
	if !present {
		// If the request lacks the key, a positive operator is false and a negated one true. ForAllValues is true for
		// the empty set.
		return c.Operator.IfExists || c.Operator.Set == ForAllValues || t.negated && c.Operator.Set != ForAnyValue
	}
	// Without a set qualifier, a negated operator requires that none of the request's values matches.
	every := c.Operator.Set == ForAllValues || c.Operator.Set == SingleValue && t.negated
	if len(have) > 1 && strings.Contains(strings.ToLower(c.Key), "tag/") {
		// The keys of these tags differ only in case. Adding such a tag must neither earn an Allow nor escape a Deny.
		every = effect == Allow
	}
	for _, v := range have {
		// Stop at the first mismatch if every value must match, and otherwise at the first match.
		if c.matchValue(&t, v, r, variables) != every {
			return !every
		}
	}
	return every
}

// matchValue compares one value of the request with all values of the policy.
func (c *Condition) matchValue(t *test, v string, r *Request, variables bool) bool {
	hit := false
	for _, w := range c.Values {
		if !r.chargeText(w, v) || t.valid != nil && !r.charge(stepsOfParse+len(v)/2) {
			return false
		}
		if !t.arn && !strings.Contains(w, "${") { // the usual case needs no allocation
			if t.pattern && Matches(w, v) || !t.pattern && t.compare(v, w) {
				return !t.negated
			}
			continue
		}
		p, ok := expand(w, v, r, variables)
		if !ok || !r.chargePattern(p, v) {
			continue
		}
		switch {
		case t.arn:
			hit = p.matchSegments(v)
		case t.pattern:
			hit = p.match(v)
		default:
			hit = t.compare(v, p.literal())
		}
		if hit {
			break
		}
	}
	return hit != t.negated
}

// literal returns the text of p, with the wildcards as the characters * and ?.
func (p pattern) literal() string {
	var b strings.Builder
	for _, r := range p {
		switch r {
		case wildMany:
			r = '*'
		case wildOne:
			r = '?'
		}
		b.WriteRune(r)
	}
	return b.String()
}

func numeric(ok func(int) bool) func(have, want string) bool {
	return func(have, want string) bool {
		h, err1 := strconv.ParseFloat(have, 64)
		w, err2 := strconv.ParseFloat(want, 64)
		return err1 == nil && err2 == nil && !math.IsNaN(h) && !math.IsNaN(w) && ok(cmp.Compare(h, w))
	}
}

func dates(ok func(int) bool) func(have, want string) bool {
	return func(have, want string) bool {
		h, ok1 := parseDate(have)
		w, ok2 := parseAnyDate(want)
		return ok1 && ok2 && ok(h.Compare(w))
	}
}

// parseDate parses epoch seconds and the W3C formats of ISO 8601 that IAM accepts. Four digits are a year.
func parseDate(s string) (time.Time, bool) {
	for _, layout := range [...]string{time.RFC3339Nano, "2006-01-02T15:04Z07:00", "2006-01-02", "2006"} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, true
		}
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		return time.Unix(n, 0), true
	}
	return time.Time{}, false
}

func inPrefix(have, want string) bool {
	addr, err := netip.ParseAddr(have)
	if err != nil {
		return false
	}
	prefix, ok := parsePrefix(want)
	return ok && prefix.Contains(addr.Unmap())
}

func parsePrefix(s string) (netip.Prefix, bool) {
	if p, err := netip.ParsePrefix(s); err == nil {
		return p, true
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		return netip.Prefix{}, false
	}
	a = a.Unmap()
	return netip.PrefixFrom(a, a.BitLen()), true
}

// equalInAnyCase reports whether two tag keys differ only in case. strings.EqualFold alone does not treat İ as equal to
// i.
func equalInAnyCase(have, want string) bool {
	return strings.EqualFold(strings.ToLower(have), strings.ToLower(want))
}

func sameBytes(have, want string) bool {
	h, err1 := base64.StdEncoding.DecodeString(have)
	w, err2 := base64.StdEncoding.DecodeString(want)
	return err1 == nil && err2 == nil && string(h) == string(w)
}

func isNumber(s string) bool { _, err := strconv.ParseFloat(s, 64); return err == nil }
func isDate(s string) bool   { _, ok := parseDate(s); return ok }
func isBool(s string) bool   { return strings.EqualFold(s, "true") || strings.EqualFold(s, "false") }
func isPrefix(s string) bool { _, ok := parsePrefix(s); return ok }
func isBase64(s string) bool { _, err := base64.StdEncoding.DecodeString(s); return err == nil }
