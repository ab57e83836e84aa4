package balancer

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"
)

const groupPrefix = "targetgroup/"

// group returns the target group with the given ID, or nil.
func (tx *Tx) group(id string) (*TargetGroup, error) {
	g, err := load(tx, &groupTable, tx.groups, rowName(id))
	// Rows are keyed by name, so the row may belong to a newer group with another ID.
	if g == nil || !matches(id, g.ID) {
		return nil, err
	}
	return g, nil
}

// Group returns the target group with the given ID. If there is none, the reason is GroupNotFound.
func (tx *Tx) Group(id string) (*TargetGroup, error) {
	g, err := tx.group(id)
	if g == nil && err == nil {
		err = notFound(GroupNotFound, "One or more target groups not found")
	}
	return g, err
}

// GroupNamed is like Group, for a name.
func (tx *Tx) GroupNamed(name string) (*TargetGroup, error) {
	if err := checkName("target group", name); err != nil {
		return nil, err
	}
	return tx.Group(groupPrefix + name)
}

// Groups is like [Tx.Balancers], for the target groups of ELBv2.
func (tx *Tx) Groups(after string, limit int) (page []*TargetGroup, next string, err error) {
	return list(tx, &groupTable, rowName(groupPrefix), after, limit)
}

// NewGroup returns a target group with the defaults of its protocol, for [Tx.CreateGroup].
func (tx *Tx) NewGroup(name, vpc string, protocol Protocol, port int) (*TargetGroup, error) {
	if err := cmp.Or(checkName("target group", name), checkRange("The port", port, 1, 65535),
		checkOneOf("The protocol", protocol, HTTP, HTTPS, TCP, TLS, UDP, TCPUDP)); err != nil {
		return nil, err
	}
	if v := tx.nets.VPC(vpc); v == nil {
		return nil, Invalid("The VPC ID '%s' is not found", vpc)
	}
	g := &TargetGroup{
		ID: groupPrefix + name + "/" + randomID(), Account: tx.account, VPC: vpc, Protocol: protocol, Port: port,
		Check:        HealthCheck{Protocol: TCP, IntervalSeconds: 30, TimeoutSeconds: 10, Healthy: 5, Unhealthy: 2},
		DrainSeconds: 300, CloseAfterDrain: protocol == UDP || protocol == TCPUDP,
		Stickiness: Stickiness{Type: SourceIP},
	}
	if protocol.IsHTTP() {
		g.Check.TimeoutSeconds, g.Stickiness = 5, Stickiness{Type: BalancerCookie, Seconds: 86400, AppSeconds: 86400}
		g.SetCheckProtocol(protocol)
	}
	return g, nil
}

// SetCheckProtocol sets the protocol of the health check, and adjusts the path and success codes to match.
func (g *TargetGroup) SetCheckProtocol(p Protocol) {
	c := &g.Check
	c.Protocol = p
	switch {
	case !p.IsHTTP():
		c.Path, c.Codes = "", ""
	// Already an HTTP check: keep its path and codes.
	case c.Path != "":
	case g.Protocol.IsHTTP() || isClassic(g.ID):
		c.Path, c.Codes = "/", "200"
	default:
		c.Path, c.Codes = "/", "200-399"
	}
}

// CreateGroup adds a target group and returns it. If the account has a group with the same name and settings,
// CreateGroup returns that group instead.
func (tx *Tx) CreateGroup(g *TargetGroup) (*TargetGroup, error) {
	settings := func(g *TargetGroup) [9]any {
		return [...]any{g.VPC, g.Protocol, g.Port, g.HTTP2, g.GRPC, g.ByIP, g.ToBalancer, g.IPv6, g.Check}
	}
	key := rowName(g.ID)
	old, err := load(tx, &groupTable, tx.groups, key)
	if old != nil && settings(old) != settings(g) {
		return nil, Refuse("DuplicateTargetGroupName",
			"A target group with the same name '%s' exists, but with different settings", g.Name())
	}
	g = cmp.Or(old, g)
	tx.groups[key] = g
	return g, err
}

// DeleteGroup deletes a target group, unless a load balancer uses it.
func (tx *Tx) DeleteGroup(g *TargetGroup) error {
	if g.Balancer != "" {
		return Refuse("ResourceInUse", "Target group '%s' is currently in use by a listener or a rule", g.ID)
	}
	// A nil entry deletes the row at commit.
	tx.groups[rowName(g.ID)] = nil
	return nil
}

// planGroup validates a target group change and updates the count for the target quota. It discards the health check
// results if the group is deleted or its load balancer changes. old or g may be nil.
func (tx *Tx) planGroup(old, g *TargetGroup) error {
	tx.addedTargets += g.countedTargets() - old.countedTargets()
	if old != nil && (g == nil || g.Balancer != old.Balancer) {
		tx.batch.Delete(ObservedRow(tx.account, old.ID))
	}
	if g == nil {
		return nil
	}
	protocols := []Protocol{HTTP, HTTPS}
	switch {
	case isClassic(g.ID):
		protocols = append(protocols, TCP, TLS)
	case !g.Protocol.IsHTTP():
		protocols = append(protocols, TCP)
	// Only classic and non-HTTP groups may have a timeout equal to the interval. HealthCheck.check rejects longer ones.
	case g.Check.TimeoutSeconds == g.Check.IntervalSeconds:
		return g.Check.timeoutTooLong()
	}
	return Join(g.Check.check(g.GRPC), checkOneOf("The health check protocol", g.Check.Protocol, protocols...),
		g.CheckAttributes())
}

func checkCookie(name string) error {
	if !consistsOf(name, 256, tokenCharacters) || strings.HasPrefix(name, "AWSALB") || name == "AWSELB" {
		return Invalid("The cookie name '%s' is not valid, or is reserved", name)
	}
	return nil
}

func (c *HealthCheck) timeoutTooLong() error {
	return Invalid("Health check timeout '%d' must be smaller than the interval '%d'", c.TimeoutSeconds,
		c.IntervalSeconds)
}

func (c *HealthCheck) check(grpc bool) error {
	switch _, err := url.ParseRequestURI(c.Path); {
	case c.TimeoutSeconds > c.IntervalSeconds:
		return c.timeoutTooLong()
	case !c.Protocol.IsHTTP() && c.Path+c.Codes != "":
		return Invalid("Health check paths and matchers are not supported for %s health checks", string(c.Protocol))
	case !c.Protocol.IsHTTP():
	case err != nil || !consistsOf(c.Path, 1024, urlCharacters) || c.Path[0] != '/':
		return Invalid("Health check path '%s' must begin with a '/' character and can only contain printable ASCII "+
			"characters, without spaces", c.Path)
	case grpc && !validCodes(c.Codes, 0, 99):
		return Invalid("Health check matcher gRPC code '%s' must be within '0-99' inclusive", c.Codes)
	case !grpc && !validCodes(c.Codes, 200, 599):
		return Invalid("Health check matcher HTTP code '%s' must be within '200-599' inclusive", c.Codes)
	}
	return nil
}

// validCodes reports whether codes is a list such as "200,300-399" within the given bounds.
func validCodes(codes string, lowest, highest uint64) bool {
	for item := range strings.SplitSeq(codes, ",") {
		least := lowest
		for _, bound := range strings.SplitN(item, "-", 2) {
			code, err := strconv.ParseUint(bound, 10, 16)
			if err != nil || code < least || code > highest {
				return false
			}
			least = code
		}
	}
	return len(codes) <= maxValue
}

// ParsePort returns the port of a health check, or a ValidationError.
func ParsePort(text string) (int, error) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, Invalid("Health check port '%s' must be between '1' and '65535' inclusive", text)
	}
	return int(port), nil
}
