// Package ids creates and checks the resource IDs. An ID is a prefix for the kind, a dash, and 17 hexadecimal digits:
// vpc-0a1b2c3d4e5f60718.
//
// # Guarantees
//
//   - New IDs contain 64 random bits from crypto/rand, so collisions are very unlikely. Nevertheless, the commit that
//     stores a new ID must require that its row does not exist.
//   - [Check] accepts the 17 digits of new IDs and the 8 digits of old ones, in lower case, and nothing else. A fleet
//     has a UUID instead.
//
// kinds.go is the only place with EC2's names for the kinds. The package knows nothing else about resources and uses no
// store.
package ids

import (
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Kind is the prefix of the ids of one kind of resource.
type Kind string

// The kinds. Each has a row in kinds.go.
const (
	Instance              Kind = "i"
	Reservation           Kind = "r"
	Image                 Kind = "ami"
	Kernel                Kind = "aki"
	RAMDisk               Kind = "ari"
	ExportImageTask       Kind = "export-ami"
	ImportImageTask       Kind = "import-ami"
	ImportSnapshotTask    Kind = "import-snap"
	ImportVolumeTask      Kind = "import-vol"
	BundleTask            Kind = "bun"
	KeyPair               Kind = "key"
	Fleet                 Kind = "fleet"
	SpotFleet             Kind = "sfr"
	SpotRequest           Kind = "sir"
	LaunchTemplate        Kind = "lt"
	PlacementGroup        Kind = "pg"
	CapacityReservation   Kind = "cr"
	Volume                Kind = "vol"
	Snapshot              Kind = "snap"
	IAMProfileAssociation Kind = "iip-assoc"

	VPC                   Kind = "vpc"
	VPCCIDRAssociation    Kind = "vpc-cidr-assoc"
	Subnet                Kind = "subnet"
	SubnetCIDRAssociation Kind = "subnet-cidr-assoc"
	SecurityGroup         Kind = "sg"
	SecurityGroupRule     Kind = "sgr"
	NetworkInterface      Kind = "eni"
	InterfaceAttachment   Kind = "eni-attach"
	RouteTable            Kind = "rtb"
	RouteTableAssociation Kind = "rtbassoc"
	InternetGateway       Kind = "igw"
	NATGateway            Kind = "nat"
	NetworkACL            Kind = "acl"
	NetworkACLAssociation Kind = "aclassoc"
	DHCPOptions           Kind = "dopt"
	Allocation            Kind = "eipalloc"
	AddressAssociation    Kind = "eipassoc"
	PrefixList            Kind = "pl"
	EgressOnlyGateway     Kind = "eigw"
	Peering               Kind = "pcx"
	VPCEndpoint           Kind = "vpce"
	CIDRReservation       Kind = "scr"
	FlowLog               Kind = "fl"
	InsightsPath          Kind = "nip"
	InsightsAnalysis      Kind = "nia"
)

// The number of digits after the dash.
const (
	digits    = 17
	oldDigits = 8
)

// ErrMalformed means that a string is not an ID of the expected kind.
var ErrMalformed = errors.New("ids: malformed id")

const hexDigits = "0123456789abcdef"

var uuid = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// New returns a new ID of kind k.
func New(k Kind) string {
	var raw [digits]byte
	_, _ = rand.Read(raw[:]) // never returns an error
	id := make([]byte, 0, len(k)+1+digits)
	id = append(append(id, k...), '-', '0') // AWS's 17-digit IDs also start with 0
	for _, b := range raw[1:] {
		id = append(id, hexDigits[b&0xF])
	}
	return string(id)
}

// Check returns ErrMalformed if id is not an ID of kind k. Kernels and RAM disks are images too.
func Check(k Kind, id string) error {
	if k == Image && (strings.HasPrefix(id, string(Kernel)) || strings.HasPrefix(id, string(RAMDisk))) {
		k = Kind(id[:len(Kernel)])
	}
	rest, ok := strings.CutPrefix(id, string(k)+"-")
	valid := (len(rest) == digits || len(rest) == oldDigits) && strings.Trim(rest, hexDigits) == ""
	if k == Fleet || k == SpotFleet {
		valid = uuid.MatchString(rest)
	}
	if !ok || !valid {
		const shown = 64
		return fmt.Errorf("%w: %q is not a valid %s- id", ErrMalformed, id[:min(len(id), shown)], k)
	}
	return nil
}

// Require returns EC2's error for the first ID that is not a valid ID of kind k.
func Require(k Kind, list ...string) error {
	for _, id := range list {
		shown := errs.Clip(id)
		switch {
		case Check(k, id) == nil:
		case k.Names().Malformed == "":
			return NotFound(k, shown)
		case k == Volume: // as in cloudavail/aws-missing-tools#59
			return errs.New(errs.Invalid, "", "Value (%s) for parameter volumeId is invalid. Expected: 'vol-...'.",
				shown)
		case strings.HasPrefix(id, string(k)+"-"):
			return errs.New(errs.Invalid, k.Names().Malformed, `Invalid id: "%s"`, shown)
		default:
			return errs.New(errs.Invalid, k.Names().Malformed, `Invalid id: "%s" (expecting "%s-...")`, shown, k)
		}
	}
	return nil
}

// KindOf returns the kind of an ID. It returns false if the ID is malformed.
func KindOf(id string) (Kind, bool) {
	i := strings.LastIndexByte(id, '-')
	if i < 0 {
		return "", false
	}
	k := Kind(id[:i])
	// A fleet's UUID contains dashes, so its kind ends at the first dash instead of the last.
	if first, _, _ := strings.Cut(id, "-"); Kind(first) == Fleet || Kind(first) == SpotFleet {
		k = Kind(first)
	}
	if _, known := kinds[k]; !known || Check(k, id) != nil {
		return "", false
	}
	return k, true
}
