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
func (s Setting) Default() string { return s.valueIn(new(Default())) }

func (s Setting) valueIn(c *Config) string {
	field := s.field(c)
	switch p := field.(type) {
	case *[]string:
		return strings.Join(*p, ",")
	case *bool:
		return strconv.FormatBool(*p)
	}
	return show(field)
}

// Changed returns the settings that differ from their defaults, as "name: value". It hides the values that may contain
// a secret.
func (c *Config) Changed() (lines []string) {
	for _, s := range Settings() {
		value := s.valueIn(c)
		if value == s.Default() {
			continue
		}
		if hasUser := strings.Contains(value, "://") && strings.Contains(value, "@"); s.Secret || hasUser ||
			s.Name == "key-command" {
			value = "(not saved)"
		}
		lines = append(lines, s.Name+": "+value)
	}
	return lines
}

// Settings returns all settings. After a change, run "go generate ./cmd/internal/manual".
func Settings() []Setting {
	return []Setting{
		{Name: "data", Usage: "data `directory`; repeat for each disk, in any order",
			Page:  "operations.md#devices",
			field: func(c *Config) any { return &c.Data }},
		{Name: "remember", Usage: "reuse the addresses, hypervisor and region from the last start unless specified; " +
			"ignored with --config",
			Page:  "#remembered-settings",
			field: func(c *Config) any { return &c.Remember }},
		{Name: "listen", Usage: "`host:port` of the API endpoint for all services; use 0.0.0.0:9000 for remote clients",
			field: func(c *Config) any { return &c.Listen }},
		{Name: "console-listen", Usage: "`host:port` of the web console, or off; auto is port 9003 on the host of " +
			"--listen, or a free port if 9003 is in use",
			field: func(c *Config) any { return &c.ConsoleListen }},
		{Name: "console-url", Usage: "`URL` at which browsers reach the console through a proxy",
			field: func(c *Config) any { return &c.ConsoleURL }},
		{Name: "console-endpoint", Usage: "`URL` at which browsers reach the endpoint through a proxy; " +
			"must differ from --console-url in host or port",
			field: func(c *Config) any { return &c.ConsoleEndpoint }},
		{Name: "console-dir", Usage: "`directory` with a console build to serve instead of the embedded one",
			field: func(c *Config) any { return &c.ConsoleDir }},
		{Name: "admin-listen", Usage: "`host:port` for health checks and metrics, or off",
			field: func(c *Config) any { return &c.AdminListen }},
		{Name: "admin-host", Usage: "host `name` that the admin listener accepts, " +
			"besides localhost and IP addresses; repeatable",
			field: func(c *Config) any { return &c.AdminHosts }},
		{Name: "max-connections",
			Usage: "maximum concurrent client connections; 0 derives it from the memory and open file limits, " +
				"up to 16384",
			field: func(c *Config) any { return &c.MaxConnections }},
		{Name: "shared-addresses",
			Usage: "CIDR `range` of proxies and NAT gateways, which unlike other clients may use all connections; " +
				"repeatable",
			Page:  "endpoint.md#limits-of-clients",
			field: func(c *Config) any { return &c.SharedAddresses }},
		{Name: "trusted-proxy",
			Usage: "CIDR `range` of proxies whose X-Forwarded-For and X-Forwarded-Proto headers are trusted; " +
				"repeatable",
			Page:  "../how-to/proxy.md",
			field: func(c *Config) any { return &c.TrustedProxies }},
		{Name: "replicas", Usage: "replica count for object data that is not erasure-coded; 0 means min(3, devices)",
			field: func(c *Config) any { return &c.Replicas }},
		{Name: "index-store", Usage: "`URL` of a MySQL or Vitess database for the object index: " +
			"mysql://USER@HOST/DATABASE?password-file=FILE",
			Page:  "index-store.md",
			field: func(c *Config) any { return &c.IndexStore }},
		{Name: "index-password", Usage: "password for the --index-store database, instead of a password file",
			NoFlag: true, Secret: true,
			field: func(c *Config) any { return &c.IndexPassword }},
		{Name: "partitions",
			Usage: "`number` of partitions in a new region's ring: a power of two from 256 to 65536; 0 means 4096",
			Page:  "disks.md#partitions",
			field: func(c *Config) any { return &c.Partitions }},
		{Name: "erasure-code",
			Usage: "erasure `code` for large objects in a new region: auto, off, or DATA+PARITY; defaults to auto, " +
				"or off with --replicas",
			Page:  "erasure-coding.md",
			field: func(c *Config) any { return &c.ErasureCode }},
		{Name: "store-replicas",
			Usage: "metadata replicas: 3 uses up to three disks (two on a cluster node), 1 uses one; " +
				"0 keeps the last choice, initially 3",
			Page:  "cluster.md#one-machine-with-three-disks",
			field: func(c *Config) any { return &c.StoreReplicas }},
		{Name: "store-dir",
			Usage: "`directory` for a metadata replica without object data, typically on an SSD; " +
				"repeat for up to three disks",
			Page:  "../how-to/disks.md#put-the-metadata-store-on-ssds",
			field: func(c *Config) any { return &c.StoreDirs }},
		{Name: "join", Usage: "join `token` for adding this server, with empty data directories, to a cluster; " +
			"needed only on first start",
			Secret: true,
			Page:   "cluster.md",
			field:  func(c *Config) any { return &c.Join }},
		{Name: "compute-only",
			Usage: "with --join: run instances, but store no metadata replica or object data; " +
				"needed only on first start",
			Page:  "hosts.md#compute-only-hosts",
			field: func(c *Config) any { return &c.ComputeOnly }},
		{Name: "cluster-address",
			Usage: "`host:port` at which other nodes reach this node; defaults to this host's address and port 9002",
			field: func(c *Config) any { return &c.ClusterAddress }},
		{Name: "cluster-peers",
			Usage: "new `host:port` of a node, after several nodes changed address at once; repeatable, in any order",
			Page:  "cluster-failures.md#changing-node-addresses",
			field: func(c *Config) any { return &c.ClusterPeers }},
		{Name: "node-name",
			Usage: "this node's `name` in the cluster; defaults to the host name",
			field: func(c *Config) any { return &c.NodeName }},
		{Name: "node-zone",
			Usage: "`name` of this node's failure domain, such as a rack; replicas are spread across zones",
			field: func(c *Config) any { return &c.NodeZone }},
		{Name: "election-timeout",
			Usage: "`time` without a heartbeat before nodes elect a new leader; must match on all nodes",
			field: func(c *Config) any { return &c.ElectionTimeout }},
		{Name: "host-lease", Usage: "`time` without cluster contact before a host pauses the instances that other " +
			"hosts can recover",
			field: func(c *Config) any { return &c.HostLease }},
		{Name: "guest-shutdown-timeout",
			Usage: "`time` to wait for a graceful guest shutdown on stop, reboot or termination before powering off",
			field: func(c *Config) any { return &c.GuestShutdown }},
		{Name: "host-zone", Usage: "`name` of the availability zone whose instances this host runs; " +
			"defaults to all zones",
			field: func(c *Config) any { return &c.HostZone }},
		{Name: "region", Usage: "region `name`", field: func(c *Config) any { return &c.Region }},
		{Name: "region-listen", Usage: "`host:port` for connections from a paired region, such as :9005; " +
			"disabled by default",
			Page:  "regions.md",
			field: func(c *Config) any { return &c.RegionListen }},
		{Name: "strict-region", Usage: "reject requests signed for another region, " +
			"and bucket location constraints that name another region or us-east-1, as AWS does",
			field: func(c *Config) any { return &c.StrictRegion }},
		{Name: "sigv4-only", Usage: "reject Signature Version 2, which leaves parts of a request unsigned",
			Page:  "endpoint.md#signature-version-2",
			field: func(c *Config) any { return &c.SigV4Only }},
		{Name: "remote-admin", Usage: "serve the admin API's operator actions on the API endpoint, " +
			"subject to IAM permissions",
			Page:  "admin-api.md",
			field: func(c *Config) any { return &c.RemoteAdmin }},
		{Name: "remote-join-tokens", Usage: "also allow creating join tokens on the API endpoint; " +
			"a token grants access to all data and secrets",
			field: func(c *Config) any { return &c.RemoteJoinTokens }},
		{Name: "delegate-accounts", Usage: "allow the operator's root user to call IAM as any account, as euca2ools do",
			Page:  "eucalyptus.md",
			field: func(c *Config) any { return &c.DelegateAccounts }},
		{Name: "require-mfa", Usage: "`accounts` whose users must sign in with MFA: off, operator or all",
			Page:  "mfa.md#enforce-or-reset-mfa",
			field: func(c *Config) any { return &c.RequireMFA }},
		{Name: "trust-plain-http", Usage: "accept passwords and operator actions from remote clients without TLS",
			Page:  "endpoint.md#tls",
			field: func(c *Config) any { return &c.TrustPlainHTTP }},
		{Name: "s3-dialect", Usage: "which `responses` to give where S3 implementations differ: " +
			"aws (Amazon S3) or ceph (Ceph RADOS Gateway)",
			Page:  "s3-ceph-dialect.md",
			field: func(c *Config) any { return &c.S3Dialect }},
		{Name: "zones", Usage: "number of EC2 availability zones",
			field: func(c *Config) any { return &c.Zones }},
		{Name: "domain", Usage: "base domain `name` for virtual-hosted-style requests, BUCKET.NAME; repeatable",
			field: func(c *Config) any { return &c.Domains }},
		{Name: "website-domain", Usage: "base domain `name` for static websites, BUCKET.NAME; repeatable",
			field: func(c *Config) any { return &c.WebsiteDomains }},
		{Name: "website-listen", Usage: "`host:port` of a listener that serves only static websites; " +
			"disabled by default",
			field: func(c *Config) any { return &c.WebsiteListen }},
		{Name: "website-address",
			Usage: "IP `address` for alias records that point to websites; repeatable; " +
				"defaults to the --website-listen address",
			Page:  "route53.md#records",
			field: func(c *Config) any { return &c.WebsiteAddresses }},
		{Name: "default-encryption",
			Usage: "encryption `method` when neither the request nor the bucket specifies one: none or AES256 (SSE-S3)",
			field: func(c *Config) any { return &c.DefaultEncryption }},
		{Name: "sse-c-tls-only", Usage: "reject customer-provided keys (SSE-C) over plain HTTP, as AWS does",
			field: func(c *Config) any { return &c.CustomerKeysTLS }},
		{Name: "hypervisor", Usage: "hypervisor for instances: libvirt (requires root), " +
			"test (simulated instances) or off",
			field: func(c *Config) any { return &c.Hypervisor }},
		{Name: "libvirt-socket", Usage: "UNIX `socket` of libvirtd",
			field: func(c *Config) any { return &c.LibvirtSocket }},
		{Name: "public-addresses", Usage: "CIDR `range` for instances' public IP addresses; repeatable",
			field: func(c *Config) any { return &c.PublicAddresses }},
		{Name: "ipv6-addresses", Usage: "IPv6 CIDR `range` from which VPCs get their /56 blocks",
			field: func(c *Config) any { return &c.IPv6Addresses }},
		{Name: "public-domain", Usage: "`domain` for instances' public DNS names, ec2-A-B-C-D.DOMAIN, or off; " +
			"by default the name is the public IP address",
			Page:  "network-outside.md#public-dns-names",
			field: func(c *Config) any { return &c.PublicDomain }},
		{Name: "dns-listen", Usage: "`address` (HOST:PORT) of the DNS server for public names and hosted zones; " +
			"disabled by default",
			Page:  "route53.md#public-zones",
			field: func(c *Config) any { return &c.DNSListen }},
		{Name: "dns-name", Usage: "host `name` of a --dns-listen server, for the NS records of new hosted zones; " +
			"repeatable",
			field: func(c *Config) any { return &c.DNSNames }},
		{Name: "guest-endpoint", Usage: "access to the API endpoint from inside VPCs: on, off, " +
			"or the host `name` to use there",
			Page:  "network-outside.md#the-endpoint-in-a-vpc",
			field: func(c *Config) any { return &c.GuestEndpoint }},
		{Name: "host-prefix", Usage: "two or three `letters` that prefix tap device and namespace names; " +
			"must be unique for each server on a host",
			field: func(c *Config) any { return &c.HostPrefix }},
		{Name: "host-firewall", Usage: "`mode` for Docker, ufw and firewalld: open (allow instance traffic), " +
			"check (only test that it passes) or off",
			Page:  "network-outside.md#other-firewalls",
			field: func(c *Config) any { return &c.HostFirewall }},
		{Name: "guest-reach", Usage: "CIDR `range` of private or node addresses that instances may connect to; " +
			"repeatable",
			Page:  "network-outside.md#private-networks-and-nodes",
			field: func(c *Config) any { return &c.GuestReach }},
		{Name: "host-service",
			Usage: "additional host `port` that instances may reach, such as 3142, 123/udp or 192.0.2.1:3142; " +
				"repeatable",
			Page:  "network-outside.md#from-an-instance-to-its-host",
			field: func(c *Config) any { return &c.HostServices }},
		{Name: "host-connections",
			Usage: "total `number` of tracked connections, from which instance and account limits are derived; " +
				"0 uses nf_conntrack_max",
			Page:  "network.md#limits",
			field: func(c *Config) any { return &c.HostConnections }},
		{Name: "share-warm-images",
			Usage: "use fast launch for all accounts, not only the image's owner; " +
				"only for tenants who trust each other",
			Page:  "ec2-launch.md",
			field: func(c *Config) any { return &c.ShareWarmImages }},
		{Name: "public-routed",
			Usage: "public addresses are routed to the hosts, " +
				"so outbound traffic uses the instance's address instead of the host's",
			Page:  "network-hosts.md#public-addresses-in-a-cluster",
			field: func(c *Config) any { return &c.PublicRouted }},
		{Name: "relay-above",
			Usage: "`number` of hosts above which traffic to other VPCs' public addresses uses relays; " +
				"0 disables relays",
			Page:  "network-hosts.md#relays",
			field: func(c *Config) any { return &c.RelayAbove }},
		{Name: "encrypt-overlay", Usage: "encrypt instance traffic between hosts; must match on all nodes",
			Page:  "network-hosts.md#encryption",
			field: func(c *Config) any { return &c.EncryptOverlay }},
		{Name: "instance-dir",
			Usage: "`directory` for instance disks and cached images; defaults to one on a data disk",
			field: func(c *Config) any { return &c.InstanceDir }},
		{Name: "instance-types", Usage: "`file` (YAML or JSON) of instance types to add, change or hide",
			Page:  "ec2-hardware.md#instance-types",
			field: func(c *Config) any { return &c.InstanceTypes }},
		{Name: "vcpu-overcommit", Usage: "vCPUs that may be allocated per physical CPU",
			field: func(c *Config) any { return &c.VCPUOvercommit }},
		{Name: "host-memory",
			Usage: "memory `size` available to instances; 0 uses the host's memory minus 1 GiB and one sixteenth",
			Page:  "ec2-hardware.md",
			field: func(c *Config) any { return (*size)(&c.HostMemory) }},
		{Name: "cpu-model",
			Usage: "libvirt CPU model `name` for guests, to allow live migration between different CPUs; " +
				"defaults to the host's",
			Page:  "ec2-hardware.md#hosts-with-different-cpus",
			field: func(c *Config) any { return &c.CPUModel }},
		{Name: "machine-type", Usage: "QEMU machine type `name` for guests, such as pc-q35-7.2; defaults to the newest",
			field: func(c *Config) any { return &c.MachineType }},
		{Name: "nested-virtualization",
			Usage: "allow instances to enable nested virtualization in their CPU options; must match on all nodes",
			Page:  "ec2-hardware.md#nested-virtualization",
			field: func(c *Config) any { return &c.NestedVirtualization }},
		{Name: "quota", Usage: "default quota for all accounts, as `NAME=LIMIT`; repeatable",
			Page:  "quotas.md#account-quotas",
			field: func(c *Config) any { return &c.Quotas }},
		{Name: "role-rotation", Usage: "`time` between rotations of an instance's IAM role credentials",
			Page:  "accounts.md#instance-roles",
			field: func(c *Config) any { return &c.RoleRotation }},
		{Name: "terminated-for", Usage: "`time` that terminated instances stay visible",
			field: func(c *Config) any { return &c.TerminatedFor }},
		{Name: "tls-cert", Usage: "PEM `file` with the certificate chain; reloaded when it changes",
			field: func(c *Config) any { return &c.TLSCert }},
		{Name: "tls-key", Usage: "PEM `file` with the certificate's private key",
			field: func(c *Config) any { return &c.TLSKey }},
		{Name: "tls-self-signed", Usage: "serve TLS with a self-signed certificate, " +
			"kept in the data directory and renewed automatically",
			field: func(c *Config) any { return &c.TLSSelfSigned }},
		{Name: "tls-name", Usage: "additional host `name` or IP address for the self-signed certificate; repeatable",
			field: func(c *Config) any { return &c.TLSNames }},
		{Name: "tls-acme", Usage: "obtain and renew an ACME certificate for this host `name`, " +
			"accepting the CA's terms of service; repeatable",
			Page:  "endpoint.md#tls",
			field: func(c *Config) any { return &c.TLSACME }},
		{Name: "tls-acme-directory", Usage: "ACME directory `URL`; defaults to Let's Encrypt",
			field: func(c *Config) any { return &c.TLSACMEDirectory }},
		{Name: "tls-acme-email", Usage: "contact email `address` for the ACME account",
			field: func(c *Config) any { return &c.TLSACMEEmail }},
		{Name: "log-format", Usage: "text or json", field: func(c *Config) any { return &c.LogFormat }},
		{Name: "log-level", Usage: "debug, info, warn or error", field: func(c *Config) any { return &c.LogLevel }},
		{Name: "access-log", Usage: "requests to log: all, errors (server errors only) or off",
			field: func(c *Config) any { return &c.AccessLog }},
		{Name: "public-url", Usage: "`URL` at which SNS subscribers reach the API endpoint; " +
			"defaults to --console-endpoint, or the endpoint itself",
			Page:  "sns.md#protocols",
			field: func(c *Config) any { return &c.PublicURL }},
		{Name: "smtp-url", Usage: "SMTP server `URL` for SNS email: smtps://[USER@]HOST:PORT, or smtp://, " +
			"which uses STARTTLS if offered",
			field: func(c *Config) any { return &c.Mail.URL }},
		{Name: "smtp-from", Usage: "sender `address` for SNS email",
			field: func(c *Config) any { return &c.Mail.From }},
		{Name: "smtp-password", Usage: "password of the user in smtp-url", NoFlag: true, Secret: true,
			field: func(c *Config) any { return &c.Mail.Password }},
		{Name: "egress-addresses",
			Usage: "`range` of private addresses that tenants may make the server connect to, with optional " +
				"restrictions: '10.1.2.3/32;port=443;purpose=identity-provider;account=ID'; repeatable",
			Page:  "egress.md",
			field: func(c *Config) any { return &c.EgressAddresses }},
		{Name: "oidc-plain-http",
			Usage: "accept remote OpenID Connect providers at http:// URLs; their keys can be forged in transit",
			field: func(c *Config) any { return &c.OIDCPlainHTTP }},
		{Name: "audit", Usage: "API `calls` to record in the audit log, in CloudTrail format: management, " +
			"all (adds data events) or off",
			Page:  "audit.md",
			field: func(c *Config) any { return &c.Audit }},
		{Name: "audit-size", Usage: "maximum audit log `size`, applied separately to management and data events",
			field: func(c *Config) any { return (*size)(&c.AuditSize) }},
		{Name: "audit-bucket", Usage: "`bucket[/prefix]` in the operator's account that also receives the audit log",
			field: func(c *Config) any { return &c.AuditBucket }},
		{Name: "audit-interval", Usage: "`time` between audit log syncs, deliveries and copies",
			field: func(c *Config) any { return &c.AuditInterval }},
		{Name: "pprof", Usage: "serve Go profiles at /debug/pprof/ on the admin listener",
			field: func(c *Config) any { return &c.Pprof }},
		{Name: "memory-limit", Usage: "soft limit on the heap `size`; auto is a quarter of the memory; 0 for no limit",
			field: func(c *Config) any { return (*memoryLimit)(&c.MemoryLimit) }},
		{Name: "cache-size", Usage: "`size` of the metadata store's block cache; auto grows from 96MiB with the " +
			"number of records, up to half of --memory-limit",
			field: func(c *Config) any { return (*memoryLimit)(&c.CacheSize) }},
		{Name: "inline-limit",
			Usage: "maximum `size` of objects stored inline in the metadata store, and so on every node; " +
				"0 disables inlining; at most 16KiB; defaults to 512 with --index-store",
			field: func(c *Config) any { return (*size)(&c.InlineLimit) }},
		{Name: "shutdown-timeout", Usage: "`time` to wait for in-flight requests at shutdown",
			field: func(c *Config) any { return &c.ShutdownTimeout }},
		{Name: "delete-grace", Usage: "`time` to keep deleted objects' data for reads in progress",
			field: func(c *Config) any { return &c.DeleteGrace }},
		{Name: "orphan-grace", Usage: "minimum `age` at which unreferenced object data is deleted",
			field: func(c *Config) any { return &c.OrphanGrace }},
		{Name: "journal-interval", Usage: "`time` between copies of changed metadata to the data disks, " +
			"which aureole rebuild needs; 0 deletes that journal",
			field: func(c *Config) any { return &c.JournalInterval }},
		{Name: "disk-timeout", Usage: "`time` after which a device is considered unresponsive and requests " +
			"use other devices",
			Page:  "disks.md#a-disk-that-hangs-or-fails",
			field: func(c *Config) any { return &c.DiskTimeout }},
		{Name: "device-timeout",
			Usage: "`time` after which an unreachable device's replicas are rebuilt on other devices",
			field: func(c *Config) any { return &c.DeviceTimeout }},
		{Name: "scrub-interval",
			Usage: "`time` between scrubs of a device; the orphan scan runs twice as often; unless it is set, " +
				"devices with more than 500 GB get a day for each 500 GB, up to 30 days",
			Page:  "disks.md#scrubs-rebuilds-and-orphan-scans",
			field: func(c *Config) any { return &c.ScrubInterval }},
		{Name: "scrub-rate", Usage: "maximum scrub read rate for each device, as a `size` per second; 0 for no limit",
			field: func(c *Config) any { return (*size)(&c.ScrubRate) }},
		{Name: "repair-rate", Usage: "maximum rebuild and rebalancing rate for this node, as a `size` per second; " +
			"0 for no limit",
			field: func(c *Config) any { return (*size)(&c.RepairRate) }},
		{Name: "repair-share", Usage: "`percent` of the time that this node may spend on repair while " +
			"clients are active",
			Page:  "erasure-coding.md#repair",
			field: func(c *Config) any { return &c.RepairShare }},
		{Name: "default-object-ownership",
			Usage: "object `ownership` for new buckets: BucketOwnerEnforced (ACLs disabled), " +
				"BucketOwnerPreferred or ObjectWriter",
			field: func(c *Config) any { return &c.DefaultOwnership }},
		{Name: "block-public-access",
			Usage: "enable all four Block Public Access settings on new buckets",
			field: func(c *Config) any { return &c.BlockPublicAccess }},
		{Name: "default-transition-size",
			Usage: "default minimum size `rule` for lifecycle transitions: all_storage_classes_128K, " +
				"or varies_by_storage_class, which also archives small objects",
			field: func(c *Config) any { return &c.DefaultTransition }},
		{Name: "key-command", Usage: "shell `command` that prints the secret for encrypting the data directory's " +
			"keys, or off; remembered across restarts",
			Page:  "../how-to/key-command.md",
			field: func(c *Config) any { return &c.KeyCommand }},
		{Name: "recovery-passphrase", Usage: "decrypts the keys if --key-command fails; " +
			"required on the first start with --key-command", NoFlag: true, Secret: true,
			Page:  "../how-to/key-command.md#if-the-command-fails",
			field: func(c *Config) any { return &c.RecoveryPassphrase }},
		{Name: "new-recovery-passphrase", Usage: "replaces the recovery passphrase", NoFlag: true, Secret: true,
			field: func(c *Config) any { return &c.NewRecoveryPassphrase }},
		{Name: "root-access-key-id", Usage: "access key ID for the operator's root user; " +
			"generated by default", NoFlag: true,
			field: func(c *Config) any { return &c.RootAccessKeyID }},
		{Name: "root-secret-access-key", Usage: "secret access key for the " +
			"operator's root user", NoFlag: true, Secret: true,
			field: func(c *Config) any { return &c.RootSecretAccessKey }},
		{Name: "root-account-id", Usage: "12-digit ID of the operator's account", NoFlag: true,
			field: func(c *Config) any { return &c.RootAccountID }},
		{Name: "lifecycle-day", Usage: "length of a day in lifecycle rules, shortened by tests", NoFlag: true,
			field: func(c *Config) any { return &c.LifecycleDay }},
	}
}

// AddFlags defines the flags of the named settings, or of all settings if none is named, and the flag --config.
func AddFlags(fs *pflag.FlagSet, names ...string) { addFlags(fs, Default(), names) }

// AddEphemeralFlags defines all flags with the defaults of [LoadEphemeral]. The flags that it rejects are hidden rather
// than omitted, so that the error can say why they do not apply.
func AddEphemeralFlags(fs *pflag.FlagSet) {
	addFlags(fs, ephemeralDefaults(), nil)
	for _, name := range []string{"data", "instance-dir", "join"} {
		fs.Lookup(name).Hidden = true
	}
}

func addFlags(fs *pflag.FlagSet, def Config, names []string) {
	fs.String("config", "", "YAML configuration `file` (AUREOLE_CONFIG)")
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
