package config

import (
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// Setting describes one setting. The flags, the environment variables, the keys of the file and the table in
// docs/reference/settings.md are all made from the list of settings.
type Setting struct {
	Name   string // name of the flag and the key
	Usage  string
	Page   string // the link in the table, to a page that says more
	NoFlag bool   // there is no flag: other users could see a secret on the command line with ps
	Secret bool   // never print the value

	field func(*Config) any // returns a pointer to the field, whose type determines how the value is parsed
}

// Env returns the name of the environment variable.
func (s Setting) Env() string { return envName(s.Name) }

func envName(name string) string {
	return "AUREOLE_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// Default returns the value that the setting has unless it is given.
func (s Setting) Default() string {
	field := s.field(new(Default()))
	switch p := field.(type) {
	case *[]string:
		return strings.Join(*p, ",")
	case *bool:
		return strconv.FormatBool(*p)
	}
	return show(field)
}

// Settings returns all settings. After a change, run "go generate ./cmd/internal/manual".
func Settings() []Setting {
	return []Setting{
		{Name: "data", Usage: "data `directory`; repeat for more devices, in any order",
			Page:  "operations.md#devices",
			field: func(c *Config) any { return &c.Data }},
		{Name: "remember", Usage: "start with the addresses, hypervisor and region of the last start, unless they " +
			"are given; not with --config",
			Page:  "#remembered-settings",
			field: func(c *Config) any { return &c.Remember }},
		{Name: "listen", Usage: "`host:port` of the endpoint of all services; 0.0.0.0:9000 serves other machines",
			field: func(c *Config) any { return &c.Listen }},
		{Name: "console-listen", Usage: "`host:port` of the web console, or off; auto is port 9003 on the host of " +
			"--listen, or a free port if 9003 is in use",
			field: func(c *Config) any { return &c.ConsoleListen }},
		{Name: "console-url", Usage: "`URL` at which browsers reach the console through a proxy",
			field: func(c *Config) any { return &c.ConsoleURL }},
		{Name: "console-endpoint", Usage: "`URL` at which browsers reach the endpoint through a proxy; " +
			"must differ from --console-url in host or port",
			field: func(c *Config) any { return &c.ConsoleEndpoint }},
		{Name: "console-dir", Usage: "`directory` with a build of the console to serve instead of the embedded one",
			field: func(c *Config) any { return &c.ConsoleDir }},
		{Name: "admin-listen", Usage: "`host:port` of health and metrics, or off",
			field: func(c *Config) any { return &c.AdminListen }},
		{Name: "admin-host", Usage: "`name` in the addresses by which metrics and health are asked for, " +
			"beside localhost and IP addresses; repeatable",
			field: func(c *Config) any { return &c.AdminHosts }},
		{Name: "max-connections",
			Usage: "connections of clients at once; 0 for as many as memory and open files allow, up to 16384",
			field: func(c *Config) any { return &c.MaxConnections }},
		{Name: "shared-addresses",
			Usage: "`range` of proxies and gateways, " +
				"which may take all connections while others leave some; repeatable",
			Page:  "endpoint.md#limits-of-clients",
			field: func(c *Config) any { return &c.SharedAddresses }},
		{Name: "trusted-proxy",
			Usage: "`range` of proxies whose X-Forwarded-For and X-Forwarded-Proto are believed; repeatable",
			Page:  "../how-to/proxy.md",
			field: func(c *Config) any { return &c.TrustedProxies }},
		{Name: "replicas", Usage: "replicas of each body that has no erasure code; 0 means min(3, devices)",
			field: func(c *Config) any { return &c.Replicas }},
		{Name: "index-store", Usage: "`URL` of a MySQL or Vitess database for the records of objects: " +
			"mysql://USER@HOST/DATABASE?password-file=FILE",
			Page:  "index-store.md",
			field: func(c *Config) any { return &c.IndexStore }},
		{Name: "index-password", Usage: "password of the database of --index-store, instead of a file",
			NoFlag: true, Secret: true,
			field: func(c *Config) any { return &c.IndexPassword }},
		{Name: "erasure-code",
			Usage: "`code` for the large bodies of a new region: auto, off, or DATA+PARITY; " +
				"by default auto, or off with --replicas",
			Page:  "erasure-coding.md",
			field: func(c *Config) any { return &c.ErasureCode }},
		{Name: "store-replicas",
			Usage: "3 keeps the store on up to three disks (two of a node), 1 on one; 0 keeps the last choice, at first 3",
			Page:  "cluster.md#one-machine-with-three-disks",
			field: func(c *Config) any { return &c.StoreReplicas }},
		{Name: "store-dir",
			Usage: "`directory` for a copy of the store and no bodies, as on an SSD; repeat it for up to three disks",
			Page:  "../how-to/disks.md#put-the-metadata-store-on-ssds",
			field: func(c *Config) any { return &c.StoreDirs }},
		{Name: "join", Usage: "`token` of the cluster to join with empty directories; not needed after the first start",
			Secret: true,
			Page:   "cluster.md",
			field:  func(c *Config) any { return &c.Join }},
		{Name: "compute-only",
			Usage: "with --join: run instances, but store no records and no objects; not needed after the first start",
			Page:  "hosts.md#compute-only-hosts",
			field: func(c *Config) any { return &c.ComputeOnly }},
		{Name: "cluster-address",
			Usage: "`host:port` by which other nodes reach this node; this host's address and 9002 if empty",
			field: func(c *Config) any { return &c.ClusterAddress }},
		{Name: "cluster-peers",
			Usage: "new `host:port` of a node, in any order, after several nodes have moved at once; repeatable",
			Page:  "cluster-failures.md#changing-node-addresses",
			field: func(c *Config) any { return &c.ClusterPeers }},
		{Name: "node-name",
			Usage: "`name` under which this server joins a cluster; the host name if empty",
			field: func(c *Config) any { return &c.NodeName }},
		{Name: "node-zone",
			Usage: "`name` of the failure domain of this node, such as a rack; replicas are spread over zones",
			field: func(c *Config) any { return &c.NodeZone }},
		{Name: "election-timeout",
			Usage: "`time` that a leader may be silent before nodes elect another; the same on all",
			field: func(c *Config) any { return &c.ElectionTimeout }},
		{Name: "host-lease", Usage: "`time` without the cluster after which a host pauses the guests " +
			"that others can recover",
			field: func(c *Config) any { return &c.HostLease }},
		{Name: "guest-shutdown-timeout",
			Usage: "`time` that a guest gets to shut down for a stop, reboot or termination before it is powered off",
			field: func(c *Config) any { return &c.GuestShutdown }},
		{Name: "host-zone", Usage: "`name` of the one availability zone whose instances this host runs; all if empty",
			field: func(c *Config) any { return &c.HostZone }},
		{Name: "region", Usage: "`name` of the region", field: func(c *Config) any { return &c.Region }},
		{Name: "region-listen", Usage: "`host:port` for the calls of a paired region, such as :9005; none if empty",
			Page:  "regions.md",
			field: func(c *Config) any { return &c.RegionListen }},
		{Name: "strict-region", Usage: "refuse signatures for another region, and new buckets that name another " +
			"region, or us-east-1, which Amazon wants unnamed",
			field: func(c *Config) any { return &c.StrictRegion }},
		{Name: "sigv4-only", Usage: "refuse signatures of Version 2, which leave parts of a request unsigned",
			Page:  "endpoint.md#signature-version-2",
			field: func(c *Config) any { return &c.SigV4Only }},
		{Name: "remote-admin", Usage: "serve the operator's actions of the admin API on the endpoint, if IAM allows them",
			Page:  "admin-api.md",
			field: func(c *Config) any { return &c.RemoteAdmin }},
		{Name: "remote-join-tokens", Usage: "also make join tokens on the endpoint; a token gives all data and secrets",
			field: func(c *Config) any { return &c.RemoteJoinTokens }},
		{Name: "delegate-accounts", Usage: "let the server's root call IAM as any account, as euca2ools do",
			Page:  "eucalyptus.md",
			field: func(c *Config) any { return &c.DelegateAccounts }},
		{Name: "require-mfa", Usage: "the `accounts` whose people must sign in with MFA: off, operator or all",
			Page:  "mfa.md#enforce-or-reset-mfa",
			field: func(c *Config) any { return &c.RequireMFA }},
		{Name: "trust-plain-http", Usage: "accept passwords and the operator's actions from other machines without TLS",
			Page:  "endpoint.md#tls",
			field: func(c *Config) any { return &c.TrustPlainHTTP }},
		{Name: "s3-dialect", Usage: "whose `responses` S3 gives where servers differ: " +
			"aws (Amazon S3) or ceph (Ceph's RADOS Gateway)",
			Page:  "s3-ceph-dialect.md",
			field: func(c *Config) any { return &c.S3Dialect }},
		{Name: "zones", Usage: "how many availability zones EC2 offers",
			field: func(c *Config) any { return &c.Zones }},
		{Name: "domain", Usage: "base `name` for virtual-host addressing, BUCKET.NAME; repeatable",
			field: func(c *Config) any { return &c.Domains }},
		{Name: "website-domain", Usage: "base `name` of websites, BUCKET.NAME; repeatable",
			field: func(c *Config) any { return &c.WebsiteDomains }},
		{Name: "website-listen", Usage: "`host:port` where every host is a website; none when not given",
			field: func(c *Config) any { return &c.WebsiteListen }},
		{Name: "website-address",
			Usage: "IP `address` for alias records that lead to websites; repeatable; by default that of website-listen",
			Page:  "route53.md#records",
			field: func(c *Config) any { return &c.WebsiteAddresses }},
		{Name: "default-encryption",
			Usage: "`method` for objects whose request and bucket specify none: none or AES256 (SSE-S3)",
			field: func(c *Config) any { return &c.DefaultEncryption }},
		{Name: "sse-c-tls-only", Usage: "refuse customers' keys (SSE-C) over plain HTTP, as Amazon does",
			field: func(c *Config) any { return &c.CustomerKeysTLS }},
		{Name: "hypervisor", Usage: "what runs instances: libvirt (as root), test (in memory: no guests) or off",
			field: func(c *Config) any { return &c.Hypervisor }},
		{Name: "libvirt-socket", Usage: "UNIX `socket` of libvirtd",
			field: func(c *Config) any { return &c.LibvirtSocket }},
		{Name: "public-addresses", Usage: "`range` that public addresses of instances come from; repeatable",
			field: func(c *Config) any { return &c.PublicAddresses }},
		{Name: "ipv6-addresses", Usage: "`range` that the /56 blocks of VPCs come from",
			field: func(c *Config) any { return &c.IPv6Addresses }},
		{Name: "public-domain", Usage: "`domain` of the public DNS names of instances, ec2-A-B-C-D.DOMAIN, " +
			"or off; if empty, the name is the public address",
			Page:  "network-outside.md#public-dns-names",
			field: func(c *Config) any { return &c.PublicDomain }},
		{Name: "dns-listen", Usage: "`address` of a name server for public names and zones, HOST:PORT; none if empty",
			Page:  "route53.md#public-zones",
			field: func(c *Config) any { return &c.DNSListen }},
		{Name: "dns-name", Usage: "host `name` of such a name server, for the NS records of new zones; repeatable",
			field: func(c *Config) any { return &c.DNSNames }},
		{Name: "guest-endpoint", Usage: "whether instances reach the endpoint in their VPC: on, off, " +
			"or the host `name` that it has there",
			Page:  "network-outside.md#the-endpoint-in-a-vpc",
			field: func(c *Config) any { return &c.GuestEndpoint }},
		{Name: "host-prefix", Usage: "two or three `letters` that begin the names of taps and namespaces; " +
			"differs between servers on one host",
			field: func(c *Config) any { return &c.HostPrefix }},
		{Name: "host-firewall", Usage: "`mode` for the firewalls of Docker, ufw and firewalld: open the way for " +
			"instances, only check that packets pass, or off",
			Page:  "network-outside.md#other-firewalls",
			field: func(c *Config) any { return &c.HostFirewall }},
		{Name: "guest-reach", Usage: "private `range`, or range of nodes, that instances may connect to; repeatable",
			Page:  "network-outside.md#private-networks-and-nodes",
			field: func(c *Config) any { return &c.GuestReach }},
		{Name: "host-service",
			Usage: "`port` of this host that instances may reach beside the endpoint: 3142, 123/udp, " +
				"192.0.2.1:3142; repeatable",
			Page:  "network-outside.md#from-an-instance-to-its-host",
			field: func(c *Config) any { return &c.HostServices }},
		{Name: "host-connections",
			Usage: "`number` of tracked connections that the limits of instances and accounts follow from; " +
				"0 for the kernel's nf_conntrack_max",
			Page:  "network.md#limits",
			field: func(c *Config) any { return &c.HostConnections }},
		{Name: "share-warm-images",
			Usage: "start the instances of all accounts from a warm image, not only its owner's; " +
				"for tenants who trust each other",
			Page:  "ec2-launch.md",
			field: func(c *Config) any { return &c.ShareWarmImages }},
		{Name: "public-routed",
			Usage: "the network delivers public addresses to the hosts: instances leave as those, not as their host",
			Page:  "network-hosts.md#public-addresses-in-a-cluster",
			field: func(c *Config) any { return &c.PublicRouted }},
		{Name: "relay-above",
			Usage: "`number` of hosts above which they reach the public addresses of other VPCs by relays; 0 for never",
			Page:  "network-hosts.md#relays",
			field: func(c *Config) any { return &c.RelayAbove }},
		{Name: "encrypt-overlay", Usage: "encrypt the packets of instances between hosts; on all nodes or none",
			Page:  "network-hosts.md#encryption",
			field: func(c *Config) any { return &c.EncryptOverlay }},
		{Name: "instance-dir",
			Usage: "`directory` for disks of instances and cached images; on one of the devices if empty",
			field: func(c *Config) any { return &c.InstanceDir }},
		{Name: "instance-types", Usage: "`file` (YAML or JSON) of instance types to add, change or hide",
			Page:  "ec2-hardware.md#instance-types",
			field: func(c *Config) any { return &c.InstanceTypes }},
		{Name: "vcpu-overcommit", Usage: "virtual processors that may be allocated per physical processor",
			field: func(c *Config) any { return &c.VCPUOvercommit }},
		{Name: "host-memory",
			Usage: "memory that instances may have, as `size`; 0 for the host's, less 1 GiB and a sixteenth",
			Page:  "ec2-hardware.md",
			field: func(c *Config) any { return (*size)(&c.HostMemory) }},
		{Name: "cpu-model",
			Usage: "libvirt's `name` of the processor that guests see, so that unequal hosts migrate; the host's if empty",
			Page:  "ec2-hardware.md#hosts-with-different-cpus",
			field: func(c *Config) any { return &c.CPUModel }},
		{Name: "machine-type", Usage: "QEMU's `name` of the board of guests, such as pc-q35-7.2; the newest if empty",
			field: func(c *Config) any { return &c.MachineType }},
		{Name: "nested-virtualization",
			Usage: "let instances ask for nested virtualization by their CPU options; on all nodes or none",
			Page:  "ec2-hardware.md#nested-virtualization",
			field: func(c *Config) any { return &c.NestedVirtualization }},
		{Name: "quota", Usage: "default of a quota of every account, `NAME=LIMIT`; repeatable",
			Page:  "quotas.md#account-quotas",
			field: func(c *Config) any { return &c.Quotas }},
		{Name: "role-rotation", Usage: "`time` after which an instance gets new credentials of its role",
			Page:  "accounts.md#instance-roles",
			field: func(c *Config) any { return &c.RoleRotation }},
		{Name: "terminated-for", Usage: "`time` that terminated instances stay visible",
			field: func(c *Config) any { return &c.TerminatedFor }},
		{Name: "tls-cert", Usage: "PEM `file` of the certificate chain; read again when it changes",
			field: func(c *Config) any { return &c.TLSCert }},
		{Name: "tls-key", Usage: "PEM `file` of the certificate's key",
			field: func(c *Config) any { return &c.TLSKey }},
		{Name: "tls-self-signed", Usage: "serve TLS with a certificate created and renewed in the data directory",
			field: func(c *Config) any { return &c.TLSSelfSigned }},
		{Name: "tls-name", Usage: "further `name` or address of the self-signed certificate; repeatable",
			field: func(c *Config) any { return &c.TLSNames }},
		{Name: "tls-acme", Usage: "get and renew a certificate for this host `name` by ACME, and accept the terms " +
			"of its authority; repeatable",
			Page:  "endpoint.md#tls",
			field: func(c *Config) any { return &c.TLSACME }},
		{Name: "tls-acme-directory", Usage: "`URL` of the ACME server; Let's Encrypt when not given",
			field: func(c *Config) any { return &c.TLSACMEDirectory }},
		{Name: "tls-acme-email", Usage: "e-mail `address` that the ACME server may write to",
			field: func(c *Config) any { return &c.TLSACMEEmail }},
		{Name: "log-format", Usage: "text or json", field: func(c *Config) any { return &c.LogFormat }},
		{Name: "log-level", Usage: "debug, info, warn or error", field: func(c *Config) any { return &c.LogLevel }},
		{Name: "access-log", Usage: "requests to log: all, errors (failures of the server) or off",
			field: func(c *Config) any { return &c.AccessLog }},
		{Name: "public-url", Usage: "`URL` at which the subscribers of topics reach the endpoint; " +
			"by default --console-endpoint, or the endpoint itself",
			Page:  "sns.md#protocols",
			field: func(c *Config) any { return &c.PublicURL }},
		{Name: "smtp-url", Usage: "`URL` of the server for the mail of topics: smtps://[USER@]HOST:PORT, " +
			"or smtp:// with STARTTLS if it is offered",
			field: func(c *Config) any { return &c.Mail.URL }},
		{Name: "smtp-from", Usage: "`address` of the sender of that mail",
			field: func(c *Config) any { return &c.Mail.From }},
		{Name: "smtp-password", Usage: "password of the user in smtp-url", NoFlag: true, Secret: true,
			field: func(c *Config) any { return &c.Mail.Password }},
		{Name: "egress-addresses",
			Usage: "`range` of private addresses that tenants may make the server connect to, with optional " +
				"restrictions: '10.1.2.3/32;port=443;purpose=identity-provider;account=ID'; repeatable",
			Page:  "egress.md",
			field: func(c *Config) any { return &c.EgressAddresses }},
		{Name: "oidc-plain-http",
			Usage: "accept OpenID Connect providers at http:// URLs on other hosts; " +
				"their keys can be forged on the way",
			field: func(c *Config) any { return &c.OIDCPlainHTTP }},
		{Name: "audit", Usage: "`calls` to record in CloudTrail's format: management, " +
			"all (also those about objects) or off",
			Page:  "audit.md",
			field: func(c *Config) any { return &c.Audit }},
		{Name: "audit-size", Usage: "`size` of the audit's files, for management and for data each",
			field: func(c *Config) any { return (*size)(&c.AuditSize) }},
		{Name: "audit-bucket", Usage: "`bucket[/prefix]` of the root account that gets the records too",
			field: func(c *Config) any { return &c.AuditBucket }},
		{Name: "audit-interval", Usage: "`time` between syncs, deliveries and copies of the audit",
			field: func(c *Config) any { return &c.AuditInterval }},
		{Name: "pprof", Usage: "serve profiles at /debug/pprof/ of the admin listener",
			field: func(c *Config) any { return &c.Pprof }},
		{Name: "memory-limit", Usage: "soft limit of the heap, as `size`; auto is a quarter of the memory, 0 is none",
			field: func(c *Config) any { return (*memoryLimit)(&c.MemoryLimit) }},
		{Name: "cache-size", Usage: "block cache of the store, as `size`",
			field: func(c *Config) any { return (*size)(&c.CacheSize) }},
		{Name: "inline-limit",
			Usage: "`size` up to which bodies are kept in the store, and so on every node; 0 puts all on the " +
				"devices; at most 16KiB; 512 by default with --index-store",
			field: func(c *Config) any { return (*size)(&c.InlineLimit) }},
		{Name: "shutdown-timeout", Usage: "`time` that requests in flight get when the server stops",
			field: func(c *Config) any { return &c.ShutdownTimeout }},
		{Name: "delete-grace", Usage: "`time` that the blobs of deleted objects stay for readers under way",
			field: func(c *Config) any { return &c.DeleteGrace }},
		{Name: "orphan-grace", Usage: "minimum `age` at which an unreferenced blob is removed",
			field: func(c *Config) any { return &c.OrphanGrace }},
		{Name: "disk-timeout", Usage: "`time` after which a device counts as hanging, and requests go to other devices",
			Page:  "disks.md#a-disk-that-hangs-or-fails",
			field: func(c *Config) any { return &c.DiskTimeout }},
		{Name: "device-timeout",
			Usage: "`time` after which the replicas of an unreachable device are created again on other devices",
			field: func(c *Config) any { return &c.DeviceTimeout }},
		{Name: "scrub-interval",
			Usage: "`time` between two scrubs of a device; the search for orphans runs twice as often",
			Page:  "disks.md#scrubs-rebuilds-and-orphan-scans",
			field: func(c *Config) any { return &c.ScrubInterval }},
		{Name: "scrub-rate", Usage: "`size` that a scrub reads from each device in a second; 0 is no limit",
			field: func(c *Config) any { return (*size)(&c.ScrubRate) }},
		{Name: "repair-rate", Usage: "`size` of the objects that this node rebuilds or moves in a second; 0 is no limit",
			field: func(c *Config) any { return (*size)(&c.RepairRate) }},
		{Name: "repair-share", Usage: "`percent` of the time in which this node repairs while clients use the region",
			Page:  "erasure-coding.md#repair",
			field: func(c *Config) any { return &c.RepairShare }},
		{Name: "default-object-ownership",
			Usage: "`ownership` of new buckets: BucketOwnerEnforced (no access control lists), " +
				"BucketOwnerPreferred or ObjectWriter",
			field: func(c *Config) any { return &c.DefaultOwnership }},
		{Name: "block-public-access",
			Usage: "block public access to new buckets in all four ways, until their block is changed",
			field: func(c *Config) any { return &c.BlockPublicAccess }},
		{Name: "default-transition-size",
			Usage: "`rule` for lifecycle configurations that name none: all_storage_classes_128K, " +
				"or varies_by_storage_class, by which small objects go to archives too",
			field: func(c *Config) any { return &c.DefaultTransition }},
		{Name: "key-command", Usage: "shell `command` that prints the secret with which the keys in the data directory " +
			"are encrypted, or off; the data directory remembers it",
			Page:  "../how-to/key-command.md",
			field: func(c *Config) any { return &c.KeyCommand }},
		{Name: "recovery-passphrase", Usage: "opens the keys without the command's secret; needed for the first " +
			"start with --key-command", NoFlag: true, Secret: true,
			Page:  "../how-to/key-command.md#if-the-command-fails",
			field: func(c *Config) any { return &c.RecoveryPassphrase }},
		{Name: "new-recovery-passphrase", Usage: "replaces the recovery passphrase", NoFlag: true, Secret: true,
			field: func(c *Config) any { return &c.NewRecoveryPassphrase }},
		{Name: "root-access-key-id", Usage: "key of the root account, given instead of generated", NoFlag: true,
			field: func(c *Config) any { return &c.RootAccessKeyID }},
		{Name: "root-secret-access-key", Usage: "secret of that key", NoFlag: true, Secret: true,
			field: func(c *Config) any { return &c.RootSecretAccessKey }},
		{Name: "root-account-id", Usage: "12 digits of the root account", NoFlag: true,
			field: func(c *Config) any { return &c.RootAccountID }},
		{Name: "lifecycle-day", Usage: "length of a day in lifecycle rules, shortened by tests", NoFlag: true,
			field: func(c *Config) any { return &c.LifecycleDay }},
	}
}

// AddFlags defines the flags of the named settings, or of all settings if none is named, and the flag --config.
func AddFlags(fs *pflag.FlagSet, names ...string) {
	def := Default()
	fs.String("config", "", "YAML `file` of settings (AUREOLE_CONFIG)")
	for _, s := range Settings() {
		if s.NoFlag || len(names) > 0 && !oneOf(s.Name, names) {
			continue
		}
		usage := s.Usage + " (" + s.Env() + ")"
		switch p := s.field(&def).(type) {
		case *[]string:
			fs.StringArray(s.Name, *p, usage)
		case *bool:
			fs.Bool(s.Name, *p, usage)
		default:
			// Load parses the other types, so that the error for an invalid value is the same for all sources.
			fs.String(s.Name, show(p), usage)
		}
	}
}
