package hypervisor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// Errors of drivers. Returned errors wrap them.
var (
	// ErrNotFound means that there is no VM, disk or interface of that name.
	ErrNotFound = errors.New("hypervisor: not found")
	// ErrForeign means that the name or the UUID belongs to a VM of another owner. That VM was not changed.
	ErrForeign = errors.New("hypervisor: VM of another owner")
	// ErrInvalid means that no host can run a VM with this description.
	ErrInvalid = errors.New("hypervisor: invalid description")
	// ErrNoNesting is an ErrInvalid for a VM with Nested on a host that does not allow that.
	ErrNoNesting = fmt.Errorf("%w: the host does not allow nested virtualization", ErrInvalid)
	// ErrState means that the VM's state does not allow the call, such as Console for a VM that is off.
	ErrState = errors.New("hypervisor: wrong state")
	// ErrUnavailable means that the daemon refuses connections or does not respond. The call may have had its effect.
	ErrUnavailable = errors.New("hypervisor: unavailable")
	// ErrNoCapacity means that the host has too little memory or disk space for the VM.
	ErrNoCapacity = errors.New("hypervisor: out of capacity")
	// ErrUnsupported means that the driver does not have this function. The in-memory driver has no console, for
	// example.
	ErrUnsupported = errors.New("hypervisor: not supported by this driver")
)

// Driver runs the VMs of one owner (an Aureole server) on one host. All methods may be called concurrently, also for
// the same VM. See the package comment for what every driver guarantees.
type Driver interface {
	// Capacity returns the resources of the host, and how it executes guests.
	Capacity(ctx context.Context) (Capacity, error)

	// Prepare gives emulators (the VMs' QEMU processes) access to a directory for disks, kernels and console logs. Each
	// emulator may run as a user of its own. Their group, and nobody else, gets the permission to traverse the
	// directory and those above it.
	Prepare(ctx context.Context, dir string) error
	// Share makes a file that several VMs use, such as a backing file, readable for the emulators of those VMs. Only
	// the owner may write the file, and no other user may read it. Files of a single VM do not need this: libvirt gives
	// the emulator access to them at each start. Every emulator may connect to a shared socket; see RunsAs.
	Share(ctx context.Context, file string) error
	// RunsAs reports whether the named VM's emulator may be running as uid.
	RunsAs(name string, uid uint32) bool

	// Define defines a VM without starting it. If the name is defined already, the new description replaces the old
	// one; a running VM uses it from its next start on. It returns ErrInvalid if the UUID is not the same as before.
	Define(ctx context.Context, s *Spec) error
	// Undefine removes the definition of a VM. It is not an error if there is none. It returns ErrState if the VM is
	// on.
	Undefine(ctx context.Context, name string) error

	// Start starts a VM, paused before its first instruction. It does nothing if the VM is on, whether it is
	// paused or not.
	Start(ctx context.Context, name string) error
	// Resume resumes a paused VM. It returns ErrState if the VM is off.
	Resume(ctx context.Context, name string) error
	// Pause suspends a running VM. It returns ErrState if the VM is off.
	Pause(ctx context.Context, name string) error
	// Stop asks the guest to shut down and returns once the VM is off. If the guest has not shut down after grace, Stop
	// turns the VM off. It is not an error if the VM is off or does not exist. If ctx is done first, the guest may
	// still shut down.
	Stop(ctx context.Context, name string, grace time.Duration) error
	// Destroy turns a VM off without asking the guest. It is not an error if the VM is off or does not exist.
	Destroy(ctx context.Context, name string) error
	// Reboot asks the guest to reboot. If the guest has not done so after grace, Reboot resets the VM. Disks,
	// interfaces and the VM's identity stay the same. It returns ErrState if the VM is off.
	Reboot(ctx context.Context, name string, grace time.Duration) (reset bool, err error)

	// Save pauses a VM, syncs its disks, and writes its memory and the state of its devices to w. The VM stays paused,
	// even after an error.
	Save(ctx context.Context, name string, w io.Writer) error
	// Restore defines a VM that is off and starts it, paused, from the state that Save wrote. The VM's first disk
	// replaces the saved first disk; the other disks must have the saved serials. All disks must have the same content
	// as when the state was saved. Interfaces that were not saved are attached. Restore returns ErrInvalid if the state
	// is corrupt or does not match s. After an error, or if the call was interrupted, the caller must destroy the VM.
	// The VM keeps its saved CPUs and machine type. With a MemoryFile, those must be what Define would give it.
	Restore(ctx context.Context, s *Spec, r io.Reader) error
	// Migrate is like Save, but the guest runs until nearly all of the state is written, and is slowed down if it
	// changes its memory faster than the memory is written. If the emulator would lose some of those changes, the guest
	// is paused first. After an error the VM may be running or paused. The caller must not change the VM's disks until
	// the VM is resumed; the same holds for a VM that is restored with LateDisks.
	Migrate(ctx context.Context, name string, w io.Writer) error

	// Variables returns a VM's UEFI variable store, or nothing if there is none. The guest controls the bytes.
	// Undefine removes them.
	Variables(ctx context.Context, name string) ([]byte, error)
	// Hardware returns the hardware with which a VM was started, whatever the driver's settings are now.
	Hardware(ctx context.Context, name string) (Hardware, error)
	// CheckHardware returns ErrInvalid if this host cannot restore a VM with that hardware. It ignores empty fields.
	CheckHardware(ctx context.Context, h Hardware) error

	// AttachDisk attaches a disk, also for later starts. It does nothing if the VM has a disk with the same serial
	// and source. It returns ErrInvalid if the disk with that serial has another source.
	AttachDisk(ctx context.Context, name string, d *Disk) error
	// DetachDisk detaches a disk, and returns once the guest has released it. It is not an error if there is no such
	// disk.
	DetachDisk(ctx context.Context, name, serial string) error
	// EjectDisk completes a DetachDisk to which the guest has not responded. The guest loses the disk and any data that
	// it has not written yet. If the call is interrupted, the VM may stay paused.
	EjectDisk(ctx context.Context, name, serial string) error
	// EjectNIC is like DetachNIC, but does not ask the guest. It returns ErrUnsupported if the VM's machine type cannot
	// do that.
	EjectNIC(ctx context.Context, name, mac string) error
	// CloseTap makes a running VM close the tap of a network interface, whose link then stays down. The caller must
	// detach the interface afterwards. It is not an error if there is no such interface.
	CloseTap(ctx context.Context, name, mac string) error
	// ResizeDisk grows a disk of a running VM to size bytes, and its file if necessary. It returns ErrState if the
	// VM is off; the caller can then grow the file itself.
	ResizeDisk(ctx context.Context, name, serial string, size int64) error
	// LimitDisk sets the throughput limits of a disk, now and for later starts.
	LimitDisk(ctx context.Context, name, serial string, l Limits) error
	// Disks returns the backing chain of each of a VM's disks, top layer first, keyed by serial. A VM that is off has
	// none. The socket of an NBD export counts as a file.
	Disks(ctx context.Context, name string) (map[string][]string, error)
	// DiskRequests returns how many reads and writes the guest has made on all its disks since its VM started.
	DiskRequests(ctx context.Context, name string) (int64, error)
	// FreezeDisks takes an atomic external snapshot of the given disks of a VM that is on, redirecting writes to new
	// overlays (layers). Each disk's Path is the new, empty overlay, and Layers[0] is the file written so far, which is
	// then frozen (read-only). Disks that already write to their Path are skipped. An RBD image gets the snapshot
	// RBD.Snapshot instead, which a repeated call may replace.
	FreezeDisks(ctx context.Context, name string, disks []Disk) error
	// FreezeQuiesced is like FreezeDisks, and has the guest agent freeze the file systems during the snapshot. It waits
	// for the agent for at most 30 seconds. Without an agent it does nothing and returns ErrUnsupported. After any
	// other error the disks may or may not be frozen, and the guest needs Thaw.
	FreezeQuiesced(ctx context.Context, name string, disks []Disk) error
	// Thaw has the guest agent thaw the file systems that it has frozen. It returns nil once it is certain that none is
	// still frozen.
	Thaw(ctx context.Context, name string) error
	// MergeLayer copies a frozen layer of a VM that is on into the layer below (block commit), and removes the frozen
	// layer from the disk. It does nothing if the disk has no such layer. If ctx is done first, the merge continues
	// until another call changes the disk.
	MergeLayer(ctx context.Context, name, serial, layer string) error
	// PullDisk copies all data below the top layer of a VM's disk into the top layer (block pull), and removes the
	// other files from the disk. It copies at most rate MiB/s, unless rate is 0. The copied data is durable only once
	// the layer is frozen. progress is called periodically with the percentage. If ctx is done first, the copying
	// continues until another call changes the disk.
	PullDisk(ctx context.Context, name, serial string, rate int, progress func(percent int)) error
	// CopyDisk begins to copy a disk of a VM that is on, including later writes, to an empty disk with the same
	// serial and size. It returns when little is left. The copying continues until PivotDisk or EndCopy, also after an
	// error. progress is called periodically with the percentage.
	CopyDisk(ctx context.Context, name string, to *Disk, progress func(percent int)) error
	// PivotDisk completes CopyDisk and switches the VM to the copy, which is durable only after FlushDisk. The disk
	// keeps its cache mode and its reaction to I/O errors until the next Define.
	PivotDisk(ctx context.Context, name, serial string) error
	// EndCopy cancels CopyDisk, or waits for a pivot that has begun. Afterwards Disks tells which data the VM uses.
	EndCopy(ctx context.Context, name, serial string) error
	// FlushDisk makes all that was written to a disk of a paused VM durable.
	FlushDisk(ctx context.Context, name, serial string) error
	// ForgetKey removes from the hypervisor the key of a disk that no VM uses any more. It is not an error if the
	// hypervisor has no such key.
	ForgetKey(ctx context.Context, serial string) error
	// AttachNIC attaches a network interface, also for later starts. It does nothing if the VM has an interface with
	// the same MAC and tap.
	AttachNIC(ctx context.Context, name string, n *NIC) error
	// DetachNIC detaches a network interface, and returns once the guest has released it. It is not an error if there
	// is no such interface.
	DetachNIC(ctx context.Context, name, mac string) error

	// Get returns a VM, or ErrNotFound.
	Get(ctx context.Context, name string) (VM, error)
	// List returns all VMs of the owner, on or off, sorted by name.
	List(ctx context.Context) ([]VM, error)
	// Process returns the process id of a VM's emulator, or ErrNotFound. It works without the daemon.
	Process(name string) (int, error)
	// Down returns an error while the daemon does not respond.
	Down() error
	// Stats returns the resource usage of a running VM.
	Stats(ctx context.Context, name string) (Stats, error)
	// Watch returns a channel that receives events until ctx is done; then it is closed. The first event is an
	// EventResync. So a watcher that lists the VMs on every EventResync misses no change.
	Watch(ctx context.Context) <-chan Event

	// Console opens the serial console of a running VM, for reading and writing. It ends when it is closed, ctx is done
	// or the VM is off. Opening it again closes the previous one.
	Console(ctx context.Context, name string) (io.ReadWriteCloser, error)
	// Screenshot returns a JPEG picture of the first display. With wake, it presses the shift key first.
	Screenshot(ctx context.Context, name string, wake bool) ([]byte, error)

	// Close closes the watchers and connections and waits until they have ended. The VMs keep running.
	Close() error
}

// State is the state of a VM.
type State uint8

// The states of a VM.
const (
	StateOff          State = iota // defined but not running
	StatePaused                    // in memory, not executing
	StateRunning                   // executing
	StateShuttingDown              // still executing; the guest is shutting down
	StateCrashed                   // the guest panicked or the emulator failed; call Destroy
)

// String returns the name of the state, for logs.
func (s State) String() string {
	switch s {
	case StateOff:
		return "off"
	case StatePaused:
		return "paused"
	case StateRunning:
		return "running"
	case StateShuttingDown:
		return "shutting-down"
	case StateCrashed:
		return "crashed"
	}
	return "unknown"
}

// On reports whether the VM uses memory and devices of the host.
func (s State) On() bool { return s != StateOff }

// Reason is the reason for a VM's state, as far as the hypervisor knows it.
type Reason uint8

// The reasons.
const (
	ReasonNone           Reason = iota // unknown, or no special reason
	ReasonGuest                        // off: the guest shut down, on its own or on request
	ReasonDestroyed                    // off: turned off by this driver or by another program
	ReasonCrashed                      // off or crashed: the guest panicked or the emulator died
	ReasonFailed                       // off: the emulator did not start
	ReasonLost                         // off: the daemon lost the VM, or the host went down
	ReasonIOError                      // paused: a disk failed; call Resume when it works again
	ReasonUser                         // paused by Start or Pause, or by an administrator
	ReasonSuspendedToRAM               // paused: the guest has suspended itself to RAM; Resume, Stop and Reboot wake it
)

// String returns the name of the reason, for logs.
func (r Reason) String() string {
	names := [...]string{"none", "guest", "destroyed", "crashed", "failed", "lost", "io-error", "user", "asleep"}
	if int(r) < len(names) {
		return names[r]
	}
	return "unknown"
}

// VM is the state of a VM.
type VM struct {
	Name   string
	UUID   string
	State  State
	Reason Reason
	// ByHost means that a shutdown with ReasonGuest was initiated on the host: a process there pressed the VM's power
	// button, or asked its emulator to exit.
	ByHost bool
}

// Hardware is the host-dependent virtual hardware of a VM, which must be the same when it is restored. It may be stored
// as JSON.
type Hardware struct {
	Accel       Accel
	MachineType string
	CPUModel    string // empty if the guest sees the host's own CPU
	Queues      int    // queues of each network interface; 0 means 1
}

// EventKind is the kind of an event.
type EventKind uint8

// The event kinds.
const (
	// EventResync means that events may have been lost, so the watcher must list the VMs again. It names no VM.
	EventResync EventKind = iota
	// EventState means that the VM's state has changed. State and Reason are set.
	EventState
	// EventReboot means that the guest has rebooted. The state is the same as before.
	EventReboot
	// EventUndefined means that the VM's definition was removed.
	EventUndefined
	// EventDiskDetached and EventNICDetached mean that the guest has released a device. Device is its serial or MAC.
	EventDiskDetached
	EventNICDetached
	// EventDiskError means that an operation of a disk failed. Device is its serial.
	EventDiskError
)

// Event is a change of one VM. The events of a VM arrive in the order in which they happened.
type Event struct {
	Kind   EventKind
	VM     string
	State  State  // for EventState
	Reason Reason // for EventState
	Device string // serial or MAC, for events about a device
	Time   time.Time
}

// Capacity describes the host's resources for VMs.
type Capacity struct {
	VCPUs      int    // online CPUs of the host
	Memory     int64  // total memory of the host in bytes
	MemoryFree int64  // bytes that are available for VMs now
	Arch       string // architecture of the guests: x86_64 or aarch64
	Accel      Accel
	// Version is the hypervisor and its version for display, such as "qemu 7.2.0, libvirt 9.0.0".
	Version string
}

// Accel is the accelerator that executes guests.
type Accel string

// The ways to execute guests.
const (
	AccelKVM  Accel = "kvm"  // by the CPU, with hardware virtualisation
	AccelTCG  Accel = "tcg"  // by the emulator, about 20 times slower
	AccelNone Accel = "none" // not at all: the in-memory driver
)

// Stats is the resource usage of a VM since it was started.
type Stats struct {
	CPUTime   time.Duration
	MemoryRSS int64 // resident memory of the emulator in bytes
	Disks     []DiskStats
}

// Disk returns the metrics of the disk with a serial.
func (s *Stats) Disk(serial string) (_ DiskStats, found bool) {
	for _, d := range s.Disks {
		if d.Serial == serial {
			return d, true
		}
	}
	return DiskStats{}, false
}

// DiskStats counts the requests of a guest to a disk, since the VM was started or the disk was attached.
type DiskStats struct {
	Serial                string
	Reads, Writes         uint64
	ReadBytes, WriteBytes uint64
	ReadTime, WriteTime   time.Duration // total time of all requests together
}

// ErrOutrun means that a guest writes to a disk faster than CopyDisk copies it.
var ErrOutrun = errors.New("hypervisor: the guest writes faster than its disk is copied")
