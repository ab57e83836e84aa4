package policy

import (
	"net/netip"
	"slices"
	"strings"
)

// Public reports whether a resource policy is public, as S3's Block Public Access defines it: a statement allows a
// principal that is not a fixed value, and no condition limits the caller or the origin of the request to fixed values.
// A nil document is not public.
func (d *Document) Public() bool {
	if d == nil {
		return false
	}
	for i := range d.Statements {
		s := &d.Statements[i]
		if s.Effect != Allow || s.Principal == nil || !s.NotPrincipal && !s.Principal.isWildcard() {
			continue
		}
		fixed := false
		for j := range s.Conditions {
			fixed = fixed || s.Conditions[j].limitsToFixedValues()
		}
		if !fixed {
			return true
		}
	}
	return false
}

func (ps *PrincipalSet) isWildcard() bool {
	if ps.Any {
		return true
	}
	for _, list := range [...][]string{ps.AWS, ps.Canonical, ps.Federated} {
		if matchAny(list, func(p string) bool { return strings.ContainsAny(p, "*?") }) {
			return true
		}
	}
	return false
}

// fixingKeys are the condition keys that make a statement not public if their values are fixed.
var fixingKeys = map[string]bool{
	"aws:sourcearn": true, "aws:sourcevpc": true, "aws:sourcevpce": true, "aws:sourceowner": true,
	"aws:sourceaccount": true, "aws:principalorgid": true, "aws:principalorgpaths": true, "aws:principalarn": true,
	"aws:principalaccount": true, "aws:userid": true, "aws:sourceip": true,
	"aws:sourceorgid": true, "aws:sourceorgpaths": true,
	"s3:x-amz-server-side-encryption-aws-kms-key-id": true, "s3:dataaccesspointarn": true,
	"s3:dataaccesspointaccount": true,
}

// limitsToFixedValues reports whether the condition limits the caller or the origin of requests to fixed values.
func (c *Condition) limitsToFixedValues() bool {
	if !fixingKeys[c.Key] || c.Operator.IfExists || c.Operator.Set == ForAllValues || len(c.Values) == 0 {
		return false
	}
	switch c.Operator.Test {
	case "IpAddress":
		return !matchAny(c.Values, func(v string) bool { return !narrow(v) })
	case "StringEquals", "StringEqualsIgnoreCase":
		return !matchAny(c.Values, func(v string) bool { return strings.Contains(v, "${") })
	case "StringLike", "ArnEquals", "ArnLike":
		return !matchAny(c.Values, func(v string) bool { return strings.ContainsAny(v, "*?$") })
	}
	return false
}

// narrow reports whether a range of addresses is small enough not to count as public. S3's limits are /8 for IPv4 and
// /32 for IPv6.
func narrow(v string) bool {
	p, err := netip.ParsePrefix(v)
	if err != nil {
		_, err := netip.ParseAddr(v)
		return err == nil
	}
	if p.Addr().Is4() {
		return p.Bits() >= 8
	}
	return p.Bits() >= 32
}

// AdmitsOthers reports whether a resource policy may grant access to principals outside an account. It errs toward
// true: it ignores Deny statements, and all conditions but an exact match of the caller's account.
func (d *Document) AdmitsOthers(account string) bool {
	foreign := func(principal string) bool {
		fields := strings.Split(principal, ":")
		// Field 4 of an ARN is the account.
		return principal != account && (len(fields) < 5 || fields[4] != account)
	}
	confines := func(c Condition) bool {
		return (c.Key == "kms:calleraccount" || c.Key == "aws:principalaccount") &&
			c.Operator == Operator{Test: "StringEquals"} && !matchAny(c.Values, foreign)
	}
	return slices.ContainsFunc(d.Statements, func(s Statement) bool {
		ps := s.Principal
		return s.Effect == Allow && !slices.ContainsFunc(s.Conditions, confines) &&
			(s.NotPrincipal || ps.Any || len(ps.Canonical) > 0 || matchAny(ps.AWS, foreign))
	})
}
