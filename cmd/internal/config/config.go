// Package config reads the settings of the server. They come from command line flags, AUREOLE_* environment variables,
// a YAML file and defaults, in this order of precedence.
//
// Every setting has one name, which is used for the flag (--tls-cert), the variable (AUREOLE_TLS_CERT) and the key in
// the file (tls-cert). An unknown key or an invalid value is an error that names the key and its source. Load returns
// only a Config that has passed Validate.
//
// The package also divides the memory and the file descriptors of the process ([Limits]). It opens no part of the
// server.
package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/services/topic"
	"github.com/aureole-cloud/aureole/storage/kv/mysql"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// maxInlineLimit is the largest object size that the caches and logs of the metadata store are designed for.
const maxInlineLimit = 16 << 10

// externalInlineLimit is the default InlineLimit with an external object index, where a row takes about twice its size
// on each replica.
const externalInlineLimit = 512

// Config holds the settings of one server.
type Config struct {
	Machine Machine

	Data        []string // data directories; each has a device, and the first also has the metadata store
	Remember    bool     // reuse the last start's settings, saved in the first data directory; see LoadServed
	Listen      string   // host:port of the API
	AdminListen string   // host:port of health and metrics; "off" for none
	AdminHosts  []string // names allowed in the Host header on the admin listener, besides IP addresses and localhost

	ConsoleListen   string // host:port of the web console; "auto" for a port on the host of Listen; "off" for none
	ConsoleURL      string // origin at which browsers reach the console; "" for its port on the host that they use
	ConsoleEndpoint string // the same for the endpoint
	ConsoleDir      string // directory with a build of the console; "" for the embedded build

	MaxConnections  int      // connections at a time; 0 means as many as memory and file descriptors allow
	SharedAddresses []string // address ranges of proxies and gateways, which may use all connections
	TrustedProxies  []string // address ranges of proxies whose X-Forwarded-For and X-Forwarded-Proto are believed

	Replicas       int      // replicas of each large object; 0 means min(3, devices)
	Partitions     int      // partitions of a new region's ring; 0 is the default
	ErasureCode    string   // erasure code of a new region; see datadir.DevicesConfig.Coding
	Region         string   // the region that the server reports
	RegionListen   string   // host:port for the calls of a paired region; "" for none
	StrictRegion   bool     // refuse signatures for other regions
	SigV4Only      bool     // refuse signatures of version 2
	RemoteAdmin    bool     // serve the operator's actions of the admin API on the endpoint
	S3Dialect      string   // whose S3 behaviour to follow where implementations differ: aws or ceph
	Zones          int      // number of availability zones: REGIONa, REGIONb, …
	Domains        []string // domains for virtual-host addressing: BUCKET.NAME
	WebsiteDomains []string // domains for websites: BUCKET.NAME
	WebsiteListen  string   // host:port of a listener for websites only; "" for none
	Hypervisor     string   // off, libvirt or test
	// HypervisorGiven indicates that Hypervisor is the operator's choice and not the default.
	HypervisorGiven bool

	RemoteJoinTokens bool // with RemoteAdmin, also make join tokens on the endpoint
	DelegateAccounts bool // with RemoteAdmin, also accept IAM's parameter DelegateAccount

	RequireMFA     string // whose sign-ins need MFA: off, operator or all
	TrustPlainHTTP bool   // accept passwords and the operator's actions from other machines without TLS

	DefaultEncryption string // default encryption of buckets: none or AES256
	CustomerKeysTLS   bool   // refuse SSE-C over plain HTTP

	PublicAddresses []string // ranges of the public addresses for instances
	IPv6Addresses   string   // range of the IPv6 blocks of VPCs
	PublicDomain    string   // domain of instances' public DNS names; "" uses the address as the name; or "off"
	DNSListen       string   // host:port of a name server for that domain; "" for none

	DNSNames         []string // DNS names of the name servers, for the NS records of hosted zones
	WebsiteAddresses []string // for alias records that lead to websites
	GuestEndpoint    string   // whether guests reach the endpoint in their VPC: on, off, or its host name there
	HostConnections  int      // size of the conntrack tables; 0 means the kernel's limit
	ShareWarmImages  bool     // instances of other accounts start from the saved memory of a warm image too
	StoreReplicas    int      // 1 or 3; 0 keeps the last choice
	StoreDirs        []string // directories for the metadata store, instead of Data

	Join            string   // token of the cluster to join
	ComputeOnly     bool     // join without a replica of the metadata store and without devices
	ClusterAddress  string   // host:port for other nodes
	ClusterPeers    []string // host:port at which other nodes are looked for after they have moved
	NodeName        string
	NodeZone        string
	ElectionTimeout time.Duration
	HostLease       time.Duration
	GuestShutdown   time.Duration
	HostZone        string

	LibvirtSocket  string        // path of libvirtd's socket
	HostPrefix     string        // prefix for the names of taps, namespaces and nftables tables on the host
	HostFirewall   string        // what to do about Docker, ufw and firewalld: open, check or off
	HostServices   []string      // ports of this host that instances may reach besides the endpoint
	GuestReach     []string      // private ranges that instances may connect to
	RelayAbove     int           // number of hosts above which public address traffic uses relays; 0 means never
	PublicRouted   bool          // public addresses are reached from outside, so they are not masqueraded
	EncryptOverlay bool          // packets of instances are encrypted between hosts
	InstanceDir    string        // for disks and cached images; "" means a directory in the first data directory
	InstanceTypes  string        // file with instance types in addition to the built-in ones
	VCPUOvercommit float64       // vCPUs that instances may have, per CPU of the host
	HostMemory     int64         // memory for instances in bytes; 0 means the host's, less a reserve
	Quotas         []string      // other quotas per account, NAME=NUMBER
	TerminatedFor  time.Duration // how long terminated instances stay visible
	RoleRotation   time.Duration // interval after which an instance gets new credentials

	CPUModel             string // CPU model that guests see; "" means the host's own CPU
	MachineType          string // QEMU machine type for guests; "" means the newest
	NestedVirtualization bool   // instance owners may request nested virtualization

	OIDCPlainHTTP   bool     // identity providers on other hosts may be reached without TLS
	EgressAddresses []string // ranges that tenants may make the server connect to, besides public addresses

	PublicURL string // public URL of the endpoint, for links in notifications
	Mail      topic.Mail

	TLSCert       string   // PEM file with the certificate chain
	TLSKey        string   // PEM file with the certificate's key
	TLSSelfSigned bool     // use a certificate from a CA that the server creates in the data directory
	TLSNames      []string // further names and addresses in the self-signed certificate

	TLSACME          []string // names for which an ACME server issues certificates
	TLSACMEDirectory string   // URL of that server; "" for Let's Encrypt
	TLSACMEEmail     string   // contact of the account there; may be empty

	Audit         string // which calls are recorded: management, all or off
	AuditSize     int64  // size limit for the files of each kind of audit record
	AuditBucket   string // BUCKET or BUCKET/PREFIX; "" for none
	AuditInterval time.Duration

	LogFormat string // text or json
	LogLevel  string // debug, info, warn or error
	AccessLog string // all, errors or off
	Pprof     bool   // serve profiles on the admin listener

	IndexStore    string // URL of the database for the index shards, without a password; "" for the embedded index
	IndexPassword string

	InlineLimit     int64         // larger objects are written to the devices
	MemoryLimit     int64         // soft limit of the Go heap in bytes, or AutoMemoryLimit; 0 means none
	CacheSize       int64         // for the metadata store's block cache and memtables, or AutoMemoryLimit
	ShutdownTimeout time.Duration // how long running requests may take when the server stops

	DeleteGrace time.Duration // how long the blobs of deleted objects stay for requests that still read them
	OrphanGrace time.Duration // minimum age of a blob that the server removes as an orphan
	// JournalInterval is the time between writes to the metadata journal; 0 disables the journal.
	JournalInterval time.Duration

	DeviceTimeout time.Duration // how long a device may be unreachable or broken before its replicas are created again
	DiskTimeout   time.Duration // timeout for one I/O call to a device's disk
	ScrubInterval time.Duration // from the end of a device's scrub to the beginning of the next
	// ScrubIntervalGiven is set if the operator has chosen ScrubInterval. Otherwise large devices get a longer one.
	ScrubIntervalGiven bool
	ScrubRate          int64 // bytes per second and device; 0 means no limit
	RepairRate         int64 // bytes per second; 0 means no limit
	RepairShare        int   // percent of time that this node spends on repair while it serves clients

	DefaultOwnership  string // for new buckets: BucketOwnerEnforced, BucketOwnerPreferred or ObjectWriter
	BlockPublicAccess bool   // default for new buckets
	// which small objects lifecycle rules move: all_storage_classes_128K or varies_by_storage_class
	DefaultTransition string

	KeyCommand            string // prints the secret that the keys in the data directory are encrypted with
	RecoveryPassphrase    string // decrypts these keys without that secret
	NewRecoveryPassphrase string // replaces RecoveryPassphrase

	RootAccessKeyID     string // set these to choose the root's access key instead of a generated one
	RootSecretAccessKey string
	RootAccountID       string

	LifecycleDay time.Duration // length of a day for lifecycle rules; shorter in tests
}

// AutoMemoryLimit is the MemoryLimit that selects a fraction of the machine's or cgroup's memory.
const AutoMemoryLimit = -1

// EncryptionS3 is S3's name for SSE-S3.
const EncryptionS3 = "AES256"

// Default returns the default settings.
func Default() Config {
	return Config{
		Data:              []string{"./data"},
		Remember:          true,
		RemoteAdmin:       true,
		RequireMFA:        "off",
		Listen:            "127.0.0.1:9000",
		ConsoleListen:     "auto",
		AdminListen:       "127.0.0.1:9001",
		Region:            "us-east-1",
		S3Dialect:         compat.NameAmazon,
		Zones:             3, // templates for AWS often expect three
		Hypervisor:        "off",
		DefaultEncryption: "none",
		Audit:             "management",
		AuditSize:         128 << 20,
		AuditInterval:     time.Minute,
		LogFormat:         "text",
		LogLevel:          "info",
		AccessLog:         "errors",
		InlineLimit:       maxInlineLimit,
		MemoryLimit:       AutoMemoryLimit,
		CacheSize:         AutoMemoryLimit,
		ShutdownTimeout:   20 * time.Second,
		DeleteGrace:       10 * time.Minute,
		JournalInterval:   15 * time.Second,
		OrphanGrace:       24 * time.Hour,
		DeviceTimeout:     10 * time.Minute,
		DiskTimeout:       10 * time.Second,
		ScrubInterval:     repair.DefaultConfig().AuditInterval,
		ScrubRate:         repair.DefaultConfig().AuditRate,
		RepairShare:       repair.DefaultConfig().BusyShare,

		PublicAddresses: []string{"100.65.0.0/16"},
		RelayAbove:      256,
		IPv6Addresses:   "fda0:7e01:e600::/40",
		GuestEndpoint:   "on",
		ElectionTimeout: 500 * time.Millisecond,
		HostLease:       20 * time.Second,
		GuestShutdown:   4 * time.Minute,

		LibvirtSocket:  "/var/run/libvirt/libvirt-sock",
		HostPrefix:     "au",
		HostFirewall:   "open",
		VCPUOvercommit: 16,
		TerminatedFor:  time.Hour,
		RoleRotation:   time.Hour,

		DefaultOwnership:  "BucketOwnerEnforced",
		DefaultTransition: "all_storage_classes_128K",
		LifecycleDay:      24 * time.Hour,
	}
}

const maxZones = 6

// ZoneNames returns the names of the availability zones.
func (c *Config) ZoneNames() []string {
	names := make([]string, c.Zones)
	for i := range names {
		names[i] = c.Region + string(rune('a'+i))
	}
	return names
}

// TLS reports whether the API is served over TLS.
func (c *Config) TLS() bool { return c.TLSSelfSigned || c.TLSCert != "" || len(c.TLSACME) > 0 }

// Validate returns an error that names an invalid setting. It also makes the data directories absolute.
func (c *Config) Validate() error {
	if err := c.validateData(); err != nil {
		return err
	}
	if err := checkAddress("listen", c.Listen); err != nil {
		return err
	}
	if c.AdminListen != "off" {
		if err := checkAddress("admin-listen", c.AdminListen); err != nil {
			return err
		}
	}
	if err := errors.Join(normalizeOrigin("public-url", &c.PublicURL), c.Mail.Validate()); err != nil {
		return err
	}
	if err := c.validateConsole(); err != nil {
		return err
	}
	if c.MaxConnections < 0 || c.MaxConnections > 1<<20 {
		return fmt.Errorf("max-connections: %d is outside 0 (automatic) to %d", c.MaxConnections, 1<<20)
	}
	if err := errors.Join(checkRanges("shared-addresses", c.SharedAddresses),
		c.checkEgress(),
		checkRanges("trusted-proxy", c.TrustedProxies)); err != nil {
		return err
	}
	if slices.ContainsFunc(c.TrustedProxies, func(r string) bool { return strings.HasSuffix(r, "/0") }) {
		return errors.New("trusted-proxy: with a range of all addresses, every client could spoof its address")
	}
	if coding, err := ring.ParseCoding(cmp.Or(c.ErasureCode, "off")); err != nil {
		return fmt.Errorf("erasure-code: %w", err)
	} else if coding.On && c.Replicas == 1 {
		return errors.New("erasure-code: small objects and writes during a failure need --replicas 2 or more")
	}
	// With more partitions, the ring of a large cluster would not fit into one row of the metadata store.
	if n := c.Partitions; n != 0 && (n < 256 || n > 65536 || n&(n-1) != 0) {
		return fmt.Errorf("partitions: %d is not a power of two from 256 to 65536", n)
	}
	if c.Replicas < 0 || c.Replicas > 16 {
		return fmt.Errorf("replicas: %d is outside 0 (automatic) to 16", c.Replicas)
	}
	if c.Region == "" || strings.ContainsAny(c.Region, "/ \t\n") {
		return fmt.Errorf("region: %q is not a region name", c.Region)
	}
	if err := checkAddress("region-listen", c.RegionListen); c.RegionListen != "" && err != nil {
		return err
	}
	if c.Zones < 1 || c.Zones > maxZones {
		return fmt.Errorf("zones: %d is outside 1 to %d", c.Zones, maxZones)
	}
	if c.WebsiteListen != "" {
		if err := checkAddress("website-listen", c.WebsiteListen); err != nil {
			return err
		}
	}
	if err := errors.Join(checkNames("admin-host", c.AdminHosts), checkNames("domain", c.Domains),
		checkNames("website-domain", c.WebsiteDomains)); err != nil {
		return err
	}
	for _, f := range []struct {
		name, value string
		allowed     []string
	}{
		{"hypervisor", c.Hypervisor, []string{"off", "libvirt", "test"}},
		{"require-mfa", c.RequireMFA, []string{"off", "operator", "all"}},
		{"host-firewall", c.HostFirewall, []string{"open", "check", "off"}},
		{"default-encryption", c.DefaultEncryption, []string{"none", EncryptionS3}},
		{"log-format", c.LogFormat, []string{"text", "json"}},
		{"log-level", c.LogLevel, []string{"debug", "info", "warn", "error"}},
		{"default-object-ownership", c.DefaultOwnership, []string{"BucketOwnerEnforced", "BucketOwnerPreferred",
			"ObjectWriter"}},
		{"default-transition-size", c.DefaultTransition,
			[]string{"all_storage_classes_128K", "varies_by_storage_class"}},
		{"s3-dialect", c.S3Dialect, compat.Names()},
		{"audit", c.Audit, []string{"management", "all", "off"}},
		{"access-log", c.AccessLog, []string{"all", "errors", "off"}},
	} {
		if !oneOf(f.value, f.allowed) {
			return fmt.Errorf("%s: %q is not one of %s", f.name, f.value, strings.Join(f.allowed, ", "))
		}
	}
	if err := c.validateTLS(); err != nil {
		return err
	}
	if err := mysql.CheckURL(c.IndexStore); c.IndexStore != "" && err != nil {
		return err
	}
	if c.InlineLimit < 0 || c.InlineLimit > maxInlineLimit {
		return fmt.Errorf("inline-limit: %d bytes is not between 0 and 16KiB", c.InlineLimit)
	}
	if c.MemoryLimit < AutoMemoryLimit || c.MemoryLimit > 0 && c.MemoryLimit < 64<<20 {
		return fmt.Errorf("memory-limit: %d bytes is below 64MiB; 0 sets no limit", c.MemoryLimit)
	}
	if c.AuditSize < 1<<20 {
		return fmt.Errorf("audit-size: %d bytes is below 1MiB", c.AuditSize)
	}
	if c.AuditInterval <= 0 {
		return fmt.Errorf("audit-interval: %v is not positive", c.AuditInterval)
	}
	if c.CacheSize < 1<<20 && c.CacheSize != AutoMemoryLimit {
		return fmt.Errorf("cache-size: %d bytes is below 1MiB", c.CacheSize)
	}
	if c.ShutdownTimeout <= 0 {
		return fmt.Errorf("shutdown-timeout: %v is not positive", c.ShutdownTimeout)
	}
	if c.DiskTimeout < time.Second || c.DiskTimeout > 25*time.Second {
		return fmt.Errorf("disk-timeout: %v is outside 1s to 25s", c.DiskTimeout)
	}
	if c.ScrubInterval < time.Second {
		return fmt.Errorf("scrub-interval: %v is below 1s", c.ScrubInterval)
	}
	for name, rate := range map[string]int64{"scrub-rate": c.ScrubRate, "repair-rate": c.RepairRate} {
		if rate != 0 && rate < 1<<20 {
			return fmt.Errorf("%s: %d bytes per second is below 1MiB; 0 removes the limit", name, rate)
		}
	}
	if c.RepairShare < 1 || c.RepairShare > 100 {
		return fmt.Errorf("repair-share: %d is outside 1 to 100", c.RepairShare)
	}
	if c.DeviceTimeout < time.Second {
		return fmt.Errorf("device-timeout %v: want at least 1s", c.DeviceTimeout)
	}
	if c.JournalInterval != 0 && (c.JournalInterval < 100*time.Millisecond || c.JournalInterval > 5*time.Minute) {
		return fmt.Errorf("journal-interval %v: must be 100ms to 5m, or 0", c.JournalInterval)
	}
	if c.DeleteGrace <= 0 || c.OrphanGrace <= 0 {
		return fmt.Errorf("delete-grace %v and orphan-grace %v: both must be positive", c.DeleteGrace, c.OrphanGrace)
	}
	if c.LifecycleDay < time.Second {
		return fmt.Errorf("lifecycle-day: %v is below one second", c.LifecycleDay)
	}
	if err := errors.Join(c.validateInstances(), c.validateGuestNames()); err != nil {
		return err
	}
	return c.validateRoot()
}

func checkRanges(setting string, ranges []string) error {
	for _, a := range ranges {
		if p, err := netip.ParsePrefix(a); err != nil || p.Masked() != p {
			return fmt.Errorf("%s: %q is not an address range such as 10.0.0.0/24 or 192.0.2.7/32", setting, a)
		}
	}
	return nil
}

// IPv6Pool returns IPv6Addresses, or the zero value if that setting is malformed.
func (c *Config) IPv6Pool() netip.Prefix {
	p, _ := netip.ParsePrefix(c.IPv6Addresses)
	return p
}

// maxGuestReach limits Config.GuestReach. Each range is a rule for every new connection of a guest.
const maxGuestReach = 256

// validateInstances validates the settings for instances.
func (c *Config) validateInstances() error {
	for _, a := range c.PublicAddresses {
		p, err := netip.ParsePrefix(a)
		if err != nil || !p.Addr().Is4() || p.Masked() != p || p.Bits() > 30 {
			return fmt.Errorf("public-addresses: %q is not an IPv4 address range such as 100.65.0.0/16", a)
		}
	}
	if err := network.CheckIPv6Pool(c.IPv6Pool()); err != nil {
		return fmt.Errorf("ipv6-addresses: %q: %w", c.IPv6Addresses, err)
	}
	if ok, _ := regexp.MatchString("^[a-z][a-z0-9]{1,2}$", c.HostPrefix); !ok {
		return fmt.Errorf("host-prefix: %q is not two or three lower case letters or digits, starting with a letter",
			c.HostPrefix)
	}
	if len(c.GuestReach) > maxGuestReach {
		return fmt.Errorf("guest-reach: there are %d ranges, and at most %d are allowed", len(c.GuestReach),
			maxGuestReach)
	}
	for _, a := range c.GuestReach {
		if p, err := netip.ParsePrefix(a); err != nil || p.Masked() != p || p.Addr().Is4In6() {
			return fmt.Errorf("guest-reach: %q is not an address range such as 192.168.1.0/24 or 192.168.1.7/32", a)
		}
	}
	for _, s := range c.HostServices {
		if _, err := ParseHostService(s); err != nil {
			return fmt.Errorf("host-service: %w", err)
		}
	}
	if c.InstanceDir != "" {
		abs, err := filepath.Abs(c.InstanceDir)
		if err != nil {
			return fmt.Errorf("instance-dir: %w", err)
		}
		c.InstanceDir = abs
	}
	if c.InstanceTypes != "" {
		abs, err := filepath.Abs(c.InstanceTypes)
		if err != nil {
			return fmt.Errorf("instance-types: %w", err)
		}
		c.InstanceTypes = abs
	}
	switch {
	case !(c.VCPUOvercommit >= 1 && c.VCPUOvercommit <= 1000): // this form also rejects NaN
		return fmt.Errorf("vcpu-overcommit: %v is outside 1 to 1000", c.VCPUOvercommit)
	case c.RelayAbove < 0:
		return fmt.Errorf("relay-above: %d is negative; 0 turns relays off", c.RelayAbove)
	case c.HostConnections != 0 && (c.HostConnections < 1024 || c.HostConnections > 1<<30):
		return fmt.Errorf("host-connections: %d is outside 1024 to 2^30; 0 uses the kernel's limit", c.HostConnections)
	case c.HostMemory < 0:
		return fmt.Errorf("host-memory: %d bytes is negative", c.HostMemory)
	case c.StoreReplicas != 0 && c.StoreReplicas != 1 && c.StoreReplicas != 3:
		return fmt.Errorf("store-replicas: %d is not 1 or 3", c.StoreReplicas)
	case c.GuestShutdown < time.Second || c.GuestShutdown > time.Hour:
		return fmt.Errorf("guest-shutdown-timeout: %v is not between 1s and 1h", c.GuestShutdown)
	case c.HostLease < 5*time.Second || c.HostLease > time.Hour:
		return fmt.Errorf("host-lease: %v is not between 5s and 1h", c.HostLease)
	case c.HostZone != "" && !slices.Contains(c.ZoneNames(), c.HostZone):
		return fmt.Errorf("host-zone: %q is not one of %v", c.HostZone, c.ZoneNames())
	case c.ElectionTimeout < 200*time.Millisecond || c.ElectionTimeout > 30*time.Second:
		return fmt.Errorf("election-timeout: %v is not between 200ms and 30s", c.ElectionTimeout)
	case cluster.CheckAddress(c.ClusterAddress) != nil:
		return cluster.CheckAddress(c.ClusterAddress)
	case len(c.ClusterPeers) > 64 ||
		slices.ContainsFunc(c.ClusterPeers, func(a string) bool { return a == "" || cluster.CheckAddress(a) != nil }):
		return fmt.Errorf("cluster-peers: %.200q must be up to 64 addresses such as 192.0.2.1:9002", c.ClusterPeers)
	case c.RoleRotation <= 0 || c.RoleRotation > 6*time.Hour:
		return fmt.Errorf("role-rotation: %v is not between 0 and 6h", c.RoleRotation)
	case c.TerminatedFor <= 0:
		return fmt.Errorf("terminated-for: %v is not positive", c.TerminatedFor)
	}
	return nil
}

func (c *Config) validateData() error {
	if len(c.Data) == 0 {
		return fmt.Errorf("data: at least one directory is needed")
	}
	seen := map[string]bool{}
	if len(c.StoreDirs) > 3 || len(c.StoreDirs) > 0 && c.ComputeOnly {
		return errors.New("store-dir: a server takes at most three, and a compute-only node none")
	}
	if err := makeAbsolute("data", c.Data, seen); err != nil {
		return err
	}
	return makeAbsolute("store-dir", c.StoreDirs, seen)
}

// makeAbsolute converts a setting's directories to absolute paths in place, and rejects duplicates.
func makeAbsolute(setting string, dirs []string, seen map[string]bool) error {
	for i, d := range dirs {
		if d == "" {
			return fmt.Errorf("%s: an empty directory name", setting)
		}
		// Reject MinIO's range notation, such as /disk{1...4}, unless a directory really has that name.
		if expanded, err := ExpandDrives([]string{d}); err != nil || expanded[0] != d {
			if _, err := os.Stat(d); os.IsNotExist(err) {
				return fmt.Errorf("%s: ranges as in %s are not expanded; give --%[1]s for each directory", setting, d)
			}
		}
		abs, err := filepath.Abs(d)
		if err != nil {
			return fmt.Errorf("%s: %w", setting, err)
		}
		if seen[abs] {
			return fmt.Errorf("%s: %s is given twice", setting, abs)
		}
		seen[abs], dirs[i] = true, abs
	}
	return nil
}

func (c *Config) validateTLS() error {
	switch {
	case (c.TLSCert == "") != (c.TLSKey == ""):
		return fmt.Errorf("tls-cert and tls-key: both must be set together")
	case c.TLSCert != "" && c.TLSSelfSigned:
		return fmt.Errorf("tls-self-signed: cannot be combined with tls-cert")
	case len(c.TLSNames) > 0 && !c.TLSSelfSigned:
		return fmt.Errorf(
			"tls-name: additional names apply only to a self-signed certificate; it needs tls-self-signed")
	}
	return c.validateACME()
}

func (c *Config) validateRoot() error {
	if (c.RootAccessKeyID == "") != (c.RootSecretAccessKey == "") {
		return fmt.Errorf("root-access-key-id and root-secret-access-key: both must be set together")
	}
	if k := c.RootAccessKeyID; k != "" {
		if len(k) < 3 || len(k) > 128 || strings.ContainsAny(k, "/=,: \t\r\n") {
			return fmt.Errorf("root-access-key-id: %q is not 3 to 128 characters without '/', '=', ',', ':' or spaces",
				k)
		}
		if n := len(c.RootSecretAccessKey); n < 8 || n > 256 || strings.ContainsAny(c.RootSecretAccessKey, "\r\n") {
			return fmt.Errorf("root-secret-access-key: must be 8 to 256 characters on one line")
		}
	}
	if id := c.RootAccountID; id != "" {
		if len(id) != 12 || strings.Trim(id, "0123456789") != "" {
			return fmt.Errorf("root-account-id: %q is not 12 digits", id)
		}
	}
	return nil
}

func checkNames(name string, hosts []string) error {
	for _, h := range hosts {
		if h == "" || strings.ContainsAny(h, "/: \t\n") || strings.HasPrefix(h, ".") {
			return fmt.Errorf("%s: %q is not a host name such as s3.example.org", name, h)
		}
	}
	return nil
}

func checkAddress(name, addr string) error {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("%s: %q is not HOST:PORT such as 127.0.0.1:9000: %w", name, addr, err)
	}
	if _, err := net.LookupPort("tcp", port); err != nil {
		return fmt.Errorf("%s: %q has no port from 0 to 65535", name, addr)
	}
	return nil
}

func oneOf(s string, allowed []string) bool {
	for _, a := range allowed {
		if s == a {
			return true
		}
	}
	return false
}
