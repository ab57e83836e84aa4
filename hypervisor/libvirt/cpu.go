package libvirt

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// cpuXML returns the processors of a VM that boots.
func (d *Driver) cpuXML(s *hypervisor.Spec) *lx.DomainCPU {
	cpu := &lx.DomainCPU{Mode: "host-passthrough", Check: "none"}
	if d.host.accel == hypervisor.AccelTCG {
		cpu.Mode = "maximum"
	}
	if n := s.ThreadsPerCore; n > 0 {
		cpu.Topology = &lx.DomainCPUTopology{Sockets: 1, Cores: s.VCPUs / n, Threads: n}
	}
	if d.host.arch != "x86_64" {
		return cpu
	}
	for _, name := range []string{"svm", "vmx"} {
		policy := "disable"
		if s.Nested && name == d.host.nesting {
			policy = "require"
		}
		cpu.Features = append(cpu.Features, lx.DomainCPUFeature{Policy: policy, Name: name})
	}
	if s.ThreadsPerCore > 1 && d.host.topoext { // without this feature, a guest on AMD takes threads for cores
		cpu.Features = append(cpu.Features, lx.DomainCPUFeature{Policy: "require", Name: "topoext"})
	}
	return cpu
}

// sameHardware reports whether a saved VM has the processors and the board that x asks for.
func sameHardware(x, saved *lx.Domain) bool {
	describe := func(x *lx.Domain) string {
		if x.CPU == nil {
			return ""
		}
		topology := cmp.Or(x.CPU.Topology, &lx.DomainCPUTopology{})
		hides := func(name string) bool {
			return slices.Contains(x.CPU.Features, lx.DomainCPUFeature{Policy: "disable", Name: name})
		}
		return fmt.Sprintln(x.CPU.Mode, topology.Cores, topology.Threads, hides("svm"), hides("vmx"))
	}
	return describe(x) == describe(saved)
}

// findNesting returns the virtualization extension that the host can give to guests, or "".
func (h *host) findNesting() string {
	switch {
	case h.arch != "x86_64":
		return ""
	case h.accel == hypervisor.AccelTCG:
		return "svm"
	}
	for module, extension := range map[string]string{"kvm_amd": "svm", "kvm_intel": "vmx"} {
		text, _ := os.ReadFile("/sys/module/" + module + "/parameters/nested") // only one of the two is loaded
		if on := strings.TrimSpace(string(text)); on == "1" || on == "Y" {
			return extension
		}
	}
	return ""
}

// checkSettings returns an error if the host cannot give guests what the settings name.
func (h *host) checkSettings(cfg Config) error {
	if cfg.Nested && h.nesting == "" {
		return fmt.Errorf("%w: nested virtualization needs the module kvm_intel or kvm_amd with nested=1",
			ErrSetting)
	}
	return nil
}
