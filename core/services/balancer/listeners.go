package balancer

import (
	"cmp"
	"slices"
)

// NewListener returns a listener with its default rule, for [Balancer.AddListener].
func NewListener() *Listener { return &Listener{ID: randomID(), Rules: []*Rule{NewRule(0)}} }

// DefaultRule returns the rule for the requests that no other rule matches.
func (l *Listener) DefaultRule() *Rule { return l.Rules[len(l.Rules)-1] }

// ListenerOn returns the listener on a port. If there is none, the reason is ListenerNotFound.
func (b *Balancer) ListenerOn(port int) (*Listener, error) {
	if l := first(b.Listeners, func(l *Listener) bool { return l.Port == port }); l != nil {
		return l, nil
	}
	return nil, notFound(ListenerNotFound, "The load balancer has no listener on port %d", port)
}

// AddListener adds l and returns it. If the load balancer has a listener with the same settings, AddListener returns
// that listener instead.
func (b *Balancer) AddListener(l *Listener) *Listener {
	if old, err := b.ListenerOn(l.Port); err == nil && equal(old.creationSettings(), l.creationSettings()) {
		return old
	}
	b.Listeners = append(b.Listeners, l)
	return l
}

func (l *Listener) creationSettings() []any {
	// Only classic listeners have a Backend.
	if l.Backend != nil {
		return []any{l.Protocol, l.Port, l.Certificate, l.Backend.Protocol, l.Backend.Port}
	}
	return []any{l.Protocol, l.Port, l.Certificate, l.TLS, l.ALPN, l.Mutual, l.DefaultRule().Action}
}

// RemoveListeners removes the listeners on the given ports, if there are any.
func (b *Balancer) RemoveListeners(ports ...int) {
	b.Listeners = slices.DeleteFunc(b.Listeners, func(l *Listener) bool { return slices.Contains(ports, l.Port) })
}

func (t Type) protocols() []Protocol {
	switch t {
	case Application:
		return []Protocol{HTTP, HTTPS}
	case Network:
		return []Protocol{TCP, TLS, UDP, TCPUDP}
	}
	return []Protocol{HTTP, HTTPS, TCP, TLS}
}

// checkListeners checks the listeners, and sorts their rules.
func (b *Balancer) checkListeners() error {
	if err := checkCount("TooManyListeners", "listeners per load balancer", len(b.Listeners),
		MaxListeners); err != nil {
		return err
	}
	rules, certificates := 0, 0
	for i, l := range b.Listeners {
		if b.Dualstack && (l.Protocol == UDP || l.Protocol == TCPUDP) {
			return Refuse("UnsupportedProtocol", "This server does not support UDP on dualstack load balancers")
		}
		for _, other := range b.Listeners[:i] {
			if other.Port == l.Port {
				return Refuse("DuplicateListener", "A listener already exists on port %d of this load balancer", l.Port)
			}
			if x, y := l.Backend, other.Backend; x != nil && x.Port == y.Port &&
				x.Protocol.IsSecure() != y.Protocol.IsSecure() {
				return Refuse(InvalidConfiguration,
					"Listeners can't talk to InstancePort %d with secure and insecure protocols at the same time", x.Port)
			}
		}
		if err := cmp.Or(l.check(b.Type), l.CheckAttributes(), l.checkRules(b.Type)); err != nil {
			return err
		}
		// The default rule does not count toward the limit.
		rules, certificates = rules+len(l.Rules)-1, certificates+len(l.SNICertificates)
	}
	if _, err := b.Regexes(); err != nil {
		return err
	}
	return cmp.Or(checkCount("TooManyRules", "rules per load balancer", rules, MaxRules),
		checkCount("TooManyCertificates", "certificates per load balancer", certificates, MaxSNICertificates))
}

func (l *Listener) check(t Type) error {
	switch secure := l.Protocol.IsSecure(); {
	case !slices.Contains(t.protocols(), l.Protocol):
		return Refuse("UnsupportedProtocol", "The listener protocol '%s' is not supported for the %s type",
			string(l.Protocol), t)
	case secure && l.Certificate == "":
		return Invalid("A certificate must be specified for %s listeners", l.Protocol)
	case !secure && (l.Certificate != "" || len(l.SNICertificates) > 0):
		return Invalid("A certificate cannot be specified for %s listeners", l.Protocol)
	case l.Mutual.Mode != "" && l.Protocol != HTTPS:
		return Invalid("MutualAuthentication cannot be specified for %s listeners", l.Protocol)
	case !secure && l.TLS.Name != "":
		return Invalid("An SSL policy cannot be specified for %s listeners", l.Protocol)
	case l.ALPN != "" && l.ALPN != "None" && (l.Protocol != TLS || l.NextProtocols() == nil):
		return Refuse("ALPNPolicyNotFound", "The ALPN policy '%s' is not supported for %s listeners",
			l.ALPN, l.Protocol)
	case t == Classic && (!slices.Contains(t.protocols(), l.Backend.Protocol) ||
		l.Backend.Protocol.IsHTTP() != l.Protocol.IsHTTP()):
		return Invalid("The instance protocol '%s' cannot be used with the listener on port %d",
			string(l.Backend.Protocol), l.Port)
	}
	return checkRange("The listener port", l.Port, 1, 65535)
}

// checkGroupsOf checks that a listener can forward to the groups of its rules.
func (tx *Tx) checkGroupsOf(l *Listener) error {
	for _, r := range l.Rules {
		for _, w := range r.Action.Forward {
			switch g, err := tx.Group(w.Group); {
			case err != nil:
				return err
			// A classic listener has its own instance protocol, which Listener.check validates.
			case l.Backend != nil:
			case !l.Protocol.forwardsTo(g.Protocol), g.ToBalancer && l.Protocol != TCP:
				return Refuse("IncompatibleProtocols",
					"The listener and the following target groups have incompatible protocols: %s", g.ID)
			case g.HTTP2 && l.Protocol != HTTPS:
				return Refuse("InvalidLoadBalancerAction",
					"Listener protocol '%s' is not supported with a target group "+
						"with the protocol-version 'HTTP2' or 'GRPC'", l.Protocol)
			}
		}
	}
	return nil
}

func (p Protocol) forwardsTo(target Protocol) bool {
	switch p {
	case HTTP, HTTPS:
		return target.IsHTTP()
	case TLS:
		return target == TLS || target == TCP
	}
	return target == p || target == TCPUDP
}
