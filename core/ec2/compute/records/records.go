package records

import (
	"time"
)

//go:generate go run github.com/tinylib/msgp@v1.6.5 -file records.go -o zz_generated_records.go -io=false -tests=false -unexported

//msgp:limit arrays:65536 maps:64

// The records below are MessagePack maps with short keys. Older releases skip fields that were added later. A change
// that they must not skip needs a higher schema byte in front of the record.

// State is the state of an instance, with the codes of EC2's InstanceState.
type State uint8

// Instance is one instance: what its owner asked for, the desired state and the actual state. All of it is in one row,
// so that a reader never sees half a transition.
type Instance struct {
	ID          string `msg:"id"`
	Account     string `msg:"ac"`
	Reservation string `msg:"rs"`
	LaunchIndex int    `msg:"li,omitempty"`
	ClientToken string `msg:"ct,omitempty"`

	Image        string `msg:"im"`
	Type         string `msg:"ty"`
	VCPUs        int    `msg:"vc"`
	MemoryMiB    int    `msg:"mm"`
	Architecture string `msg:"ar"`
	Zone         string `msg:"az"`
	VPC          string `msg:"vp,omitempty"`
	Subnet       string `msg:"sn,omitempty"`
	Interface    string `msg:"ni,omitempty"` // the primary network interface
	PrivateIP    string `msg:"ip,omitempty"` // its private address, kept for host names after the interface is gone

	// VCPUs is the instance type's vCPU count. Quotas and host capacity use it even if the guest gets fewer.
	CPU CPUOptions `msg:"cp,omitzero"`

	Nested bool `msg:"nv,omitempty"` // CpuOptions.NestedVirtualization is enabled
	// The VM has a channel for qemu-guest-agent, because the instance had the QuiesceTag at its last start.
	GuestAgent bool `msg:"ga,omitempty"`

	Profile *Profile `msg:"pf,omitempty"`

	KeyName   string `msg:"kn,omitempty"`
	PublicKey string `msg:"pk,omitempty"` // in OpenSSH's format, copied at launch

	// At most one of these is set. Read them by OpenUserData.
	PlainUserData  []byte `msg:"ud,omitempty"`  // only in an obsolete format; see IndexOnce
	SealedUserData []byte `msg:"sud,omitempty"` // encrypted with UserDataContext

	RootName string `msg:"rn"`
	Disks    []Disk `msg:"dk,omitempty"`
	Source   Source `msg:"so"`

	Metadata         MetadataOptions `msg:"mo"`
	ShutdownBehavior string          `msg:"sb,omitempty"` // stop or terminate
	NoTerminate      bool            `msg:"nt,omitempty"` // DisableApiTermination
	NoStop           bool            `msg:"ns,omitempty"` // DisableApiStop
	// AutoRecovery disabled: stays stopped after a restart of its host
	NoRecovery   bool   `msg:"nr,omitempty"`
	Monitoring   bool   `msg:"mn,omitempty"`
	EBSOptimized bool   `msg:"eo,omitempty"`
	CPUCredits   string `msg:"cc,omitempty"` // standard or unlimited, for burstable types

	NoRebootMigration bool `msg:"nm,omitempty"` // only a hint, since no reboot is ever scheduled

	CanHibernate bool `msg:"hc,omitempty"`
	Hibernated   bool `msg:"hb,omitempty"` // its memory is being saved, is saved, or is being restored

	Created  int64 `msg:"cr"` // unix milliseconds
	Launched int64 `msg:"la"` // time of the last start

	// The desired state. Boot counts the starts and Reboots the reboots that were asked for.
	Desired State  `msg:"ds"`
	Force   bool   `msg:"fo,omitempty"` // stop without asking the guest to shut down
	Boot    uint32 `msg:"bo"`
	Reboots uint32 `msg:"rb,omitempty"`
	Imaging string `msg:"ig,omitempty"` // ID of the image being created, for which the guest must restart

	// The actual state.
	State State  `msg:"st"`
	Host  string `msg:"ho,omitempty"` // where it runs; chosen by the commit that made the instance
	// Was running once; before that, a failed start terminates the instance.
	HasRun           bool   `msg:"rr,omitempty"`
	Rebooted         uint32 `msg:"rd,omitempty"` // how many of the reboots in Reboots are done
	Reason           Reason `msg:"re"`
	Changed          int64  `msg:"ch,omitempty"` // when State last changed, unix milliseconds
	TransitionReason string `msg:"tt,omitempty"` // StateTransitionReason

	// Placement, failover and migration.
	Placement   Placement `msg:"pg,omitzero"`
	Fenced      bool      `msg:"fe,omitempty"` // its guest runs only while its host has a lease
	MoveTo      string    `msg:"mt,omitempty"` // the host that it is moving to
	MoveNumber  uint32    `msg:"mu,omitempty"` // distinguishes one move from the next
	MoveByHand  bool      `msg:"mh,omitempty"` // the operator chose MoveTo, so a failure must not stop the guest
	MoveError   string    `msg:"me,omitempty"` // why it could not move, for the operator
	FailedDrain int64     `msg:"fd,omitempty"` // Host.DrainedAt of the last drain that failed to move it
	Restart     bool      `msg:"rt,omitempty"` // it is stopping only to move

	Checks StatusChecks `msg:"sc,omitzero"` // the last report of its host; Status says whether that still holds

	// interface changes that its host has yet to make, in this order
	InterfaceChanges []InterfaceChange `msg:"nc,omitempty"`
	Fleet            string            `msg:"fl,omitempty"` // ID of the fleet that manages it
	SpotRequest      string            `msg:"sr,omitempty"` // empty for an On-Demand Instance
	OneTime          bool              `msg:"ot,omitempty"` // a one-time Spot instance, which cannot be stopped

	Capacity   CapacityChoice `msg:"cs,omitzero"`
	ReservedBy string         `msg:"cu,omitempty"` // the capacity reservation that it uses while it is active
}

// CapacityChoice describes which capacity reservations an instance may use. The zero value means any open one, or none.
type CapacityChoice struct {
	Preference string `msg:"p,omitempty"` // none, capacity-reservations-only, or empty
	Target     string `msg:"t,omitempty"` // the id of the only reservation
}

// InterfaceChange asks a host to hot-plug or unplug a VM's network interface.
type InterfaceChange struct {
	Interface  string `msg:"i"`
	Attachment string `msg:"a"`
	MAC        string `msg:"m"`
	Remove     bool   `msg:"r,omitempty"`
	Force      bool   `msg:"f,omitempty"` // the guest is not asked to release the interface
}

// CPUOptions holds the user's choice of cores and threads. The zero value means the type's defaults.
type CPUOptions struct {
	Cores          int `msg:"c"`
	ThreadsPerCore int `msg:"t"`
}

// IsZero reports whether the owner has chosen nothing.
func (c CPUOptions) IsZero() bool { return c == CPUOptions{} }

// StatusChecks are the results of the checks that a host has made during one run of a guest.
type StatusChecks struct {
	Host     string `msg:"h"`
	Boot     uint32 `msg:"b"`           // Instance.Boot at the time
	Rebooted uint32 `msg:"r,omitempty"` // Instance.Rebooted at the time
	Guest    Check  `msg:"g"`
	Volumes  Check  `msg:"v"`
}

// Check is the result of one status check.
type Check struct {
	Status CheckStatus `msg:"s"`
	Since  int64       `msg:"t,omitempty"` // when a failed check began to fail, in unix milliseconds
}

// CheckStatus is the result of a status check, in the words of EC2's reachability detail.
type CheckStatus string

// Placement is the placement group of an instance.
type Placement struct {
	Group     string `msg:"g"`
	Name      string `msg:"n"`
	Partition int    `msg:"p,omitempty"` // from 1
}

// IsZero reports whether there is no group.
func (p Placement) IsZero() bool { return p == Placement{} }

// PlacementGroup keeps instances together or apart. A host here corresponds to a rack in EC2.
type PlacementGroup struct {
	ID         string       `msg:"id"`
	Name       string       `msg:"na"`
	Strategy   string       `msg:"st"`           // cluster, spread or partition
	Level      string       `msg:"lv,omitempty"` // level of a spread: host or rack
	Partitions int          `msg:"pa,omitempty"`
	Instances  int          `msg:"in,omitempty"` // instances that are not terminated
	Zone       string       `msg:"az,omitempty"` // zone of the instances of a cluster group
	Places     []GroupPlace `msg:"pl,omitempty"`
}

// GroupPlace describes how many instances of a group have capacity on a host.
type GroupPlace struct {
	Host      string `msg:"h"`
	Partition int    `msg:"p,omitempty"`
	Instances int    `msg:"n"`
}

// Disk is a disk of an instance.
type Disk struct {
	Device   string `msg:"d"` // as in the API, such as /dev/sda1
	Volume   string `msg:"v"`
	SizeGiB  int    `msg:"s"`
	Type     string `msg:"t,omitempty"`
	Delete   bool   `msg:"x,omitempty"` // DeleteOnTermination
	Attached int64  `msg:"a,omitempty"` // unix milliseconds
	State    string `msg:"e,omitempty"` // Attaching, Detaching or Busy; empty if it is attached
	Force    bool   `msg:"f,omitempty"` // detach even if the guest does not release it
	Plugged  uint32 `msg:"p,omitempty"` // Instance.Boot when it was hot-plugged, or 0
}

// Profile is the instance profile of an instance. IAM knows its role.
type Profile struct {
	ARN         string `msg:"a"`
	ID          string `msg:"i"`
	Association string `msg:"s"`
}

// MetadataOptions specify how the instance may use the metadata service.
type MetadataOptions struct {
	Tokens   string `msg:"t"` // optional or required
	HopLimit int    `msg:"h"`
	Endpoint string `msg:"e"` // enabled or disabled
	IPv6     string `msg:"6,omitempty"`
	Tags     string `msg:"g,omitempty"` // enabled or disabled
}

// Reason is EC2's StateReason.
type Reason struct {
	Code    string `msg:"c,omitempty"`
	Message string `msg:"m,omitempty"`
}

// Image is a machine image.
type Image struct {
	ID           string   `msg:"id"`
	Account      string   `msg:"ac"`
	Name         string   `msg:"na"`
	Description  string   `msg:"de,omitempty"`
	Architecture string   `msg:"ar"`
	State        string   `msg:"st"` // pending, available, failed, disabled
	Reason       Reason   `msg:"re"`
	Created      int64    `msg:"cr"` // unix milliseconds
	Location     string   `msg:"lo,omitempty"`
	RootName     string   `msg:"rn"`
	Snapshot     string   `msg:"sn"`
	SizeGiB      int      `msg:"sg"` // size of the root disk
	BootMode     string   `msg:"bm,omitempty"`
	IMDS         string   `msg:"is,omitempty"` // v2.0 if the image requires tokens
	ENA          bool     `msg:"en,omitempty"`
	SRIOV        bool     `msg:"sr,omitempty"`
	Public       bool     `msg:"pu,omitempty"`
	Shared       []string `msg:"sh,omitempty"` // accounts and organizations with launch permission
	Alias        string   `msg:"al,omitempty"` // alias of the owner, such as amazon
	Deprecated   int64    `msg:"dp,omitempty"` // unix milliseconds
	Recycled     bool     `msg:"rc,omitempty"` // it is in the Recycle Bin

	// Who may create volumes from the ImportedSnapshot.
	DiskPublic bool     `msg:"dpu,omitempty"`
	DiskShared []string `msg:"dsh,omitempty"`

	// Owner, if set, is displayed as the owner's ID instead of Account. It is never the ID of a local account.
	Owner string `msg:"ow,omitempty"`

	// Deregistration protection.
	Protection     string `msg:"pr,omitempty"` // ProtectedWithCooldown, ProtectedWithoutCooldown or empty
	ProtectedUntil int64  `msg:"pe,omitempty"` // the end of the last cooldown, in unix milliseconds

	Deregistered int64     `msg:"dr,omitempty"` // unix milliseconds
	FromInstance string    `msg:"fi,omitempty"`
	FromImage    string    `msg:"fm,omitempty"`
	FromRegion   string    `msg:"fg,omitempty"` // source region of FromImage, if that is in the paired region
	Disks        []Mapping `msg:"dk,omitempty"` // empty if the image was imported: its one disk is then in Source

	Source     Source      `msg:"so"`
	FastLaunch *FastLaunch `msg:"fl,omitempty"`
}

// FastLaunch specifies for which VM configurations hosts keep an image warm.
type FastLaunch struct {
	Type        string `msg:"t"`
	VCPUs       int    `msg:"v"`
	MemoryMiB   int    `msg:"m"`
	RequestedAt int64  `msg:"a"` // unix milliseconds; distinguishes one request from the next
	State       string `msg:"s"`
	Problem     string `msg:"p,omitempty"`
	Changed     int64  `msg:"c"`
}

// Source lists the objects of the system's bucket that a VM boots from. Instances keep a copy of it, so that they can
// start after their image was deregistered.
type Source struct {
	Disk   Blob   `msg:"d"`
	Format string `msg:"f,omitempty"` // format of Disk: qcow2 or raw
	// If present, VMs boot it, with Initrd, instead of the boot loader on the disk.
	Kernel  Blob   `msg:"k"`
	Initrd  Blob   `msg:"i"`
	Cmdline string `msg:"c,omitempty"`
	UEFI    bool   `msg:"u,omitempty"`
	// Variables is the UEFI variable store as last reported by a host, compressed with zstd.
	Variables []byte `msg:"v,omitempty"`
}

// MaxVariables is the limit of Source.Variables in bytes. A usual variable store uses a twentieth of it.
const MaxVariables = 32 << 10

// Blob is an object of the system's bucket.
type Blob struct {
	Key    string `msg:"k,omitempty"`
	Size   int64  `msg:"s,omitempty"`
	SHA256 string `msg:"h,omitempty"` // hex
}

// Import is a task of ImportImage, ImportSnapshot or RegisterImage.
type Import struct {
	ID           string `msg:"id"`
	Account      string `msg:"ac"`
	Image        string `msg:"im,omitempty"`
	Description  string `msg:"de,omitempty"`
	Architecture string `msg:"ar,omitempty"`
	Platform     string `msg:"pl,omitempty"`
	Format       string `msg:"fm,omitempty"`
	Snapshot     string `msg:"sn,omitempty"` // instead of Image
	KeyARN       string `msg:"ka,omitempty"` // ARN of the KMS key that encrypts the result
	Bucket       string `msg:"bu"`
	Key          string `msg:"ke"`
	Size         int64  `msg:"sz,omitempty"`
	Register     bool   `msg:"rg,omitempty"` // made by RegisterImage, so not listed as an import task
	Status       string `msg:"st"`           // active, completed, or deleted if it was cancelled or failed
	Message      string `msg:"ms,omitempty"`
	Progress     int    `msg:"pr,omitempty"`
	Created      int64  `msg:"cr"`
	Ended        int64  `msg:"en,omitempty"`
	// The requester, as encoded by iam.Service.SerializePrincipal. The object is read with that principal's
	// permissions.
	Principal string `msg:"pc"`

	OtherLocations []Location `msg:"mo,omitempty"` // the objects after the first
	Stored         []Mapping  `msg:"so,omitempty"` // mappings of the stored image that it restores
	// The snapshots of its disks so far, if the image is made of snapshots.
	Snapshots []string `msg:"md,omitempty"`

	Bundle bool          `msg:"bn,omitempty"` // Key is the manifest of a bundle
	Volume *VolumeImport `msg:"vo,omitempty"` // instead of Image; Key is an import manifest
}

// VolumeImport holds the parameters and the result of ImportVolume.
type VolumeImport struct {
	Zone    string `msg:"z"`
	SizeGiB int    `msg:"s"`
	URL     string `msg:"u"`           // URL of the manifest, without a query
	Format  string `msg:"f"`           // format of the disk image, as the client has declared
	Bytes   int64  `msg:"b"`           // size of the disk image, as declared by the client
	ID      string `msg:"i,omitempty"` // ID of the volume, once the task is completed
}

// BundleKey is the key pair for which an account encrypts its bundles.
type BundleKey struct {
	Certificate string `msg:"c"` // PEM
	Sealed      []byte `msg:"s"` // PEM private key, encrypted with the row key as context
}

// Location is an object in a user's bucket.
type Location struct {
	Bucket string `msg:"b"`
	Key    string `msg:"k"`
	Size   int64  `msg:"s,omitempty"`
}

// Host is the record of a host, which runs instances.
type Host struct {
	ID           string   `msg:"id"`
	Zones        []string `msg:"az"`
	Architecture string   `msg:"ar"`
	Hypervisor   string   `msg:"hy"` // libvirt, test or off
	State        string   `msg:"st"` // up, lost, or down with Problem
	Problem      string   `msg:"pb,omitempty"`
	VCPUs        int64    `msg:"vc"` // vCPUs that instances may use in total, with overcommit
	MemoryMiB    int64    `msg:"mm"`
	BootID       string   `msg:"bi,omitempty"` // the kernel's boot ID
	Address      string   `msg:"ad,omitempty"` // IP address for other hosts; empty on a single node
	// Its other IPv4 addresses, which other hosts block their guests from reaching.
	OtherAddresses []string `msg:"fa,omitempty"`
	Disk           HostDisk `msg:"dk,omitzero"`
	// The public key with which it encrypts packets between hosts, in base64. Empty without encryption.
	TunnelKey string `msg:"tk,omitempty"`

	// For the placement of mirrors.
	Domain    string `msg:"fd,omitempty"` // its failure domain, --node-zone; if empty, the host is a domain of its own
	NoMirrors bool   `msg:"nm,omitempty"` // it cannot run mirrored volumes

	// For the choice of relays; see network.Pool.
	CanRelay bool     `msg:"rl,omitempty"`
	NoIPv6   bool     `msg:"n6,omitempty"`
	LANs     []string `msg:"ln,omitempty"` // its subnets that overlap the pool, at most MaxLANs

	// Host state maintained by the cluster. Times are unix milliseconds, and grow with every change.
	Cordoned  bool  `msg:"co,omitempty"` // it gets no further instances
	Draining  bool  `msg:"dg,omitempty"` // its instances are being moved to other hosts
	Removed   bool  `msg:"rm,omitempty"` // it never comes back
	DrainedAt int64 `msg:"dt,omitempty"` // when the last drain was asked for
	LostAt    int64 `msg:"lt,omitempty"` // when its lease last ended
}

// HostDisk is what a host has reported of the file system that holds its volumes.
type HostDisk struct {
	SizeMiB int64 `msg:"s"`
	FreeMiB int64 `msg:"f"`           // free space that volumes may still take before their guests are paused
	Full    bool  `msg:"x,omitempty"` // the host can make no further volume
	Failed  bool  `msg:"e,omitempty"` // the disk is dead, read-only or hung; Full is set too
}

// IsZero reports whether the host has reported nothing, as a host without guests does.
func (d HostDisk) IsZero() bool { return d == HostDisk{} }

// HostLease is the lease of a host. Each revision of its row is a renewal.
type HostLease struct {
	Millis  int64 `msg:"m"`
	Expired bool  `msg:"x,omitempty"`
}

// Assignment is the row that tells a host of an instance. It is written with every change of the desired state.
type Assignment struct {
	Account string `msg:"a"`
	Boot    uint32 `msg:"b,omitempty"`
}

// Millis converts a time to unix milliseconds, as the records hold them.
func Millis(t time.Time) int64 { return t.UnixMilli() }

// Time converts unix milliseconds, as the records hold them, to a time; 0 is the zero time.
func Time(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}
