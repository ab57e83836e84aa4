package libvirt

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"

	lv "github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// host holds the properties of the host that Open has read.
type host struct {
	arch     string            // libvirt's name of the architecture
	machine  string            // alias of the newest machine type
	machines map[string]string // maps the names and aliases of that type's versions to their canonical names
	models   []string          // the CPU models that guests can get
	virtType string            // type of the domains
	accel    hypervisor.Accel
	nesting  string // the virtualization extension that guests can get: svm, vmx or none
	topoext  bool   // the CPU has AMD's topology extensions
	version  string
	qemu     uint64 // QEMU's version in libvirt's numbering; 0 if unknown
	// uid and gid are the user and the group with which the daemon runs emulators by default; 0 if those are its own.
	uid, gid uint32
	ownUsers bool // each emulator gets a user of its own instead
	appArmor bool // whether AppArmor confines the emulators
	vcpus    int
	memory   int64
}

// probe reads from the daemon what VMs it can run.
func (d *Driver) probe(ctx context.Context) (host, error) {
	var h host
	var text string
	err := d.call(ctx, "probe libvirt", "", func(l *lv.Libvirt) error {
		var err error
		if text, err = l.ConnectGetCapabilities(); err != nil {
			return err
		}
		_, kib, cpus, _, _, _, _, _, err := l.NodeGetInfo()
		if err != nil {
			return err
		}
		h.vcpus, h.memory = int(cpus), int64(kib)<<10
		own, err := l.ConnectGetLibVersion()
		if err != nil {
			return err
		}
		h.version = "libvirt " + version(own)
		if emulator, err := l.ConnectGetVersion(); err == nil {
			h.version, h.qemu = "qemu "+version(emulator)+", "+h.version, emulator
		}
		return nil
	})
	if err != nil {
		return host{}, err
	}
	var caps libvirtxml.Caps
	if err := caps.Unmarshal(text); err != nil {
		return h, fmt.Errorf("probe libvirt: read its capabilities: %w", err)
	}
	h.arch = caps.Host.CPU.Arch
	switch h.arch {
	case "x86_64":
		h.machine = "q35"
	case "aarch64":
		h.machine = "virt"
	default:
		return h, fmt.Errorf("%w: no VMs of architecture %s", hypervisor.ErrUnsupported, h.arch)
	}
	h.machines = map[string]string{}
	kvm, tcg := false, false
	for _, g := range caps.Guests {
		if g.Arch.Name != h.arch || g.OSType != "hvm" {
			continue
		}
		h.addMachines(g.Arch.Machines)
		for _, t := range g.Arch.Domains {
			kvm = kvm || t.Type == "kvm"
			tcg = tcg || t.Type == "qemu"
		}
	}
	h.appArmor = hasAppArmor(&caps)
	// The base label of the DAC security model names the emulators' default user and group.
	user := ""
	for _, s := range caps.Host.SecModel {
		if s.Name != "dac" {
			continue
		}
		for _, l := range s.Labels {
			if l.Type == "kvm" || user == "" {
				user = l.Value
			}
		}
	}
	if user != "" {
		if h.uid, h.gid, err = parseUser(user); err != nil {
			return h, fmt.Errorf("probe libvirt: %w", err)
		}
	}
	if err := h.chooseAccel(d.cfg.Accel, kvm && kvmWorks("/proc/cpuinfo"), tcg); err != nil {
		return h, err
	}
	if h.models, err = d.probeModels(ctx, &h); err != nil {
		return h, err
	}
	h.nesting = h.findNesting()
	h.topoext = h.accel == hypervisor.AccelKVM && slices.Contains(cpuFlags("/proc/cpuinfo"), "topoext")
	return h, h.checkSettings(d.cfg)
}

// chooseAccel sets how guests are executed: as asked, or the fastest way that works.
func (h *host) chooseAccel(asked hypervisor.Accel, kvm, tcg bool) error {
	switch {
	case asked != hypervisor.AccelTCG && (kvm || asked == hypervisor.AccelKVM):
		h.accel, h.virtType = hypervisor.AccelKVM, "kvm"
	case tcg:
		h.accel, h.virtType = hypervisor.AccelTCG, "qemu"
	default:
		return fmt.Errorf("%w: libvirt found no emulator for %s; is qemu-system-x86 installed?",
			hypervisor.ErrUnavailable, h.arch)
	}
	return nil
}

// tracksWrites reports whether a migration notices every write of a running guest. Without KVM, QEMU before 9.0 misses
// writes to pages that the guest has used a moment ago, and the guest continues with corrupt memory (qemu-devel, March
// 2024: "physmem: Fix migration dirty bitmap coherency with TCG memory access").
func (h *host) tracksWrites() bool { return h.accel == hypervisor.AccelKVM || h.qemu >= 9_000_000 }

// kvmWorks reports whether the CPU supports virtualisation. It is not enough that /dev/kvm can be opened and libvirt
// offers KVM: in some nested environments both are true, and guests still hang before their first instruction.
func kvmWorks(cpuinfo string) bool {
	flags := cpuFlags(cpuinfo)
	return runtime.GOARCH != "amd64" || slices.Contains(flags, "vmx") || slices.Contains(flags, "svm")
}

// cpuFlags returns the features of the host's CPU.
func cpuFlags(cpuinfo string) []string {
	f, err := os.Open(cpuinfo)
	if err != nil {
		return nil
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		key, flags, _ := strings.Cut(lines.Text(), ":")
		if strings.TrimSpace(key) == "flags" {
			return strings.Fields(flags)
		}
	}
	return nil
}

func version(n uint64) string { return fmt.Sprintf("%d.%d.%d", n/1000000, n/1000%1000, n%1000) }

// Capacity returns the resources of the host.
func (d *Driver) Capacity(ctx context.Context) (hypervisor.Capacity, error) {
	c := hypervisor.Capacity{
		VCPUs: d.host.vcpus, Memory: d.host.memory, MemoryFree: d.host.memory,
		Arch: d.host.arch, Accel: d.host.accel, Version: d.host.version,
	}
	free, err := availableMemory("/proc/meminfo")
	if err != nil {
		return c, fmt.Errorf("capacity: %w", err)
	}
	c.MemoryFree = free
	// Make a call, so that the result is an error if the daemon is gone.
	return c, d.call(ctx, "capacity", "", func(l *lv.Libvirt) error {
		_, err := l.ConnectGetLibVersion()
		return err
	})
}

// availableMemory returns the kernel's estimate of the memory that is available without swapping.
func availableMemory(meminfo string) (int64, error) {
	text, err := os.ReadFile(meminfo)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, "MemAvailable:"); ok {
			kib, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(rest), "kB")), 10, 64)
			if err != nil {
				return 0, fmt.Errorf("%s: %w", meminfo, err)
			}
			return kib << 10, nil
		}
	}
	return 0, fmt.Errorf("%s: no MemAvailable", meminfo)
}
