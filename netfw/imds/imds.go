// Package imds is the instance metadata service at 169.254.169.254. It implements versions 1 and 2 of the protocol,
// with session tokens, the paths that cloud-init and the SDKs read, user data and the signed identity document.
//
// An instance can read only its own metadata, and every path that the service lists exists. Guests can only use a
// limited amount of memory and time. The caller provides a function that identifies an instance by its source address,
// which the firewall protects from spoofing. The package does not know where the metadata comes from.
package imds

import (
	"context"
	"errors"
	"net/netip"
	"time"
)

// ErrNotFound is the error that a Source returns for an unknown interface.
var ErrNotFound = errors.New("no such instance")

// ErrNotTrusted is the error of Role.Credentials if the trust policy of the role does not name EC2.
var ErrNotTrusted = errors.New("the role does not trust EC2")

// Source returns the metadata of the instance that an interface is attached to. It is called for every request, so it
// should be fast.
type Source func(ctx context.Context, network, iface string) (*Instance, error)

// Instance holds the metadata of one instance. The service omits empty fields.
type Instance struct {
	ID             string // i-…
	AccountID      string
	ImageID        string
	KernelID       string
	RamdiskID      string
	InstanceType   string
	Architecture   string // x86_64
	ReservationID  string
	CanHibernate   bool
	LaunchIndex    int
	Launched       time.Time // pendingTime in the identity document
	LifeCycle      string    // empty means on-demand
	TargetState    string    // the lifecycle state that its Auto Scaling group moves it to; empty without a group
	Hostname       string    // private DNS name
	PublicHostname string
	PublicIP       netip.Addr

	Region             string
	AvailabilityZone   string
	AvailabilityZoneID string
	PlacementGroup     string
	Partition          int // partition number in a placement group; 0 means none
	HostID             string
	Domain             string // amazonaws.com

	// The next three fields are Aureole extensions.
	Endpoint string                 // URL of the API
	CABundle func() ([]byte, error) // returns the certificates that clients of Endpoint must trust
	Volumes  map[string]string      // id -> the device name that the volume was attached by

	// A host that lacks the keys of Config sets these functions. They return the results of InstanceKey and of
	// Identity.Sign for this instance.
	TokenKey func(context.Context) ([]byte, error)
	Sign     func(ctx context.Context, asPKCS7 bool) (string, error)

	Keys         []Key             // public keys, in the order of their indexes
	BlockDevices map[string]string // ami, root, ebs1, … -> device name
	Groups       []string          // names of the security groups of the primary interface
	Interfaces   []Interface       // the primary interface first
	Tags         map[string]string // shown only if TagsEnabled is true
	Role         *Role             // credentials of the instance profile
	ProductCodes []string

	UserData []byte // nil means none

	TemporaryKeys map[string][]string // user -> public keys that EC2 Instance Connect has sent

	// Metadata options of the instance.
	Disabled      bool // HttpEndpoint=disabled
	IPv6Enabled   bool // HttpProtocolIpv6=enabled
	TokenRequired bool // HttpTokens=required
	HopLimit      int  // HttpPutResponseHopLimit, 1 to 64; 0 means 1
	TagsEnabled   bool // InstanceMetadataTags=enabled
}

// Key is a public key that may log in to the guest.
type Key struct {
	Name    string
	OpenSSH string
}

// Interface holds the metadata of a network interface.
type Interface struct {
	ID             string
	MAC            string
	DeviceIndex    int
	NetworkCard    int
	OwnerID        string
	LocalIPs       []netip.Addr
	IPv6s          []netip.Addr
	IPv4Prefixes   []netip.Prefix
	IPv6Prefixes   []netip.Prefix
	PublicIPs      map[netip.Addr]netip.Addr // public address -> private address
	LocalHostname  string
	PublicHostname string
	GroupIDs       []string
	GroupNames     []string
	SubnetID       string
	SubnetCIDR     netip.Prefix
	SubnetIPv6     []netip.Prefix
	VPCID          string
	VPCCIDRs       []netip.Prefix
	VPCIPv6        []netip.Prefix
}

// Role is an instance profile, for which the instance can get credentials.
type Role struct {
	Name       string
	ProfileARN string
	ProfileID  string
	// Credentials is called when the guest requests the credentials, with a session token (IMDSv2) or without.
	Credentials func(ctx context.Context, withToken bool) (Credentials, error)
}

// Credentials are temporary security credentials.
type Credentials struct {
	AccessKeyID, SecretAccessKey, Token string
	LastUpdated, Expiration             time.Time
}
