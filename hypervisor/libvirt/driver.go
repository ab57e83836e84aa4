package libvirt

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	lv "github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/cgroup"
)

// DefaultSocket is the socket of libvirtd, or of the proxy in front of virtqemud.
const DefaultSocket = "/var/run/libvirt/libvirt-sock"

// Config holds the settings of a Driver. The zero value of a field means its default.
type Config struct {
	// Socket is the daemon's UNIX socket.
	Socket string
	// Owner identifies the VMs of this driver. It is required. Drivers with different owners can use the same daemon
	// and do not see each other's VMs.
	Owner string
	// Accel selects how guests are executed. Empty means KVM if it works, and TCG otherwise.
	Accel hypervisor.Accel
	// CPUModel is libvirt's name of the CPU that new VMs get. Empty means the host's own CPU.
	CPUModel string
	// MachineType is the QEMU machine type that new VMs get. Empty means the newest.
	MachineType string
	// Nested allows VMs with nested virtualization.
	Nested bool
	// Connections is the number of connections for calls. There is another one for events.
	Connections int
	// CallLimit is how long a libvirt call may take before its connection is closed.
	CallLimit time.Duration
	// SparePorts is how many devices can be attached to a running VM.
	SparePorts int
	// TranslationCache is the size of TCG's code cache in MiB. For a small guest, it is the largest part of the
	// emulator's memory.
	TranslationCache int
	// Cgroups holds the groups for Spec.Account. Nil leaves each VM in a group of its own.
	Cgroups *cgroup.Tree
	// Log receives problems that cannot be returned to a caller, such as lost connections.
	Log *slog.Logger
}

func (c Config) withDefaults() (Config, error) {
	if c.Owner == "" || len(c.Owner) > 128 ||
		strings.ContainsFunc(c.Owner, func(r rune) bool { return r < '!' || r > '~' }) {
		return c, fmt.Errorf("libvirt: owner %q: 1 to 128 visible ASCII characters", c.Owner)
	}
	switch c.Accel {
	case "", hypervisor.AccelKVM, hypervisor.AccelTCG:
	default:
		return c, fmt.Errorf("libvirt: acceleration %q: want kvm or tcg", c.Accel)
	}
	if c.Socket == "" {
		c.Socket = DefaultSocket
	}
	if c.Connections <= 0 {
		c.Connections = 4
	}
	if c.CallLimit <= 0 {
		c.CallLimit = 3 * time.Minute
	}
	if c.SparePorts <= 0 {
		c.SparePorts = 8
	}
	if c.TranslationCache <= 0 {
		c.TranslationCache = 32
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return c, nil
}

// Driver implements hypervisor.Driver with one libvirt daemon.
type Driver struct {
	ungrouped sync.Once // warns once that libvirt ignores cgroup partitions

	cfg  Config
	host host // set by Open and never changed
	pool *pool
	hub  *hub

	merging sync.Map // name of a VM -> channel that is closed at the end of its merge
	pausing sync.Map // the same for a call that pauses or resumes the VM

	mu struct {
		sync.Mutex
		owned    map[lv.UUID]string   // domain -> its owner; "" for domains without one
		mine     map[string]lv.Domain // name -> domain, for this owner's VMs
		consoles map[string]*console
	}
}

var _ hypervisor.Driver = (*Driver)(nil)

// Open connects to the daemon and reads the properties of the host. It returns ErrUnavailable if there is no daemon, or
// if the daemon cannot run VMs; the message says which.
func Open(ctx context.Context, cfg Config) (*Driver, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	d := &Driver{cfg: cfg}
	d.mu.owned, d.mu.mine = map[lv.UUID]string{}, map[string]lv.Domain{}
	d.mu.consoles = map[string]*console{}
	d.pool = newPool(cfg)
	if d.host, err = d.probe(ctx); err != nil {
		d.pool.close()
		return nil, err
	}
	why := d.host.separateUsers()
	d.host.ownUsers = why == nil
	if why != nil {
		d.cfg.Log.Warn("all emulators run as one user, so a guest that escapes can access every guest's disks",
			"why", why)
	}
	d.hub = newHub(d)
	return d, nil
}

// Close closes the watchers and connections and waits until they have ended. The VMs keep running.
func (d *Driver) Close() error {
	d.hub.close()
	d.mu.Lock()
	open := d.mu.consoles
	d.mu.consoles = map[string]*console{}
	d.mu.Unlock()
	for _, c := range open {
		c.Close()
	}
	d.pool.close()
	return nil
}

// call calls fn with a connection. It adds the operation and the VM to an error and wraps one of the errors of
// package hypervisor. After an error fn may still be running, so the caller must not read what fn writes.
func (d *Driver) call(ctx context.Context, op, name string, fn func(*lv.Libvirt) error) error {
	if err := d.pool.do(ctx, fn); err != nil {
		if name != "" {
			op += " " + name
		}
		return fmt.Errorf("%s: %w", op, classify(err))
	}
	return nil
}

// withDomain is like call, but also finds the VM's domain and checks its owner. A domain in the cache is used without a
// look-up by name: the daemon finds it by its UUID, and returns an error if it no longer exists.
func (d *Driver) withDomain(ctx context.Context, op, name string, fn func(*lv.Libvirt, lv.Domain) error) error {
	return d.call(ctx, op, name, func(l *lv.Libvirt) error {
		d.mu.Lock()
		dom, ok := d.mu.mine[name]
		d.mu.Unlock()
		if ok {
			if err := fn(l, dom); !isCode(err, lv.ErrNoDomain) {
				return err
			}
			d.mu.Lock()
			delete(d.mu.mine, name) // keep its owner, which the event about its removal needs
			d.mu.Unlock()
		}
		dom, err := d.lookup(l, name)
		if err != nil {
			return err
		}
		return fn(l, dom)
	})
}

func (d *Driver) lookup(l *lv.Libvirt, name string) (lv.Domain, error) {
	dom, err := l.DomainLookupByName(name)
	if err != nil {
		return dom, err
	}
	owner, err := d.owner(l, dom)
	if err != nil {
		return dom, err
	}
	if owner != d.cfg.Owner {
		return dom, hypervisor.ErrForeign
	}
	d.mu.Lock()
	d.mu.mine[name] = dom
	d.mu.Unlock()
	return dom, nil
}

// owner returns the owner of a domain. It reads the domain's metadata only once.
func (d *Driver) owner(l *lv.Libvirt, dom lv.Domain) (string, error) {
	d.mu.Lock()
	owner, ok := d.mu.owned[dom.UUID]
	d.mu.Unlock()
	if ok {
		return owner, nil
	}
	xml, err := l.DomainGetMetadata(dom, int32(lv.DomainMetadataElement), lv.OptString{markNamespace},
		lv.DomainAffectCurrent)
	if err != nil && !isCode(err, lv.ErrNoDomainMetadata) {
		return "", err
	}
	owner = parseMark(xml)
	d.mu.Lock()
	d.mu.owned[dom.UUID] = owner
	d.mu.Unlock()
	return owner, nil
}

func (d *Driver) forget(dom lv.Domain) {
	d.mu.Lock()
	delete(d.mu.owned, dom.UUID)
	if d.mu.mine[dom.Name].UUID == dom.UUID {
		delete(d.mu.mine, dom.Name)
	}
	d.mu.Unlock()
}

// Define defines a VM; see hypervisor.Driver.
func (d *Driver) Define(ctx context.Context, s *hypervisor.Spec) error {
	if err := s.Validate(); err != nil {
		return fmt.Errorf("define: %w", err)
	}
	x, err := d.domainXML(s)
	if err == nil && s.MemoryFile != "" {
		// "on" maps the file shared, so that the guest's writes reach it.
		x.QEMUCommandline, err = commandLine(memoryArguments(s, "on")...), d.chownMemoryFile(x, s.MemoryFile)
	}
	if err != nil {
		return fmt.Errorf("define %s: %w", s.Name, err)
	}
	return d.define(ctx, s, x)
}

// chownMemoryFile makes the user of a VM the owner of the memory file that the VM writes.
func (d *Driver) chownMemoryFile(x *libvirtxml.Domain, path string) error {
	// Emulators that run as root need no change of owner.
	if d.host.uid == 0 {
		return nil
	}
	return os.Lchown(path, int(d.userOf(x)), int(d.host.gid))
}

func (d *Driver) define(ctx context.Context, s *hypervisor.Spec, x *libvirtxml.Domain) error {
	// Have QEMU log power requests, so that Get can tell whether the host initiated a shutdown.
	tracePower(x)
	xml, err := x.Marshal()
	if err != nil {
		return fmt.Errorf("define %s: %w", s.Name, err)
	}
	return d.call(ctx, "define", s.Name, func(l *lv.Libvirt) error {
		dom, err := d.lookup(l, s.Name)
		switch {
		case err == nil && formatUUID(dom.UUID) != s.UUID:
			return fmt.Errorf("%w: the VM has the UUID %s, not %s", hypervisor.ErrInvalid, formatUUID(dom.UUID), s.UUID)
		case err != nil && !isCode(err, lv.ErrNoDomain):
			return err
		}
		if err := d.checkUser(l, s.Name); err != nil {
			return err
		}
		for i := range s.Disks {
			if err := defineKey(l, &s.Disks[i]); err != nil {
				return err
			}
		}
		dom, err = l.DomainDefineXMLFlags(xml, 0)
		if err != nil {
			return err
		}
		d.mu.Lock()
		d.mu.owned[dom.UUID], d.mu.mine[dom.Name] = d.cfg.Owner, dom
		d.mu.Unlock()
		// After defining the VM, so that Undefine cleans up both.
		return errors.Join(seedVariables(s), d.defineProfile(s))
	})
}

// Undefine removes the definition of a VM that is off.
func (d *Driver) Undefine(ctx context.Context, name string) error {
	flags := lv.DomainUndefineManagedSave | lv.DomainUndefineSnapshotsMetadata | lv.DomainUndefineNvram |
		lv.DomainUndefineCheckpointsMetadata
	err := d.withDomain(ctx, "undefine", name, func(l *lv.Libvirt, dom lv.Domain) error {
		m, err := readVM(l, dom)
		if err != nil {
			return err
		}
		if m.State.On() {
			return fmt.Errorf("%w: the VM is %s", hypervisor.ErrState, m.State)
		}
		x, err := persistentXML(l, dom)
		if err != nil {
			return err
		}
		d.revokeShareable(x, x.Devices.Disks...)
		if err := d.removeProfile(dom); err != nil {
			return err
		}
		return l.DomainUndefineFlags(dom, flags)
	})
	if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		return err
	}
	// libvirt writes a definition under this name and renames it without a sync, so a power failure can leave it. No
	// call removes it, and it does no harm if this fails.
	_ = os.Remove(filepath.Join("/etc/libvirt/qemu", filepath.Base(name)+".xml.new"))
	return nil
}

// Get returns a VM, or ErrNotFound.
func (d *Driver) Get(ctx context.Context, name string) (hypervisor.VM, error) {
	var m hypervisor.VM
	err := d.withDomain(ctx, "get", name, func(l *lv.Libvirt, dom lv.Domain) (err error) {
		m, err = readVM(l, dom)
		return err
	})
	if err != nil {
		return hypervisor.VM{}, err
	}
	m.ByHost = endedByHost(m)
	return m, nil
}

// persistentXML returns a VM's domain XML for its next start. live returns the XML of the current run.
func persistentXML(l *lv.Libvirt, dom lv.Domain) (*libvirtxml.Domain, error) {
	return readXML(l, dom, lv.DomainXMLInactive|lv.DomainXMLSecure)
}

func liveXML(l *lv.Libvirt, dom lv.Domain) (*libvirtxml.Domain, error) {
	return readXML(l, dom, 0)
}

func readXML(l *lv.Libvirt, dom lv.Domain, flags lv.DomainXMLFlags) (*libvirtxml.Domain, error) {
	text, err := l.DomainGetXMLDesc(dom, flags)
	if err != nil {
		return nil, err
	}
	var x libvirtxml.Domain
	if err := x.Unmarshal(text); err != nil {
		return nil, fmt.Errorf("read the VM's XML: %w", err)
	}
	return &x, nil
}
