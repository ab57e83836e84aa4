package libvirt

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	lv "github.com/digitalocean/go-libvirt"
	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// Hardware returns the hardware of a VM; see hypervisor.Driver.
func (d *Driver) Hardware(ctx context.Context, name string) (hypervisor.Hardware, error) {
	var x *lx.Domain
	err := d.withDomain(ctx, "read hardware of", name, func(l *lv.Libvirt, dom lv.Domain) (err error) {
		x, err = liveXML(l, dom)
		return err
	})
	if err != nil {
		return hypervisor.Hardware{}, err
	}
	return hardwareOf(x), nil
}

func hardwareOf(x *lx.Domain) hypervisor.Hardware {
	h := hypervisor.Hardware{Accel: hypervisor.AccelTCG, MachineType: x.OS.Type.Machine}
	if x.Type == "kvm" {
		h.Accel = hypervisor.AccelKVM
	}
	if x.CPU != nil && x.CPU.Model != nil {
		h.CPUModel = x.CPU.Model.Value
	}
	// Without an interface, report the queue count that a new one would get.
	if x.Devices != nil && len(x.Devices.Interfaces) > 0 {
		h.Queues = int(cmp.Or(x.Devices.Interfaces[0].Driver, &lx.DomainInterfaceDriver{}).Queues)
	} else if x.VCPU != nil {
		h.Queues = hypervisor.QueuesFor(int(x.VCPU.Value))
	}
	return h
}

// CheckHardware checks whether the host can restore a VM; see hypervisor.Driver.
func (d *Driver) CheckHardware(_ context.Context, h hypervisor.Hardware) error {
	if h.Accel != "" && h.Accel != d.host.accel {
		return fmt.Errorf("%w: the guest is executed by %s, and this host uses %s", hypervisor.ErrInvalid, h.Accel,
			d.host.accel)
	}
	if lack := d.host.lacks(h.CPUModel, h.MachineType); lack != "" {
		return fmt.Errorf("%w: %s", hypervisor.ErrInvalid, lack)
	}
	return nil
}

// checkFeatures returns ErrInvalid if a VM being restored lacks the CPU model, or any additional CPU feature, that x
// requires. The daemon's own check also refuses a feature that was missing from the start, if the emulator asks for
// that feature by itself, as QEMU 10 does for cmp_legacy.
func (d *Driver) checkFeatures(ctx context.Context, x *lx.Domain) error {
	if x.CPU == nil || x.CPU.Model == nil {
		return nil
	}
	return d.withDomain(ctx, "restore", x.Name, func(l *lv.Libvirt, dom lv.Domain) error {
		now, err := liveXML(l, dom)
		if err != nil {
			return err
		}
		for _, f := range now.CPU.Features {
			had := lx.DomainCPUFeature{Policy: "require", Name: f.Name}
			if f.Policy == "disable" && slices.Contains(x.CPU.Features, had) {
				return fmt.Errorf("%w: the processor of this host lacks %s", hypervisor.ErrInvalid, f.Name)
			}
		}
		return d.CheckHardware(ctx, hardwareOf(x))
	})
}

// sameHardware reports whether a saved VM has the CPUs and the machine type that x asks for.
func (d *Driver) sameHardware(x, saved *lx.Domain) bool {
	describe := func(x *lx.Domain) string {
		if x.CPU == nil || x.OS == nil || x.OS.Type == nil {
			return ""
		}
		h, topology := hardwareOf(x), cmp.Or(x.CPU.Topology, &lx.DomainCPUTopology{})
		hides := func(name string) bool {
			return slices.Contains(x.CPU.Features, lx.DomainCPUFeature{Policy: "disable", Name: name})
		}
		return fmt.Sprintln(d.host.machines[h.MachineType], h.CPUModel, topology.Cores, topology.Threads,
			hides("svm"), hides("vmx"))
	}
	return describe(x) == describe(saved)
}

// addMachines records the machine types in list that are versions of the default one. Only those have PCI Express.
func (h *host) addMachines(list []lx.CapsGuestMachine) {
	for _, m := range list {
		if strings.HasPrefix(strings.TrimPrefix(m.Name, "pc-")+"-", h.machine+"-") {
			h.machines[m.Name] = cmp.Or(m.Canonical, m.Name)
		}
	}
}

// probeModels returns the CPU models that the host fully supports for guests.
func (d *Driver) probeModels(ctx context.Context, h *host) (models []string, _ error) {
	var text string
	err := d.call(ctx, "probe the CPU models", "", func(l *lv.Libvirt) (err error) {
		text, err = l.ConnectGetDomainCapabilities(nil, lv.OptString{h.arch}, lv.OptString{h.machine},
			lv.OptString{h.virtType}, 0)
		return err
	})
	if err != nil {
		return nil, err
	}
	var caps lx.DomainCaps
	if err := caps.Unmarshal(text); err != nil {
		return nil, fmt.Errorf("probe the CPU models: %w", err)
	}
	for _, mode := range cmp.Or(caps.CPU, &lx.DomainCapsCPU{}).Modes {
		for _, m := range mode.Models {
			if mode.Name == "custom" && m.Usable != "no" {
				models = append(models, m.Name)
			}
		}
	}
	slices.Sort(models)
	return models, nil
}

// lacks explains why the host cannot provide a CPU model or a machine type, or returns "" if it can. Empty arguments
// are not checked.
func (h *host) lacks(model, machine string) string {
	switch {
	case model != "" && !slices.Contains(h.models, model):
		return fmt.Sprintf("the CPU model %.64q is not among those that %s supports here: %s", model, h.accel,
			strings.Join(h.models, ", "))
	case machine != "" && h.machines[machine] == "":
		return fmt.Sprintf("the machine type %.64q is not among the emulator's versions of %s: %s", machine,
			h.machine, strings.Join(slices.SortedFunc(maps.Keys(h.machines), compareMachines), ", "))
	}
	return ""
}

// compareMachines orders machine types such as pc-q35-7.2 by their versions.
func compareMachines(a, b string) int {
	version := func(name string) int {
		var major, minor int
		_, _ = fmt.Sscanf(name[strings.LastIndexByte(name, '-')+1:], "%d.%d", &major, &minor) // an alias has none
		return 100*major + minor
	}
	return cmp.Or(cmp.Compare(version(a), version(b)), cmp.Compare(a, b))
}

// checkSettings returns an error if the host cannot provide the configured CPU model, machine type or nested
// virtualization.
func (h *host) checkSettings(cfg Config) error {
	var lacks []string
	if lack := h.lacks(cfg.CPUModel, ""); lack != "" {
		lacks = append(lacks, "cpu-model: "+lack)
	}
	if lack := h.lacks("", cfg.MachineType); lack != "" {
		lacks = append(lacks, "machine-type: "+lack)
	}
	if cfg.Nested && h.nesting == "" {
		lacks = append(lacks, "nested-virtualization: the module kvm_intel or kvm_amd needs nested=1 in /etc/modprobe.d")
	}
	if len(lacks) > 0 {
		return fmt.Errorf("%w: %s", ErrSetting, strings.Join(lacks, "; "))
	}
	return nil
}
