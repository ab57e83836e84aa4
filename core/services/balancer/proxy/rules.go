package proxy

import (
	"cmp"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// isAmbiguous reports whether a target may find another host or path in the request than the rules would. Targets
// differ in whether they resolve "..", and in what ends a segment, so no interpretation of such a path is safe.
func (x *exchange) isAmbiguous() bool {
	if !validHost(x.request.Host) {
		return true
	}
	byPath := func(c balancer.Condition) bool { return c.Field == balancer.FieldPath }
	return hasDotDot(x.request.URL.Path) && slices.ContainsFunc(x.listener.Rules, func(r *balancer.Rule) bool {
		return slices.ContainsFunc(r.Conditions, byPath)
	})
}

// hasDotDot reports whether a target may find the segment ".." in a path.
func hasDotDot(path string) bool {
	for segment := range strings.FieldsFuncSeq(path, func(c rune) bool { return c == '/' || c == '\\' || c == ';' }) {
		if segment == ".." {
			return true
		}
	}
	return false
}

// validHost reports whether a Host header is empty, or a name or an address with an optional port.
func validHost(host string) bool {
	if name, hasPort := strings.CutSuffix(strings.TrimRight(host, "0123456789"), ":"); hasPort {
		host = name
	}
	if strings.HasPrefix(host, "[") {
		at, err := netip.ParseAddrPort(host + ":0")
		return err == nil && at.Addr().Zone() == ""
	}
	return !strings.Contains(host, "..") && !strings.ContainsFunc(host, func(c rune) bool {
		return (c|0x20 < 'a' || c|0x20 > 'z') && (c < '0' || c > '9') && c != '.' && c != '-' && c != '_'
	})
}

// maxMatchSteps limits the work of comparing a request with the rules to some tens of milliseconds. A step is a byte of
// the request that a value of a condition is compared with.
const maxMatchSteps = 8 << 20

// chooseRule returns the rule for a request, or nil if the request must be refused.
//
// Rules see the normal form of a path, but a target gets the path as it was sent. So a request is forwarded only if the
// other usual interpretations of its path choose the same rule.
func (x *exchange) chooseRule() *balancer.Rule {
	u := x.request.URL
	normal := normalPath(u.Path)
	rule := x.findRule(normal)
	readings := []string{cmp.Or(u.Path, "/")}
	if rest, ok := strings.CutPrefix(u.Path, "//"); ok { // a URL reference that begins with a host (RFC 3986, 4.2)
		_, rest, _ = strings.Cut(rest, "/")
		readings = append(readings, normalPath("/"+rest))
	}
	if u.RawPath != "" { // an escaped slash ends no segment
		kept, _ := url.PathUnescape(strings.NewReplacer("%2F", "%252F", "%2f", "%252f").Replace(u.RawPath))
		readings = append(readings, normalPath(kept))
	}
	forwards := rule.Action.Response == nil && rule.Action.Redirect == nil
	differs := func(reading string) bool { return reading != normal && x.findRule(reading) != rule }
	if forwards && slices.ContainsFunc(readings, differs) || x.matchSteps > maxMatchSteps {
		return nil
	}
	return rule
}

// findRule returns the first rule whose conditions the request meets when its path is taken to be path.
func (x *exchange) findRule(path string) *balancer.Rule {
	rules := x.listener.Rules
	for _, r := range rules {
		if !slices.ContainsFunc(r.Conditions, func(c balancer.Condition) bool { return !x.meets(&c, path) }) {
			return r
		}
	}
	return rules[len(rules)-1]
}

// charge charges a comparison to the request's work limit, and reports whether the request may continue.
func (x *exchange) charge(text string) bool {
	x.matchSteps += 256 + len(text)
	return x.matchSteps <= maxMatchSteps
}

// chargeRegex is like charge, for a regular expression search.
func (x *exchange) chargeRegex(r balancer.Regex, text string) bool {
	x.matchSteps += 2 * r.Size * (1 + len(text))
	return x.charge(text)
}

func (x *exchange) meets(c *balancer.Condition, path string) bool {
	matches := func(text string) bool {
		return slices.ContainsFunc(c.Values, func(v string) bool {
			return x.charge(text) && match(v, text, c.Field != balancer.FieldPath)
		}) || slices.ContainsFunc(c.Regexes, func(v string) bool {
			r := x.table.regexes[c.Pattern(v)]
			return x.chargeRegex(r, text) && r.MatchString(text)
		})
	}
	r := x.request
	switch c.Field {
	case balancer.FieldHost:
		return matches(strings.TrimSuffix(x.hostname(), "."))
	case balancer.FieldHeader:
		return slices.ContainsFunc(r.Header.Values(c.Header), matches)
	case balancer.FieldMethod:
		return slices.Contains(c.Values, r.Method)
	case balancer.FieldPath:
		return matches(path)
	case balancer.FieldSourceIP:
		return slices.ContainsFunc(c.Values, func(v string) bool {
			block, _ := netip.ParsePrefix(v) // an invalid block contains nothing
			return block.Contains(x.client.Addr())
		})
	case balancer.FieldQuery:
		for part := range strings.SplitSeq(r.URL.RawQuery, "&") {
			key, value, _ := strings.Cut(part, "=")
			if !x.charge("") {
				return false
			}
			if part != "" && slices.ContainsFunc(c.Query, func(p balancer.Pair) bool {
				return x.charge(part) && match(cmp.Or(p.Key, "*"), unescape(key), true) &&
					match(p.Value, unescape(value), true)
			}) {
				return true
			}
		}
	}
	return false
}

func unescape(text string) string {
	plain, err := url.QueryUnescape(text)
	return either(err == nil, plain, text)
}

// normalPath resolves dots and repeated slashes as a target would, so that they cannot bypass a rule.
func normalPath(p string) string {
	clean, last := path.Clean(cmp.Or(p, "/")), p[strings.LastIndexByte(p, '/')+1:]
	if clean != "/" && (last == "" || last == ".") {
		return clean + "/"
	}
	return clean
}

// location returns where a redirect leads. As in AWS, the URL always has a port.
func (x *exchange) location(to *balancer.Redirect) string {
	u := x.request.URL
	fill := strings.NewReplacer("#{protocol}", scheme(x.listener.Protocol), "#{host}", x.hostname(),
		"#{port}", strconv.Itoa(x.listener.Port), "#{path}", strings.TrimPrefix(u.EscapedPath(), "/"),
		"#{query}", u.RawQuery).Replace
	query := fill(to.Query)
	return fill(strings.ToLower(to.Protocol)+"://"+to.Host+":"+to.Port+to.Path) + either(query == "", "", "?"+query)
}
