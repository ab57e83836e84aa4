package hypervisor

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strings"
)

// Limits of a VM, which [Spec.Validate] checks.
const (
	MaxVCPUs   = 512
	MinMemory  = 32 << 20
	MaxMemory  = 24 << 40
	MaxDisks   = 26
	MaxNICs    = 15
	MaxCmdline = 2048
	// MaxVariables is the maximum size of a UEFI variable store. ARM's is the largest.
	MaxVariables = 64 << 20
	// MaxSerial is the maximum length of a virtio disk's serial.
	MaxSerial = 20
)

// Spec describes a VM. It refers to files and taps by name only, so it defines the same VM on any host that has
// them.
type Spec struct {
	// Name is the name of the VM, unique on the host: 1 to 63 characters of [A-Za-z0-9._-].
	Name string
	// UUID is the UUID that the guest reads from its firmware. [UUIDFor] derives one from a name.
	UUID string
	// Account selects the VM's cgroup: the VMs of one account split one share of the host's CPUs. It may be empty.
	Account string
	// VCPUs is the number of virtual CPUs.
	VCPUs int
	// ThreadsPerCore, if set, arranges the CPUs as the cores of one socket. It must divide VCPUs.
	ThreadsPerCore int
	// Nested gives the guest the CPU's virtualization extensions (svm or vmx).
	Nested bool
	// Memory is the memory size in bytes, a multiple of 1 MiB.
	Memory int64
	// MemoryFile, if set, is the absolute path of a file of Memory bytes that backs the guest's RAM. After Start the VM
	// writes to it, and Save leaves the memory out. After Restore the VM maps it copy-on-write, so many VMs can share
	// the file.
	MemoryFile string
	// AllPorts reserves hot-plug ports for up to MaxDisks disks, instead of only a few more than it starts with.
	AllPorts bool
	// Identity is the hardware information in the firmware.
	Identity Identity
	// Display adds a VGA display, which Screenshot needs.
	Display bool
	// GuestAgent adds the channel for qemu-guest-agent. A restored VM has the channel if the saved VM had it.
	GuestAgent bool
	// Boot describes what the VM boots. The zero value means the first disk, by BIOS.
	Boot Boot
	// Disks are the disks in the order in which the guest sees them. The first is the root disk.
	Disks []Disk
	// LateDisks indicates that the files of the disks may change between Restore and Resume.
	LateDisks bool
	// NICs are the network interfaces in the order in which the guest sees them.
	NICs []NIC
	// ConsoleLog is the absolute path of a file to which the output of the serial console is appended. Its directory
	// must exist. Empty means no log.
	ConsoleLog string
}

// Identity is the system, board and chassis information of SMBIOS.
type Identity struct {
	Manufacturer string // "Amazon EC2"
	Product      string // the instance type
	Serial       string // empty means the UUID
	Asset        string // the asset tag of the board and the chassis, which is the instance id
}

// Boot describes what a VM boots.
type Boot struct {
	// Kernel, if set, is booted directly with Initrd and Cmdline, without firmware or boot loader. The paths are
	// absolute. No other VM may use the same files, because the emulator's user becomes their owner.
	Kernel  string
	Initrd  string
	Cmdline string
	// UEFI selects UEFI firmware instead of BIOS. The host must have OVMF.
	UEFI bool
	// Variables is the initial UEFI variable store, as returned by Driver.Variables. A VM that already has one keeps it
	// until it is undefined. Empty means the firmware's defaults.
	Variables []byte
}

// Format is the format of a disk file.
type Format string

// The formats that VMs run from. Package image converts others.
const (
	Raw   Format = "raw"
	QCOW2 Format = "qcow2"
)

// Disk is a virtio block device. Its content is in a file, on an NBD server or in Ceph.
type Disk struct {
	// Serial identifies the disk in the VM and to the guest (/dev/disk/by-id/virtio-SERIAL). It has 1 to 20
	// characters of [A-Za-z0-9_-].
	Serial string
	// Path is the absolute path of the file, unless NBD or RBD is set.
	Path string
	// NBD is the export that the disk uses instead of a file.
	NBD *NBD
	// RBD is the Ceph image that the disk uses instead of a file. It is raw, and Key encrypts it.
	RBD *RBD
	// Format is the format of the content. An NBD export is raw.
	Format Format
	// Layers are the frozen (read-only) QCOW2 overlays of this disk between Path and Backing, from the top down.
	Layers []string
	// Through, unless it is empty, is the socket of an NBD server through which Path and Layers are opened, as exports
	// with those names. If the server fails, the VM is paused, as described at NBD.
	Through string
	// Key encrypts Path and Layers with LUKS, unless it is empty. No other disk of the host may then have the same
	// serial.
	Key Key
	// Backing is the backing file of a QCOW2 file. Several VMs may share it, so its owner and security label are not
	// changed; see Driver.Share. It must have no backing file itself; the driver does
	// not look for one.
	Backing *Backing
	// ReadOnly makes the disk read-only for the guest.
	ReadOnly bool
	// Shareable lets several VMs write to a raw file.
	Shareable bool
	// Base marks a file that several VMs share. It is read-only, and its owner and security label are not changed.
	Base bool
	// Limits are the throughput limits. Zero means unlimited.
	Limits Limits
}

// Key is the passphrase of a disk. It is formatted as asterisks, so that it cannot get into logs.
type Key string

// String returns asterisks.
func (Key) String() string { return "***" }

// Backing is a backing file.
type Backing struct {
	Path   string // absolute path
	Format Format
	// Export, unless it is empty, says that Path is the socket of an NBD server, and names a raw export of it. A VM
	// that cannot read it is paused, as described at NBD.
	Export string
}

// NBD is an export of an NBD server. If the server fails, the VM is paused (ReasonIOError), so that no data is lost.
// The agent resumes it when the server is back.
type NBD struct {
	// Socket is the absolute path of a UNIX socket. If it is empty, Host and Port are used.
	Socket string
	Host   string
	Port   int
	Export string
}

// Limits are the throughput limits of a disk.
type Limits struct {
	IOPS  uint64 // operations per second
	Bytes uint64 // bytes per second
}

// NIC is a virtio network interface on a tap device. When the VM is started, the tap must be in the network namespace
// of the host (that of the daemon). It may be moved to another one afterwards.
type NIC struct {
	// Tap is the name of the tap device, at most 15 characters.
	Tap string
	// MAC is the MAC address of the guest. It identifies the interface in the VM.
	MAC string
	// MTU is the MTU that the guest is told. 0 means none.
	MTU int
	// Queues is the number of RX/TX queue pairs. 0 means 1. The tap must be a multiqueue tap if and only if Queues is
	// above 1. A restored interface must have as many as it had.
	Queues int
}

// QueuesFor returns how many pairs of queues the interfaces of a new VM get: one for each CPU, up to EC2's usual 8.
func QueuesFor(vcpus int) int { return min(vcpus, 8) }

var (
	validName   = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)
	validSerial = regexp.MustCompile(`^[A-Za-z0-9_-]{1,20}$`)
	validTap    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,14}$`)
	validUUID   = regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$`)
)

// UUIDFor derives a UUID from a name. It begins with the given hexadecimal digits and is always the same for the same
// arguments. Software in the guest recognizes an EC2 instance by a UUID that begins with "ec2".
func UUIDFor(prefix, name string) string {
	sum := sha256.Sum256([]byte("machine uuid\x00" + name))
	h := (prefix + hex.EncodeToString(sum[:]))[:32]
	// The fixed digits 4 and a are the UUID's version and variant.
	return h[:8] + "-" + h[8:12] + "-4" + h[13:16] + "-a" + h[17:20] + "-" + h[20:]
}

// Validate returns an error if the description is invalid. It does not check whether the host has the files and taps.
func (s *Spec) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }

	if !validName.MatchString(s.Name) {
		bad("name %q: 1 to 63 letters, digits, dots, dashes or underscores", s.Name)
	}
	if !validUUID.MatchString(s.UUID) {
		bad("uuid %q: not a lower-case UUID", s.UUID)
	}
	if s.VCPUs < 1 || s.VCPUs > MaxVCPUs {
		bad("vcpus %d: 1 to %d", s.VCPUs, MaxVCPUs)
	}
	if s.ThreadsPerCore < 0 || s.VCPUs%max(s.ThreadsPerCore, 1) != 0 {
		bad("threads per core %d: a divisor of the vcpus", s.ThreadsPerCore)
	}
	if s.Memory < MinMemory || s.Memory > MaxMemory || s.Memory%(1<<20) != 0 {
		bad("memory %d: a multiple of 1 MiB from 32 MiB to 24 TiB", s.Memory)
	}
	for _, f := range []string{s.Identity.Manufacturer, s.Identity.Product, s.Identity.Serial, s.Identity.Asset} {
		if len(f) > 128 || !printable(f) {
			bad("identity %q: at most 128 printable ASCII characters", f)
		}
	}
	if s.ConsoleLog != "" && !cleanPath(s.ConsoleLog) {
		bad("console log %q: not a clean absolute path", s.ConsoleLog)
	}
	if s.MemoryFile != "" && !cleanPath(s.MemoryFile) {
		bad("memory file %q: not a clean absolute path", s.MemoryFile)
	}
	if err := s.Boot.validate(); err != nil {
		errs = append(errs, err)
	}
	if len(s.Disks) > MaxDisks {
		bad("%d disks: at most %d", len(s.Disks), MaxDisks)
	}
	serials := map[string]bool{}
	for i := range s.Disks {
		d := &s.Disks[i]
		if err := d.Validate(); err != nil {
			bad("disk %d: %w", i, err)
		}
		if serials[d.Serial] {
			bad("disk %d: serial %q is taken", i, d.Serial)
		}
		serials[d.Serial] = true
	}
	if len(s.NICs) > MaxNICs {
		bad("%d interfaces: at most %d", len(s.NICs), MaxNICs)
	}
	macs := map[string]bool{}
	for i := range s.NICs {
		n := &s.NICs[i]
		if err := n.Validate(); err != nil {
			bad("interface %d: %w", i, err)
		}
		if m := strings.ToLower(n.MAC); macs[m] {
			bad("interface %d: MAC %s is taken", i, m)
		} else {
			macs[m] = true
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w: VM %q: %w", ErrInvalid, s.Name, err)
	}
	return nil
}

func (b *Boot) validate() error {
	switch {
	case b.Kernel == "" && (b.Initrd != "" || b.Cmdline != ""):
		return errors.New("boot: an initrd or a command line needs a kernel")
	case b.Kernel != "" && b.UEFI:
		return errors.New("boot: a kernel is booted without UEFI")
	case b.Kernel != "" && !cleanPath(b.Kernel), b.Initrd != "" && !cleanPath(b.Initrd):
		return errors.New("boot: kernel and initrd need clean absolute paths")
	case len(b.Variables) > 0 && !b.UEFI, len(b.Variables) > MaxVariables:
		return fmt.Errorf("boot: variables need UEFI, and have at most %d bytes", MaxVariables)
	case len(b.Cmdline) > MaxCmdline || !printable(b.Cmdline):
		return fmt.Errorf("boot: the command line has at most %d printable ASCII characters", MaxCmdline)
	}
	return nil
}

// Validate returns an error if the description of the disk is invalid.
func (d *Disk) Validate() error {
	if !validSerial.MatchString(d.Serial) {
		return fmt.Errorf("serial %q: 1 to %d letters, digits, dashes or underscores", d.Serial, MaxSerial)
	}
	if d.RBD != nil {
		return d.validateRBD()
	}
	// As an exception, a shareable raw disk may have a key.
	if d.Format != QCOW2 && (d.Key != "" && !d.Shareable || len(d.Layers) > 0) {
		return fmt.Errorf("format %q: only a qcow2 file has layers or a key", d.Format)
	}
	if d.Shareable && d.Format != Raw {
		return fmt.Errorf("format %q: only a raw file is shareable", d.Format)
	}
	if d.Through != "" && (d.Format != QCOW2 || d.Base || !cleanPath(d.Through)) {
		return fmt.Errorf("socket %q: needs a clean absolute path, and a qcow2 file that is not shared", d.Through)
	}
	for _, layer := range d.Layers {
		if !cleanPath(layer) || layer == d.Path {
			return fmt.Errorf("layer %q: not a clean absolute path of another file", layer)
		}
	}
	if n := d.NBD; n != nil {
		switch {
		case d.Path != "":
			return errors.New("has both a path and an NBD export")
		case d.Format != Raw:
			return fmt.Errorf("format %q: an NBD export is raw", d.Format)
		case n.Socket != "" && (n.Host != "" || n.Port != 0 || !cleanPath(n.Socket)):
			return errors.New("NBD needs a clean absolute socket path, or a host and a port")
		case n.Socket == "" && (n.Host == "" || !printable(n.Host) || n.Port < 1 || n.Port > 65535):
			return errors.New("NBD needs a socket, or a host and a port")
		case len(n.Export) > 4096 || !printable(n.Export):
			return errors.New("NBD export name: at most 4096 printable ASCII characters")
		}
		return nil
	}
	if d.Format != Raw && d.Format != QCOW2 {
		return fmt.Errorf("format %q: raw or qcow2", d.Format)
	}
	if !cleanPath(d.Path) {
		return fmt.Errorf("path %q: not a clean absolute path", d.Path)
	}
	if d.Base && !d.ReadOnly {
		return errors.New("a shared base is read-only")
	}
	if b := d.Backing; b != nil {
		switch {
		case d.Format != QCOW2:
			return fmt.Errorf("format %q: only a qcow2 file has a backing file", d.Format)
		case b.Format != Raw && b.Format != QCOW2:
			return fmt.Errorf("backing format %q: raw or qcow2", b.Format)
		case !cleanPath(b.Path) || b.Path == d.Path:
			return fmt.Errorf("backing path %q: not a clean absolute path of another file", b.Path)
		}
	}
	return nil
}

// Validate returns an error if the description of the interface is invalid.
func (n *NIC) Validate() error {
	if !validTap.MatchString(n.Tap) {
		return fmt.Errorf("tap %q: 1 to 15 letters, digits, dots, dashes or underscores", n.Tap)
	}
	hw, err := net.ParseMAC(n.MAC)
	if err != nil || len(hw) != 6 || hw[0]&1 != 0 {
		return fmt.Errorf("MAC %q: not an Ethernet unicast address", n.MAC)
	}
	if n.MTU != 0 && (n.MTU < 576 || n.MTU > 65535) {
		return fmt.Errorf("MTU %d: 576 to 65535", n.MTU)
	}
	if n.Queues < 0 || n.Queues > QueuesFor(MaxVCPUs) {
		return fmt.Errorf("%d queues: at most %d", n.Queues, QueuesFor(MaxVCPUs))
	}
	return nil
}

// cleanPath reports whether p is an absolute path that libvirt, qemu-img and XML take as the path of a single file.
func cleanPath(p string) bool {
	return filepath.IsAbs(p) && filepath.Clean(p) == p && len(p) < 4096 && printable(p)
}

func printable(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}
