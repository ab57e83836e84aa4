package network

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Store  kv.Store
	Logger *slog.Logger // nil discards the log
	Region string
	Zones  []Zone
	// PublicPool lists the ranges of public addresses. The first and the last address of each range are not used.
	PublicPool []netip.Prefix
	// IPv6Pool is the range that the IPv6 blocks of VPCs come from. If it is the zero value, VPCs get none.
	IPv6Pool netip.Prefix
	// RelayAbove is the number of hosts above which the blocks of the [Pool] get relays. 0 means never.
	RelayAbove int
	// PublicDomain is the domain of public host names. If it is empty, public addresses have no names, unless
	// AddressAsName makes each address its own name, which needs no resolver.
	PublicDomain  string
	AddressAsName bool
	Limits        Limits
	Quotas        *quota.Service // supplies the PublicQuota limits; nil means unlimited
	// CachedRecords, if positive, makes the Service read the records of an account from Replica when a call needs them,
	// and keep about that many. An interface counts once, and another record once for each 128 bytes. Such a Service
	// cannot serve the agent of a host. 0 keeps all records.
	CachedRecords int
	Replica       kv.Store // this node's copy of Store, which can be read without a quorum
}

// Zone is an availability zone.
type Zone struct {
	Name string // us-east-1a
	ID   string // use1-az1
}

// Limits holds the quotas, which are the same for every account.
type Limits struct {
	VPCs              int
	CIDRsPerVPC       int
	SubnetsPerVPC     int
	GroupsPerVPC      int
	RulesPerGroup     int // per direction and address family
	GroupsPerNIC      int
	Interfaces        int
	AddressesPerNIC   int
	ElasticIPs        int
	Gateways          int
	RouteTablesPerVPC int
	RoutesPerTable    int // per address family
	ACLsPerVPC        int
	EntriesPerACL     int // per direction and address family
	DHCPOptions       int

	NATGatewaysPerZone    int
	PeeringsPerVPC        int // active
	PeeringRequests       int // maximum number of requests that an account has made and that await acceptance
	Endpoints             int
	PrefixLists           int
	ReservationsPerSubnet int
	FlowLogs              int
	FlowLogsPerResource   int
}

// DefaultLimits returns EC2's default quotas, except for interfaces, of which a private cloud may have more.
func DefaultLimits() Limits {
	return Limits{
		VPCs: 5, CIDRsPerVPC: 5, SubnetsPerVPC: 200, GroupsPerVPC: 2500, RulesPerGroup: 60, GroupsPerNIC: 5,
		Interfaces: 10_000, AddressesPerNIC: 50, ElasticIPs: 5, Gateways: 5, RouteTablesPerVPC: 200,
		RoutesPerTable: 500, ACLsPerVPC: 200, EntriesPerACL: 20, DHCPOptions: 100,
		NATGatewaysPerZone: 5, PeeringsPerVPC: 50, PeeringRequests: 25, Endpoints: 20, PrefixLists: 100,
		ReservationsPerSubnet: 100, FlowLogs: 1000, FlowLogsPerResource: 5,
	}
}

// Validate returns an error if c is invalid.
func (c Config) Validate() error {
	switch {
	case c.Store == nil:
		return errors.New("network: no store")
	case c.CachedRecords > 0 && c.Replica == nil:
		return errors.New("network: no replica to read accounts from")
	case c.Region == "":
		return errors.New("network: no region")
	case len(c.Zones) == 0 || len(c.Zones) > maxZones:
		return fmt.Errorf("network: %d zones; a region has 1 to %d", len(c.Zones), maxZones)
	case c.Limits == Limits{}:
		return errors.New("network: no limits")
	}
	for i, p := range c.PublicPool {
		if !p.IsValid() || !p.Addr().Is4() || p != p.Masked() || p.Bits() > 30 || p.Bits() < 8 {
			return fmt.Errorf("network: public pool %s: want an IPv4 range of /8 to /30", p)
		}
		if slices.ContainsFunc(c.PublicPool[:i], p.Overlaps) {
			return fmt.Errorf("network: public pool %s overlaps another", p)
		}
	}
	if c.IPv6Pool.IsValid() {
		return CheckIPv6Pool(c.IPv6Pool)
	}
	return nil
}

// maxZones is the number of /20 subnets in the default VPC.
const maxZones = 16

// Service manages the networks of the cloud. It is safe for concurrent use. Close it before its store.
type Service struct {
	Excluded Exclusions

	Relays RelayConfig
	Hosts  HostView

	store kv.Store
	log   *slog.Logger
	conf  Config
	limit Limits

	rows            *controlstore.Follower
	index           *controlstore.Index // nil unless Config.CachedRecords is set
	private, public *picker

	mu *memory
}

// memory is a Service's in-memory state and its lock.
type memory struct {
	sync.RWMutex
	state   *state
	applied kv.Index      // last commit that state includes
	changed chan struct{} // closed and replaced when the network changes
	version uint64        // number of changes of the network
	journal journal
}

// Open loads the network's rows and then watches them for changes.
func Open(ctx context.Context, c Config) (*Service, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Service{store: c.Store, log: c.Logger, conf: c, limit: c.Limits, private: newPicker(), public: newPicker()}
	s.mu = &memory{changed: make(chan struct{})}
	s.Hosts, s.Relays = HostView{s.mu, &s.conf}, c.relays()
	var err error
	s.rows, err = controlstore.LoadAndWatch(ctx, c.Store, c.Logger, controlstore.Memory{
		Prefix: RowPrefix, What: "networks", Load: s.load, Apply: s.apply,
	})
	if err != nil {
		return nil, fmt.Errorf("network: %w", err)
	}
	if c.CachedRecords > 0 {
		if s.index, err = controlstore.OpenIndex(ctx, c.Store, c.Logger, "network rows", indexers()); err != nil {
			s.rows.Close()
			return nil, fmt.Errorf("network: %w", err)
		}
	}
	c.Quotas.AddMeter(PublicQuota, s.meterPublic)
	return s, nil
}

// Close stops the watch. Reads still return what the Service has in memory.
func (s *Service) Close() {
	s.rows.Close()
	if s.index != nil {
		s.index.Close()
	}
}

// Changed returns a channel that is closed when the network changes next.
func (s *Service) Changed() <-chan struct{} {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.changed
}

// Version returns a number that grows with every change of the network. It is greater than 0 and starts again with each
// process.
func (s *Service) Version() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.version
}

// Limits returns the quotas.
func (s *Service) Limits() Limits { return s.limit }

// Zones returns the availability zones, in order.
func (s *Service) Zones() []Zone { return s.conf.Zones }

// ZoneID returns the id of a zone, or an empty string if there is no such zone.
func (s *Service) ZoneID(name string) string {
	for _, z := range s.conf.Zones {
		if z.Name == name {
			return z.ID
		}
	}
	return ""
}

// PrivateName returns the host name of a private address, such as ip-172-31-0-5.ec2.internal.
func (s *Service) PrivateName(a netip.Addr) string {
	label := a.AppendTo(make([]byte, 0, 16))
	for k, c := range label {
		if c == '.' {
			label[k] = '-'
		}
	}
	return "ip-" + string(label) + "." + s.PrivateDomain()
}

// Hostname returns the host name of the guest behind an interface. It contains either the private address or the
// instance id.
func (s *Service) Hostname(nic *Interface) string {
	if at := nic.Attachment; at != nil && at.ResourceName {
		return at.Instance + "." + s.PrivateDomain()
	}
	return s.PrivateName(nic.Addresses[0].Private)
}

// PrivateDomain returns the domain of private host names.
func (s *Service) PrivateDomain() string { return s.conf.privateDomain() }

func (c *Config) privateDomain() string {
	if c.Region == "us-east-1" {
		return "ec2.internal"
	}
	return c.Region + ".compute.internal"
}

// PublicName returns the host name of a public address in a VPC, or an empty string if it has none. As on EC2, the
// VPC needs both of its DNS attributes.
func (s *Service) PublicName(v *VPC, a netip.Addr) string {
	switch {
	// The address has no name.
	case !a.IsValid() || v == nil || !v.DNSHostnames || !v.DNSSupport:
	case s.conf.PublicDomain != "":
		return "ec2-" + strings.ReplaceAll(a.String(), ".", "-") + "." + s.conf.PublicDomain
	case s.conf.AddressAsName:
		return a.String()
	}
	return ""
}

func (st *state) interfacesOf(instance string) []*Interface {
	found := st.nics.ofInstance(instance)
	slices.SortFunc(found, func(a, b *Interface) int { return a.Attachment.DeviceIndex - b.Attachment.DeviceIndex })
	return found
}
