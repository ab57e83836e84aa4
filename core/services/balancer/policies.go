package balancer

import (
	"cmp"
	"crypto/tls"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Classic Load Balancer policy types and attribute names.
const (
	AppCookiePolicy      = "AppCookieStickinessPolicyType"
	BalancerCookiePolicy = "LBCookieStickinessPolicyType"
	ProxyProtocolPolicy  = "ProxyProtocolPolicyType"
	NegotiationPolicy    = "SSLNegotiationPolicyType"

	CookieName      = "CookieName"
	CookieLifetime  = "CookieExpirationPeriod"
	proxyProtocol   = "ProxyProtocol"
	ReferencePolicy = "Reference-Security-Policy"
	cipherOrder     = "Server-Defined-Cipher-Order"
)

// PolicyType describes a Classic Load Balancer policy type.
type PolicyType struct {
	Name, Description string
	Attributes        []Pair // attribute names and their types: String, Long or Boolean
	Required          bool   // the only attribute must be given
}

// PolicyTypes returns the types of policies.
func PolicyTypes() []PolicyType {
	negotiation := []Pair{{ReferencePolicy, "String"}, {cipherOrder, "Boolean"}}
	for _, version := range versionNames {
		negotiation = append(negotiation, Pair{"Protocol-" + version, "Boolean"})
	}
	for _, c := range cipherSuites {
		negotiation = append(negotiation, Pair{c.name, "Boolean"})
	}
	return []PolicyType{
		{AppCookiePolicy, "Application-based cookie stickiness", []Pair{{CookieName, "String"}}, true},
		{BalancerCookiePolicy, "Duration-based cookie stickiness", []Pair{{CookieLifetime, "Long"}}, false},
		{ProxyProtocolPolicy, "Sends the client's address to instances", []Pair{{proxyProtocol, "Boolean"}}, true},
		{NegotiationPolicy, "The TLS versions and ciphers of a listener", negotiation, false},
	}
}

// PolicyTypeNamed returns the named policy type. If there is none, the reason is PolicyTypeNotFound.
func PolicyTypeNamed(name string) (t PolicyType, err error) {
	if t = first(PolicyTypes(), func(t PolicyType) bool { return t.Name == name }); t.Name == "" {
		err = notFound("PolicyTypeNotFound", "The policy type '%s' is not supported", name)
	}
	return t, err
}

// Value returns the value of an attribute, or "".
func (p Policy) Value(name string) string { return valueIn(p.Attributes, name) }

func valueIn(all []Pair, key string) string {
	return first(all, func(p Pair) bool { return p.Key == key }).Value
}

func (p Policy) isOn(name string) bool { return strings.EqualFold(p.Value(name), "true") }

// Classic returns a predefined policy as the classic API shows it.
func (p TLSPolicy) Classic() Policy {
	attributes := []Pair{{ReferencePolicy, p.Name}, {cipherOrder, "true"}}
	for _, version := range p.Versions() {
		attributes = append(attributes, Pair{"Protocol-" + version, "true"})
	}
	for _, name := range p.Ciphers() {
		attributes = append(attributes, Pair{name, "true"})
	}
	return Policy{p.Name, NegotiationPolicy, attributes}
}

// Policy returns a policy of the load balancer, or a predefined one. If there is none, the reason is PolicyNotFound.
func (b *Balancer) Policy(name string) (Policy, error) {
	if p := first(b.Policies, func(p Policy) bool { return p.Name == name }); p.Name != "" {
		return p, nil
	}
	if p, err := TLSPolicyNamed(name); err == nil {
		return p.Classic(), nil
	}
	return Policy{}, notFound(PolicyNotFound, "There is no policy with name %s", name)
}

// AddPolicy adds a policy, unless the load balancer has the same policy.
func (b *Balancer) AddPolicy(p Policy) error {
	if old, err := b.Policy(p.Name); err == nil && equal(old, p) {
		return nil
	} else if err == nil {
		return Refuse("DuplicatePolicyName", "A policy with the name %s exists, but with different settings", p.Name)
	}
	b.Policies = append(b.Policies, p)
	return cmp.Or(p.check(), checkCount("TooManyPolicies", "policies per load balancer", len(b.Policies), MaxPolicies))
}

// RemovePolicy removes a policy if it exists, unless it is in use.
func (b *Balancer) RemovePolicy(name string) error {
	used := slices.Concat(slices.Collect(maps.Values(b.BackendPolicies))...)
	for _, l := range b.Listeners {
		used = append(used, l.Backend.Policies...)
	}
	if slices.Contains(used, name) {
		return Refuse(InvalidConfiguration, "Cannot delete policy %s as it is enabled on a port", name)
	}
	b.Policies = slices.DeleteFunc(b.Policies, func(p Policy) bool { return p.Name == name })
	return nil
}

// SetBackendPolicies replaces the policies for a port of the instances.
func (b *Balancer) SetBackendPolicies(port int, names []string) error {
	for i, name := range names {
		if p, err := b.Policy(name); p.Type != ProxyProtocolPolicy || i > 0 {
			return cmp.Or(err, Refuse(InvalidConfiguration, "An instance port takes one policy, of the type %s",
				ProxyProtocolPolicy))
		}
	}
	if b.BackendPolicies == nil {
		b.BackendPolicies = map[int][]string{}
	}
	b.BackendPolicies[port] = names
	if len(names) == 0 {
		delete(b.BackendPolicies, port)
	}
	return cmp.Or(checkRange("The instance port", port, 1, 65535),
		checkCount(InvalidConfiguration, "instance ports with policies", len(b.BackendPolicies), MaxPolicies))
}

func (p Policy) check() error {
	t, err := PolicyTypeNamed(p.Type)
	switch {
	case err != nil:
		return err
	case !consistsOf(p.Name, 255, "-"):
		return Invalid("The policy name '%s' must have 1 to 255 letters, digits and hyphens", p.Name)
	case t.Required && len(p.Attributes) == 0:
		return Refuse(InvalidConfiguration, "The policy needs the attribute %s", t.Attributes[0].Key)
	}
	for _, a := range p.Attributes {
		valid, off := true, strings.EqualFold(a.Value, "false")
		switch valueIn(t.Attributes, a.Key) {
		case "Long":
			_, err := strconv.ParseUint(a.Value, 10, 31)
			valid = err == nil
		case "Boolean":
			valid = off || p.isOn(a.Key)
		case "": // a version or a cipher that is never offered may be turned off
			valid = off && p.Type == NegotiationPolicy && consistsOf(a.Key, 64, "-_.")
		}
		// Value returns the first occurrence, so a mismatch means a duplicate with another value.
		if !valid || p.Value(a.Key) != a.Value {
			return Refuse(InvalidConfiguration, "The value '%s' of the attribute '%s' is not supported", a.Value, a.Key)
		}
	}
	switch {
	case p.Type == AppCookiePolicy:
		err = checkCookie(p.Value(CookieName))
	case p.Value(ReferencePolicy) != "" && len(p.Attributes) > 1:
		err = Refuse(InvalidConfiguration, "%s cannot be combined with other attributes", ReferencePolicy)
	case p.Type == NegotiationPolicy:
		_, err = p.negotiation()
	}
	return err
}

// negotiation converts an SSL negotiation policy to TLS settings.
func (p Policy) negotiation() (t TLSPolicy, err error) {
	if name := p.Value(ReferencePolicy); name != "" || len(p.Attributes) == 0 {
		if t, err = TLSPolicyNamed(cmp.Or(name, DefaultTLSPolicy)); err != nil {
			err = Refuse(InvalidConfiguration, "The security policy '%s' is not supported", name)
		}
		return t, err
	}
	t.Name = p.Name
	versions := 0
	for i, name := range versionNames {
		version := tls.VersionTLS10 + uint16(i)
		if p.isOn("Protocol-" + name) {
			t.MinVersion, t.MaxVersion, versions = cmp.Or(t.MinVersion, version), version, versions+1
		}
	}
	for _, c := range cipherSuites {
		if p.isOn(c.name) {
			t.CipherSuites = append(t.CipherSuites, c.id)
		}
	}
	if versions != int(t.MaxVersion-t.MinVersion)+1 || t.CipherSuites == nil {
		err = Refuse(InvalidConfiguration, "The policy must enable at least one cipher, and protocols without a gap")
	}
	return t, err
}

// applyPolicies copies the effects of a classic load balancer's policies to its listeners.
func (b *Balancer) applyPolicies() error {
	if b.Type != Classic {
		return nil
	}
	for _, l := range b.Listeners {
		backend := l.Backend
		l.TLS, backend.Stickiness, backend.ProxyProtocol = TLSPolicy{}, Stickiness{}, false
		for _, name := range b.BackendPolicies[backend.Port] {
			p, _ := b.Policy(name) // cannot be removed while it is in use
			backend.ProxyProtocol = p.isOn(proxyProtocol) && !l.Protocol.IsHTTP()
		}
		for _, name := range backend.Policies {
			p, err := b.Policy(name)
			if err != nil {
				return err
			}
			if err := l.apply(p); err != nil {
				return err
			}
		}
		if l.Protocol.IsSecure() && l.TLS.Name == "" {
			l.TLS, _ = TLSPolicyNamed(DefaultTLSPolicy)
		}
	}
	return nil
}

func (l *Listener) apply(p Policy) (err error) {
	// A listener takes at most one stickiness policy and one negotiation policy.
	switch takesCookie := l.Protocol.IsHTTP() && !l.Backend.Stickiness.Enabled; {
	case p.Type == NegotiationPolicy && l.Protocol.IsSecure() && l.TLS.Name == "":
		l.TLS, err = p.negotiation()
	case p.Type == AppCookiePolicy && takesCookie:
		l.Backend.Stickiness = Stickiness{Enabled: true, Type: AppCookie, Cookie: p.Value(CookieName)}
	case p.Type == BalancerCookiePolicy && takesCookie:
		seconds, _ := strconv.Atoi(p.Value(CookieLifetime)) // may be absent
		l.Backend.Stickiness = Stickiness{Enabled: true, Type: BalancerCookie, Seconds: seconds}
	default:
		err = Refuse(InvalidConfiguration,
			"The policy %s is not compatible with the protocol or the other policies of the listener on port %d",
			p.Name, l.Port)
	}
	return err
}
