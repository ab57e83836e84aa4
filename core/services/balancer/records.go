package balancer

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Type is the type of a load balancer.
type Type string

// The types. ELBv2 manages the first two, and the classic API the third.
const (
	Application Type = "application"
	Network     Type = "network"
	Classic     Type = "classic"
)

// Protocol is the protocol of a listener, of targets or of a health check.
type Protocol string

// The protocols. The classic API calls TLS "SSL".
const (
	HTTP   Protocol = "HTTP"
	HTTPS  Protocol = "HTTPS"
	TCP    Protocol = "TCP"
	TLS    Protocol = "TLS"
	UDP    Protocol = "UDP"
	TCPUDP Protocol = "TCP_UDP"
)

// IsHTTP reports whether the protocol is HTTP or HTTPS.
func (p Protocol) IsHTTP() bool { return p == HTTP || p == HTTPS }

// IsSecure reports whether the protocol is HTTPS or TLS.
func (p Protocol) IsSecure() bool { return p == HTTPS || p == TLS }

// Balancer is a load balancer with its listeners and their rules.
type Balancer struct {
	// ID is app/NAME/HEX, net/NAME/HEX or classic/NAME/HEX. HEX has 16 random digits, so no ID is used twice.
	ID         string
	Account    string
	Type       Type
	Internal   bool
	Dualstack  bool `json:",omitempty"` // the interfaces also have IPv6 addresses
	VPC        string
	Subnets    []Subnet // one for each zone
	Groups     []string // security groups; a network load balancer without any admits everybody
	Created    time.Time
	Listeners  []*Listener
	Attributes Attributes
	Reimports  int  `json:",omitempty"` // grows when a certificate of a listener gets new content
	Tags       Tags `json:",omitempty"`

	// SealedSeed is the encrypted secret from which the OIDC authentication keys are derived. It is created with the
	// first OIDC action.
	SealedSeed []byte `json:",omitempty"`

	// The policies of a classic load balancer. Their effects are copied to the listeners.
	Policies        []Policy         `json:",omitempty"`
	BackendPolicies map[int][]string `json:",omitempty"` // policy names, by instance port
}

// Name returns the name that the owner chose.
func (b *Balancer) Name() string { return nameIn(b.ID) }

// Dimension returns the load balancer's identifier, as used in its ARN, in metrics and in the description of its
// interfaces.
func (b *Balancer) Dimension() string {
	if b.Type == Classic {
		return b.Name()
	}
	return b.ID
}

// TargetGroups returns the sorted IDs of the groups that the load balancer forwards to. A classic load balancer always
// has one group, whose ID is that of the load balancer.
func (b *Balancer) TargetGroups() (ids []string) {
	if b.Type == Classic {
		return []string{b.ID}
	}
	for _, l := range b.Listeners {
		for _, r := range l.Rules {
			for _, w := range r.Action.Forward {
				ids = append(ids, w.Group)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func nameIn(id string) string {
	_, rest, _ := strings.Cut(id, "/")
	name, _, _ := strings.Cut(rest, "/")
	return name
}

// Subnet is a subnet in which a load balancer has an interface.
type Subnet struct {
	ID, Zone   string
	Address    netip.Addr `json:",omitzero"`  // the private address that the owner asked for, if any
	IPv6       netip.Addr `json:",omitzero"`  // the IPv6 address that the owner asked for, if any
	Allocation string     `json:",omitempty"` // the Elastic IP that the owner asked for, if any
}

// Attributes holds the settings of a load balancer.
type Attributes struct {
	DeletionProtection bool
	// CrossZone lets each address of the load balancer use the targets of all its zones, instead of those of one zone.
	CrossZone   bool
	IdleSeconds int // idle timeout for proxied connections
	AccessLog   AccessLog

	// For HTTP and HTTPS listeners.
	HTTP2              bool   // offered to clients over TLS
	PreserveHost       bool   // false: the Host header has the listener's port, unless that is 80 or 443
	DropInvalidHeaders bool   // headers whose names have other characters than letters, digits and hyphens
	ForwardedFor       string // what happens to X-Forwarded-For: append, preserve or remove
	ForwardedForPort   bool   // the appended address has the client's port
	Desync             string `json:",omitempty"` // the mitigation mode: monitor or strictest; empty means defensive

	// For the application type.
	KeepAliveSeconds int       `json:",omitempty"` // the age at which a client is asked to reconnect; 0 means an hour
	TLSHeaders       bool      `json:",omitempty"` // targets get TLSVersionHeader and TLSCipherHeader
	ConnectionLog    AccessLog `json:",omitzero"`
	HealthLog        AccessLog `json:",omitzero"`

	ZoneAffinity int `json:",omitempty"` // for the network type: see network.FrontendSpec
	// DenyGateway is true or false, or empty for the default: see [Balancer.DeniesGateway].
	DenyGateway string `json:",omitempty"`

	// These settings concern AWS services that Aureole lacks. They are stored, but have no effect.
	WAFFailOpen, ZonalShift bool   `json:",omitempty"`
	PrivateLinkRules        string `json:",omitempty"`
}

// The kinds of logs.
const (
	AccessLogs = iota
	ConnectionLogs
	HealthLogs
	LogKinds
)

// Logs returns the settings of the logs, by their kind.
func (a *Attributes) Logs() [LogKinds]AccessLog {
	return [...]AccessLog{a.AccessLog, a.ConnectionLog, a.HealthLog}
}

// AccessLog describes where a log is delivered.
type AccessLog struct {
	Enabled        bool
	Bucket, Prefix string
	Minutes        int // the longest time between deliveries: 5 or 60; 0 means 5
}

// Listener accepts connections on a port.
type Listener struct {
	ID string // 16 hex digits
	// Protocol is HTTP or HTTPS for the application type, TCP, TLS, UDP or TCPUDP for the network type, and HTTP,
	// HTTPS, TCP or TLS for the classic type.
	Protocol Protocol
	Port     int
	// Rules is ordered by priority. The last rule is the default rule, which always exists and has no conditions.
	Rules []*Rule

	// For secure protocols. Certificates are named by references: see [KeyPair].
	Certificate     string    `json:",omitempty"` // the default
	SNICertificates []string  `json:",omitempty"`
	TLS             TLSPolicy `json:",omitzero"`
	ALPN            string    `json:",omitempty"` // the name of a policy, for TLS: see [Listener.NextProtocols]
	Mutual          MutualTLS `json:",omitzero"`

	IdleSeconds int `json:",omitempty"` // for TCP of the network type; 0 means DefaultIdleSeconds

	// For the application type. The maps are by the name of a header, in lower case.
	ResponseHeaders map[string]string `json:",omitempty"` // the values that all responses get
	RenamedHeaders  map[string]string `json:",omitempty"` // other names for the headers that describe TLS
	NoServerHeader  bool              `json:",omitempty"` // no effect: the load balancer never adds a Server header

	Backend *Backend `json:",omitempty"` // only for the classic type
	Tags    Tags     `json:",omitempty"`
}

// TLSPolicy holds a listener's TLS negotiation settings, as crypto/tls constants.
type TLSPolicy struct {
	Name                   string
	MinVersion, MaxVersion uint16
	CipherSuites           []uint16 // for versions below 1.3
}

// Backend holds the target group settings that a classic listener overrides.
type Backend struct {
	Protocol      Protocol // HTTP or HTTPS if the listener has one of these, else TCP or TLS
	Port          int
	Stickiness    Stickiness
	ProxyProtocol bool     // version 1, for TCP and TLS
	Policies      []string // the names of the listener's policies
}

// Policy is a policy of a classic load balancer.
type Policy struct {
	Name, Type string
	Attributes []Pair
}

// Pair is a key and its value.
type Pair struct{ Key, Value string }

// Rule applies its action to the requests that meet all its conditions.
type Rule struct {
	ID         string // 16 hex digits
	Priority   int    // 1 to 50,000, or 0 for the default rule
	Conditions []Condition
	Action     Action
	Transforms []Transform `json:",omitempty"`
	// SealedSecret is the encrypted client secret for Action.OIDC. As for Balancer.SealedSeed, its encryption context
	// is the key of the load balancer's row.
	SealedSecret []byte `json:",omitempty"`
	Tags         Tags   `json:",omitempty"`
}

// The fields of conditions. In the values for hosts, paths, headers and queries, * stands for any text and ? for any
// character. Only paths and methods are case-sensitive.
const (
	FieldHost     = "host-header"
	FieldPath     = "path-pattern"
	FieldHeader   = "http-header"
	FieldMethod   = "http-request-method"
	FieldQuery    = "query-string"
	FieldSourceIP = "source-ip" // the values are CIDR blocks
)

// Condition is met if any of its values matches.
type Condition struct {
	Field   string
	Header  string   `json:",omitempty"` // the name, for FieldHeader
	Values  []string `json:",omitempty"`
	Regexes []string `json:",omitempty"` // replaces Values, for hosts, paths and headers
	Query   []Pair   `json:",omitempty"` // replaces Values for FieldQuery; an empty key matches every key
}

// Action has one of Forward, Redirect and Response.
type Action struct {
	Forward       []WeightedGroup `json:",omitempty"`
	StickySeconds int             `json:",omitempty"` // how long a cookie keeps a client with one of the groups
	Redirect      *Redirect       `json:",omitempty"`
	Response      *FixedResponse  `json:",omitempty"`
	Order         int             `json:",omitempty"` // as specified by the user

	// Optional authentication that a request must pass first. At most one of these is set.
	OIDC *OIDC `json:",omitempty"`
	JWT  *JWT  `json:",omitempty"`

	UnusedStickySeconds int `json:",omitempty"` // the configured duration while stickiness is disabled
}

// WeightedGroup is a target group with its share of the requests.
type WeightedGroup struct {
	Group  string // ID
	Weight int    // 0 to 999
}

// Redirect responds with a Location. #{protocol}, #{host}, #{port}, #{path} and #{query} stand for the parts of the
// request; #{path} lacks the leading slash.
type Redirect struct {
	Protocol, Host, Port, Path, Query string
	Status                            int // 301 or 302
}

// FixedResponse responds without a target.
type FixedResponse struct {
	Status            int
	ContentType, Body string
}

// TargetGroup is a set of targets with their health check.
type TargetGroup struct {
	ID       string // targetgroup/NAME/HEX, or the ID of a classic load balancer
	Account  string
	VPC      string
	Balancer string `json:",omitempty"` // the ID of the only load balancer that forwards to the group, if any
	// Listeners is how many listeners forward to the group, if its load balancer is of the network type.
	Listeners int `json:",omitempty"`

	Protocol Protocol // empty for a classic load balancer: see Backend. Certificates of targets are not verified
	Port     int      // the default for new targets
	HTTP2    bool     // requests and health checks use HTTP/2, even without TLS
	GRPC     bool     `json:",omitempty"` // requires HTTP2; health checks use gRPC calls and status codes
	ByIP     bool     // the targets are addresses instead of instances
	IPv6     bool     `json:",omitempty"` // the targets are reached by IPv6, and so through the proxy
	Check    HealthCheck
	Targets  []Target

	ToBalancer bool `json:",omitempty"` // the only target is an application load balancer, by its ARN

	DrainSeconds     int  // the deregistration delay
	SkipDraining     bool // a classic load balancer has draining turned off
	CloseAfterDrain  bool // Network Load Balancer: close a target's connections when draining ends
	ProxyProtocol    bool // version 2, for TCP and TLS
	HideClient       bool // for TCP and TLS: the targets see the address of the load balancer
	LeastOutstanding bool // the target with the fewest open requests is chosen, instead of round robin
	Stickiness       Stickiness
	Tags             Tags `json:",omitempty"`

	Random           bool   `json:",omitempty"` // targets are chosen at random, instead of round robin
	AvoidAnomalies   bool   `json:",omitempty"` // with Random: a target gets fewer requests the more of them fail
	SlowStartSeconds int    `json:",omitempty"` // time over which a newly healthy target ramps up to its full share
	CrossZone        string `json:",omitempty"` // true or false; empty means the load balancer's setting
	// healthy-target threshold below which unhealthy targets get traffic too
	FailOpen Threshold `json:",omitzero"`
	// Healthy-target threshold below which a zone's address is removed from DNS.
	DNSFailover Threshold `json:",omitzero"`
	// KeepUnhealthy keeps a Network Load Balancer's connections open when their target becomes unhealthy: for
	// UnhealthySeconds, or indefinitely if that is 0.
	KeepUnhealthy    bool `json:",omitempty"`
	UnhealthySeconds int  `json:",omitempty"`
}

// Name returns the name that the owner chose.
func (g *TargetGroup) Name() string { return nameIn(g.ID) }

// The types of stickiness.
const (
	BalancerCookie = "lb_cookie"
	AppCookie      = "app_cookie" // begins when the target sets a cookie
	SourceIP       = "source_ip"  // for the network type
)

// Stickiness configures sticky sessions, which bind a client to one target.
type Stickiness struct {
	Enabled    bool
	Type       string
	Seconds    int    // the lifetime for BalancerCookie; 0 means the browser's session
	Cookie     string // the target's cookie, for AppCookie
	AppSeconds int    // the lifetime for AppCookie; 0 means that of the target's cookie
}

// HealthCheck describes how targets are checked.
type HealthCheck struct {
	Protocol                        Protocol // HTTP, HTTPS, TCP or TLS
	Port                            int      // 0 means the port of the target
	Path                            string   // may have a query
	Codes                           string   // success codes, such as "200", "200,202" or "200-299"
	IntervalSeconds, TimeoutSeconds int
	Healthy, Unhealthy              int // how many results in a row change the state
}

// TargetID identifies a target within its group.
type TargetID struct {
	ID   string // an instance, which stands for its first address of the group's family, or an address in the VPC
	Port int    // 0 for a classic load balancer
}

// Target is a registered target.
type Target struct {
	TargetID
	Registered time.Time
	// DrainUntil is set by deregistration. The target gets no new traffic from then on. After DrainUntil the target
	// counts as absent, although it stays in the record until the next change.
	DrainUntil time.Time `json:",omitzero"`
}

// The target states.
const (
	Initial     = "initial"
	Healthy     = "healthy"
	Unhealthy   = "unhealthy"
	Unused      = "unused"
	Draining    = "draining"
	Unavailable = "unavailable"

	UnhealthyDraining = "unhealthy.draining" // see TargetGroup.KeepUnhealthy
)

// Health is the state of a target, in the terms of ELBv2.
type Health struct {
	TargetID
	State       string
	Reason      string // such as Target.Timeout; empty for a healthy target
	Description string
}
