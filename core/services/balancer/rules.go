package balancer

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

const (
	maxValue        = 128 // characters of a condition's value, or of a part of a redirect
	week            = 7 * 24 * 3600
	tokenCharacters = "!#$%&'+-.^_`|~" // in the names of headers and cookies, besides letters and digits
	urlCharacters   = tokenCharacters + `*"(),/:;=?@[]{}`
	printable       = urlCharacters + ` <>\`
)

// NewRule returns a rule without conditions and action, which the caller appends to the rules of a listener.
func NewRule(priority int) *Rule { return &Rule{ID: randomID(), Priority: priority} }

// checkRules sorts and checks the rules.
func (l *Listener) checkRules(t Type) error {
	// Priority 0 marks the default rule, which sorts last.
	slices.SortFunc(l.Rules, func(a, b *Rule) int {
		return cmp.Compare(cmp.Or(a.Priority, math.MaxInt), cmp.Or(b.Priority, math.MaxInt))
	})
	for i, r := range l.Rules {
		switch {
		case t != Application && r.Priority != 0:
			return Refuse(NotPermitted, "Only application load balancers have rules")
		case t != Application && (len(r.Action.Forward) == 0 || r.Action.StickySeconds != 0):
			return Refuse("InvalidLoadBalancerAction",
				"A network load balancer supports only forwarding to target groups, without group stickiness")
		case i > 0 && l.Rules[i-1].Priority == r.Priority:
			return Refuse("PriorityInUse", "Priority '%d' is currently in use", r.Priority)
		case r.Priority != 0 && len(r.Conditions) == 0:
			return Invalid("A condition must be specified")
		}
		if err := cmp.Or(checkConditions(r.Conditions), checkTransforms(r.Transforms), r.Action.check(l),
			r.Action.checkAuthentication(l)); err != nil {
			return err
		}
	}
	return nil
}

func checkConditions(all []Condition) error {
	values, wildcards, seen := 0, 0, map[string]bool{}
	for _, c := range all {
		switch {
		case seen[c.Field] && c.Field != FieldHeader && c.Field != FieldQuery:
			return Invalid("A rule can only have one '%s' condition", c.Field)
		case len(c.Values) > 0 && len(c.Regexes) > 0:
			return Invalid("The '%s' condition cannot have both values and regular expressions", c.Field)
		case slices.ContainsFunc(c.Regexes, func(text string) bool { return !consistsOf(text, maxValue, printable) }):
			return Invalid("A regular expression must have 1 to %d printable ASCII characters", maxValue)
		case len(c.Values)+len(c.Regexes)+len(c.Query) == 0:
			return Invalid("A value must be specified for the '%s' condition", c.Field)
		case c.Field == FieldHeader &&
			(!consistsOf(c.Header, 40, tokenCharacters) || strings.EqualFold(c.Header, "host")):
			return Invalid("The header name '%s' is not valid in a condition", c.Header)
		}
		seen[c.Field], values = true, values+len(c.Values)+len(c.Regexes)+len(c.Query)
		texts := slices.Clone(c.Values)
		for _, p := range c.Query {
			texts = append(texts, p.Value)
			if p.Key != "" {
				texts = append(texts, p.Key)
			}
		}
		for _, text := range texts {
			if !validValue(c.Field, text) {
				return Invalid("The value '%s' is not valid for the '%s' condition", text, c.Field)
			}
			wildcards += strings.Count(text, "*") + strings.Count(text, "?")
		}
	}
	return cmp.Or(checkCount(ValidationError, "condition values per rule", values, MaxConditionValues),
		checkCount(ValidationError, "wildcards per rule", wildcards, MaxWildcards))
}

func validValue(field, text string) bool {
	switch field {
	case FieldHost:
		return consistsOf(text, maxValue, "-_.*?")
	case FieldPath:
		return consistsOf(text, maxValue, urlCharacters)
	case FieldMethod:
		return consistsOf(text, 40, "-_") && text == strings.ToUpper(text)
	case FieldSourceIP:
		_, err := netip.ParsePrefix(text)
		return err == nil
	}
	return consistsOf(text, maxValue, printable)
}

func (a *Action) check(l *Listener) error {
	switch {
	case a.Redirect != nil:
		return a.Redirect.check(l)
	case a.Response != nil && a.Response.ContentType != "":
		return checkOneOf("The content type", a.Response.ContentType, "text/plain", "text/css", "text/html",
			"application/javascript", "application/json")
	case a.Response != nil:
		return nil
	}
	if err := checkRange("The number of target groups", len(a.Forward), 1, MaxGroupsPerAction); err != nil {
		return err
	}
	for i, w := range a.Forward {
		if slices.ContainsFunc(a.Forward[:i], func(other WeightedGroup) bool { return other.Group == w.Group }) {
			return Invalid("The target group '%s' is specified more than once", w.Group)
		}
		if err := checkRange("The weight", w.Weight, 0, 999); err != nil {
			return err
		}
	}
	return checkRange("The duration of target group stickiness", a.StickySeconds, 0, week)
}

func (r *Redirect) check(l *Listener) error {
	port, _ := strconv.ParseUint(r.Port, 10, 16)
	switch {
	case r.Port != "#{port}" && (port == 0 || strconv.FormatUint(port, 10) != r.Port):
		return Invalid("The redirect port '%s' must be between 1 and 65535, or #{port}", r.Port)
	case !consistsOf(strings.ReplaceAll(r.Host, "#{host}", "h"), maxValue, "-_."):
		return Invalid("The redirect host '%s' is not valid", r.Host)
	case !consistsOf(r.Path, maxValue, urlCharacters) || r.Path[0] != '/':
		return Invalid("The redirect path '%s' must be a valid path that begins with '/'", r.Path)
	case r.Query != "" && !consistsOf(r.Query, maxValue, urlCharacters):
		return Invalid("The redirect query '%s' is not valid", r.Query)
	case l.Protocol == HTTPS && Protocol(r.Protocol) == HTTP:
		return Refuse("InvalidLoadBalancerAction", "You cannot redirect HTTPS to HTTP")
	case (r.Protocol == "#{protocol}" || Protocol(r.Protocol) == l.Protocol) && r.Host == "#{host}" &&
		(r.Port == "#{port}" || int(port) == l.Port) && r.Path == "/#{path}":
		return Refuse("InvalidLoadBalancerAction", "The redirect configuration is not valid because it creates a loop")
	}
	return nil
}
