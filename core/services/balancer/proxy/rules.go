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
// differ in whether they resolve "..", and in what ends a segment, so no reading of such a path is safe.
func (x *exchange) isAmbiguous() bool {
	if !validHost(x.request.Host) {
		return true
	}
	byPath := func(c balancer.Condition) bool { return c.Field == balancer.FieldPath }
	for segment := range strings.FieldsFuncSeq(x.request.URL.Path, func(c rune) bool {
		return c == '/' || c == '\\' || c == ';'
	}) {
		if segment == ".." {
			return slices.ContainsFunc(x.listener.Rules, func(r *balancer.Rule) bool {
				return slices.ContainsFunc(r.Conditions, byPath)
			})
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

// findRule returns the first rule whose conditions the request meets.
func (x *exchange) findRule() *balancer.Rule {
	rules := x.listener.Rules
	for _, r := range rules {
		if !slices.ContainsFunc(r.Conditions, func(c balancer.Condition) bool { return !x.meets(&c) }) {
			return r
		}
	}
	return rules[len(rules)-1]
}

func (x *exchange) meets(c *balancer.Condition) bool {
	anyFolded := func(text string) bool {
		return slices.ContainsFunc(c.Values, func(v string) bool { return matchFolded(v, text) })
	}
	switch r := x.request; c.Field {
	case balancer.FieldHost:
		return anyFolded(strings.TrimSuffix(x.hostname(), "."))
	case balancer.FieldHeader:
		return slices.ContainsFunc(r.Header.Values(c.Header), anyFolded)
	case balancer.FieldMethod:
		return slices.Contains(c.Values, r.Method)
	case balancer.FieldPath:
		normal := normalPath(r.URL.Path)
		return slices.ContainsFunc(c.Values, func(v string) bool { return match(v, normal) })
	case balancer.FieldSourceIP:
		return slices.ContainsFunc(c.Values, func(v string) bool {
			block, _ := netip.ParsePrefix(v) // an invalid block contains nothing
			return block.Contains(x.client.Addr())
		})
	case balancer.FieldQuery:
		for part := range strings.SplitSeq(r.URL.RawQuery, "&") {
			key, value, _ := strings.Cut(part, "=")
			if part != "" && slices.ContainsFunc(c.Query, func(p balancer.Pair) bool {
				return matchFolded(cmp.Or(p.Key, "*"), unescape(key)) && matchFolded(p.Value, unescape(value))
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

// normalPath resolves dots and repeated slashes as a target would, so that they cannot lead past a rule.
func normalPath(p string) string {
	clean, last := path.Clean(cmp.Or(p, "/")), p[strings.LastIndexByte(p, '/')+1:]
	if clean != "/" && (last == "" || last == ".") {
		return clean + "/"
	}
	return clean
}

func matchFolded(pattern, text string) bool {
	return match(strings.ToLower(pattern), strings.ToLower(text))
}

// match reports whether text matches a pattern in which * stands for any bytes and ? for any byte, unless a backslash
// precedes them. The time is at most the product of the two lengths.
func match(pattern, text string) bool {
	p, star, resume := 0, -1, 0
	for t := 0; t < len(text); {
		rest := pattern[p:]
		escaped := strings.HasPrefix(rest, `\*`) || strings.HasPrefix(rest, `\?`)
		switch {
		case escaped && rest[1] == text[t]:
			p, t = p+2, t+1
		case rest != "" && rest[0] == '*':
			p, star, resume = p+1, p+1, t
		case rest != "" && !escaped && (rest[0] == '?' || rest[0] == text[t]):
			p, t = p+1, t+1
		case star >= 0:
			p, t, resume = star, resume+1, resume+1
		default:
			return false
		}
	}
	return strings.Trim(pattern[p:], "*") == ""
}

// location returns where a redirect leads. As at AWS, the URL always has a port.
func (x *exchange) location(to *balancer.Redirect) string {
	u := x.request.URL
	fill := strings.NewReplacer("#{protocol}", scheme(x.listener.Protocol), "#{host}", x.hostname(),
		"#{port}", strconv.Itoa(x.listener.Port), "#{path}", strings.TrimPrefix(u.EscapedPath(), "/"),
		"#{query}", u.RawQuery).Replace
	query := fill(to.Query)
	return fill(strings.ToLower(to.Protocol)+"://"+to.Host+":"+to.Port+to.Path) + either(query == "", "", "?"+query)
}
