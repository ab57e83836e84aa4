package agent

import (
	"context"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/ec2/compute/controlplane"
	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/host/agent/hostnet"
	"github.com/aureole-cloud/aureole/core/host/agent/imagecache"
	"github.com/aureole-cloud/aureole/core/host/agent/instance"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/diskfile"
	"github.com/aureole-cloud/aureole/core/host/agent/metadata"
	"github.com/aureole-cloud/aureole/core/host/agent/space"
	"github.com/aureole-cloud/aureole/core/host/agent/volume"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/netfw/imds"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Hosting reads the records of a host, and accepts its reports. *hosting.Service implements it.
type Hosting interface {
	instance.Hosting
	volume.Hosting
	space.Records
	Host(ctx context.Context, id string) (*records.HostUsage, error)
	HostRecord(ctx context.Context, id string) (records.Host, error)
	NeedFence(ctx context.Context, instances ...*records.Instance) ([]*records.Instance, error)
	RenewLease(ctx context.Context, host string, length time.Duration, shorten bool) error
	ReportStatus(ctx context.Context, reports []hosting.StatusReport) error
	SetHost(ctx context.Context, h records.Host) (before records.Host, err error)
	SetHostState(ctx context.Context, seen *records.HostUsage, problem string) error
}

// Snapshots reads snapshots, and accepts the reports about them. *snapshot.Service implements it.
type Snapshots interface {
	volume.Snapshots
	diskfile.Snapshots
	imagecache.FastRestores
}

// Config holds the dependencies and settings of an Agent.
type Config struct {
	IAM          *iam.Service      // for roles and user data
	RoleRotation time.Duration     // interval after which an instance gets new credentials
	Roles        metadata.Delegate // issues these credentials if the host has no master key
	FlowLogs     flowlog.Deliver   // stores the files of flow logs
	// GroupProxy moves the proxy of a load balancer into the control group of its account. It may be nil.
	GroupProxy func(ctx context.Context, account string, pid int) error
	// Egress guards the connections to the identity providers of load balancers.
	Egress   egress.Guard
	Recorder *metric.Recorder // for CloudWatch; may be nil

	Host       string   // the host's id
	Zones      []string // the availability zones of the host
	Domain     string   // its failure domain; may be empty
	Region     string
	Dir        string // absolute path of the directory for disks, consoles and cached images
	Store      kv.Store
	Compute    *controlplane.Services
	Network    *network.Service
	Hypervisor hypervisor.Driver
	// These replace the services of Compute on a compute-only host, which may not write their records.
	Hosting   Hosting
	Snapshots Snapshots
	Images    imagecache.Images
	Pools     volume.Pools
	// TunnelKey is published as records.Host.TunnelKey.
	TunnelKey string
	// Net opens the host's network. It is nil if VMs have no network, as with test instances. hasGuests indicates that
	// a VM of this host is on.
	Net func(metadata imds.Source, hasGuests bool) (hostnet.Driver, error)
	// NoGuests indicates that the hypervisor runs no guests, as with test instances. The agent then keeps no disks,
	// runs no qemu tool, and has no emulator to fence.
	NoGuests    bool
	Objects     imagecache.Objects
	Logger      *slog.Logger
	Controllers *controller.Metrics // may be nil
	// Call begins a call of [Agent.ServeMirror], [Agent.ServeDirectory] or [Agent.ServeMigration] on another host.
	Call func(ctx context.Context, host string, m peer.Method, request []byte) (*peer.Conn, error)
	// ShareWarm lets the instances of all accounts start from the saved memory of a warm image.
	ShareWarm bool
	// Kind is the name of the hypervisor: libvirt or test.
	Kind string
	// VCPUs and MemoryMiB set the capacity that instances may use. 0 means what the host has: its vCPUs multiplied by
	// Overcommit, and its memory less a reserve.
	VCPUs, MemoryMiB int64
	Overcommit       float64
	// Parallel limits concurrent instance starts, and separately all other concurrent instance work.
	Parallel int
	// ShutdownTimeout is how long a guest may take to shut down for a stop, a reboot or a termination.
	ShutdownTimeout time.Duration
	// ShuttingDown reports whether the host is shutting down. Nil means never.
	ShuttingDown func(context.Context) bool
	// MeasureDisk replaces the measurement of the free space in Dir, for tests; see diskspace.Disk.
	MeasureDisk func() (free, size int64, err error)
	// SweepEvery is the interval at which unused files, VMs and network devices are looked for.
	SweepEvery time.Duration
	// ScrubInterval and ScrubRate apply to mirrored volumes; see volume.Config.
	ScrubInterval time.Duration
	ScrubRate     int64
	// CheckEvery is the interval of status checks; see statuscheck.Config.
	CheckEvery time.Duration

	// Address returns the IP address by which other hosts reach this host, or "" while the node is not in a cluster.
	Address func() string
	// Lease is how long fenced guests (those that another host may take over) keep running without contact with the
	// cluster. Keeper is the command that calls fence.Keep.
	Lease  time.Duration
	Keeper []string
	// Fence simulates the fence of a host with NoGuests. If it is nil, such a host fences nothing.
	Fence Fence
}

func (c *Config) setDefaults() {
	if c.Hosting == nil {
		c.Hosting, c.Snapshots, c.Images = c.Compute.Hosting, c.Compute.Snapshots, c.Compute.Images
		c.Pools = c.Compute.Ceph
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Address == nil {
		c.Address = func() string { return "" }
	}
	if c.ShuttingDown == nil {
		c.ShuttingDown = func(context.Context) bool { return false }
	}
	if c.Lease == 0 {
		c.Lease = DefaultLease
	}
	if c.Overcommit == 0 {
		c.Overcommit = 16
	}
	if c.Parallel == 0 {
		c.Parallel = 8
	}
	if c.ShutdownTimeout == 0 {
		c.ShutdownTimeout = 4 * time.Minute
	}
	if c.SweepEvery == 0 {
		c.SweepEvery = time.Minute
	}
}
