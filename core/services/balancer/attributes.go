package balancer

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// The defaults of Listener.IdleSeconds and Attributes.KeepAliveSeconds.
const DefaultIdleSeconds, DefaultKeepAliveSeconds = 350, 3600

// The headers that tell a target the client's TLS version and cipher suite.
const TLSVersionHeader, TLSCipherHeader = "x-amzn-tls-version", "x-amzn-tls-cipher-suite"

// Threshold is the minimum count and percentage of healthy targets.
type Threshold struct {
	Count   int // 0 means 1; may be Off
	Percent int
}

// Off is the Count of a Threshold that any number meets.
const Off = -1

// Met reports whether enough targets are healthy.
func (t Threshold) Met(healthy, all int) bool {
	return healthy >= cmp.Or(t.Count, 1) && healthy*100 >= t.Percent*all
}

func (t Threshold) check(leastCount int) error {
	return Join(checkRange("The minimum number of healthy targets", cmp.Or(t.Count, 1), leastCount, MaxTargets),
		checkRange("The minimum percentage of healthy targets", cmp.Or(t.Percent, 1), 1, 100))
}

// CheckAttributes returns an error that names all attributes with invalid values.
func (b *Balancer) CheckAttributes() error {
	a := &b.Attributes
	// A zero value means the default, so cmp.Or substitutes a value that passes.
	return Join(a.AccessLog.check("access"), a.ConnectionLog.check("connection"), a.HealthLog.check("health check"),
		checkRange("The idle timeout", a.IdleSeconds, 1, 4000),
		checkRange("The client keep-alive", cmp.Or(a.KeepAliveSeconds, DefaultKeepAliveSeconds), 60, week),
		checkOneOf("ipv6.deny_all_igw_traffic", cmp.Or(a.DenyGateway, "true"), "true", "false"),
		checkOneOf("The desync mitigation mode", cmp.Or(a.Desync, "defensive"), "monitor", "defensive", "strictest"),
		checkOneOf("The mode for X-Forwarded-For", a.ForwardedFor, "append", "preserve", "remove"))
}

// DeniesGateway reports whether IPv6 clients must be in the load balancer's VPC.
func (b *Balancer) DeniesGateway() bool {
	return b.Attributes.DenyGateway == "true" || b.Attributes.DenyGateway == "" && b.Internal
}

func (l AccessLog) check(kind string) error {
	switch {
	case (l.Enabled || l.Bucket != "") && !consistsOf(l.Bucket, 63, ".-"):
		return Invalid("The bucket name '%s' for %s logs is not valid", l.Bucket, kind)
	case len(l.Prefix) > 512 || strings.Trim(l.Prefix, "/") != l.Prefix || strings.Contains(l.Prefix, "AWSLogs"):
		return Invalid("The prefix for %s logs cannot begin or end with '/', contain 'AWSLogs', or exceed 512 bytes",
			kind)
	case kind == "access" && l.Minutes != 5 && l.Minutes != 60:
		return Invalid("The interval for access logs must be 5 or 60 minutes")
	}
	return nil
}

// CheckAttributes is like [Balancer.CheckAttributes].
func (g *TargetGroup) CheckAttributes() error {
	const stickiness = "The stickiness type"
	s := g.Stickiness
	err := Join(checkRange("The deregistration delay", g.DrainSeconds, 0, 3600), g.FailOpen.check(1),
		g.DNSFailover.check(Off), checkOneOf("Cross-zone load balancing", cmp.Or(g.CrossZone, "true"), "true", "false"))
	switch {
	case isClassic(g.ID):
		return err
	case !g.Protocol.IsHTTP():
		hasUDP := g.Protocol == UDP || g.Protocol == TCPUDP
		return Join(err, checkOneOf(stickiness, s.Type, SourceIP),
			checkRange("The unhealthy draining interval", g.UnhealthySeconds, 0, 360_000),
			refuseIf(hasUDP && (g.ProxyProtocol || g.HideClient),
				"Only TCP and TLS target groups can use the proxy protocol or turn off client IP preservation"),
			refuseIf(g.ToBalancer && (g.HideClient || !g.Check.Protocol.IsHTTP()),
				"The target type alb needs IPv4, client IP preservation, and health checks by HTTP or HTTPS"),
			refuseIf(hasUDP && g.IPv6, "This server does not support UDP in IPv6 target groups"),
			refuseIf(hasUDP && g.KeepUnhealthy,
				"Only TCP and TLS target groups can keep the connections of unhealthy targets"))
	case s.Cookie != "" || s.Enabled && s.Type == AppCookie:
		err = Join(err, checkCookie(s.Cookie))
	}
	return Join(err, checkOneOf(stickiness, s.Type, BalancerCookie, AppCookie),
		checkRange("The cookie duration", s.Seconds, 1, week), checkRange("The cookie duration", s.AppSeconds, 1, week),
		checkRange("The slow start duration", cmp.Or(g.SlowStartSeconds, 30), 30, 900),
		refuseIf(g.SlowStartSeconds > 0 && (g.Random || g.LeastOutstanding), "Slow start needs round_robin"),
		refuseIf(g.AvoidAnomalies && !g.Random, "Anomaly mitigation needs weighted_random"),
		refuseIf(s.Enabled && g.CrossZone == "false", "Stickiness needs cross-zone load balancing"))
}

// CheckAttributes is like [Balancer.CheckAttributes].
func (l *Listener) CheckAttributes() error {
	err := checkRange("The idle timeout", cmp.Or(l.IdleSeconds, DefaultIdleSeconds), 60, 6000)
	for _, name := range slices.Sorted(maps.Keys(l.ResponseHeaders)) {
		if !consistsOf(l.ResponseHeaders[name], 1024, printable) {
			err = Join(err, Invalid("The value of the header %s must have 1 to 1024 printable ASCII characters", name))
		}
	}
	for _, name := range slices.Sorted(maps.Values(l.RenamedHeaders)) {
		if !consistsOf(name, 40, "-_") || isReservedHeader(strings.ToLower(name)) {
			err = Join(err, Invalid("The header name '%s' is not valid, or is reserved", name))
		}
	}
	return err
}

func isReservedHeader(name string) bool {
	return strings.HasPrefix(name, "x-forwarded-") || slices.Contains(
		[]string{"connection", "content-length", "host", "te", "trailer", "transfer-encoding", "upgrade"}, name)
}

// NextProtocols returns the protocols of the listener's ALPN policy, the preferred first.
func (l *Listener) NextProtocols() []string {
	return map[string][]string{
		"HTTP1Only": {"http/1.1", "http/1.0"}, "HTTP2Optional": {"http/1.1", "http/1.0", "h2"},
		"HTTP2Only": {"h2"}, "HTTP2Preferred": {"h2", "http/1.1", "http/1.0"},
	}[l.ALPN]
}
