package proxy

import (
	"net/url"
	"strings"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// transform applies the transforms of the rule, and reports whether their results are valid.
func (x *exchange) transform() bool {
	for _, t := range x.rule.Transforms {
		if t.Type == balancer.RewriteHost && !x.transformHost(t) ||
			t.Type == balancer.RewriteURL && !x.transformURL(t) {
			return false
		}
	}
	// A transform that exceeded the request's work limit looks like a non-match, so check the limit here.
	return x.matchSteps <= maxMatchSteps
}

func (x *exchange) transformHost(t balancer.Transform) bool {
	host, found := x.replace(t, strings.TrimSuffix(x.hostname(), "."))
	x.newHost = host
	// Appending a port makes validHost reject a host that already has one.
	return !found || host != "" && validHost(host+":0")
}

func (x *exchange) transformURL(t balancer.Transform) bool {
	u := x.request.URL
	text, found := x.replace(t, u.RequestURI())
	if !found { // another spelling of a path must not meet the rule and evade its transform
		text, found = x.replace(t, (&url.URL{Path: normalPath(u.Path), RawQuery: u.RawQuery}).RequestURI())
	}
	if !found {
		return true
	}
	var err error
	x.newURL, err = url.ParseRequestURI(text)
	return err == nil && text[0] == '/' && !hasDotDot(x.newURL.Path)
}

// replace returns a text with the first match replaced, or "" if there is no match or the result is too long. Unlike in
// package regexp, $1a means group 1 followed by "a".
func (x *exchange) replace(t balancer.Transform, text string) (_ string, found bool) {
	r := x.table.regexes[t.Pattern()]
	if !x.chargeRegex(r, text) {
		return "", false
	}
	at := r.FindStringSubmatchIndex(text)
	if at == nil {
		return "", false
	}
	parts := strings.Split(t.Replace, "$")
	out := []byte(text[:at[0]] + parts[0])
	for _, part := range parts[1:] {
		if part != "" && part[0] >= '0' && part[0] <= '9' {
			part = "{" + part[:1] + "}" + part[1:]
		}
		if out = r.ExpandString(out, "$"+part, text, at); len(out) > maxURL {
			return "", true
		}
	}
	return string(out) + text[at[1]:], true
}
