package libvirt

import (
	"os"
	"strings"

	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// cpuXML returns the CPUs of a VM that boots.
func (d *Driver) cpuXML(s *hypervisor.Spec) *lx.DomainCPU {
	cpu := &lx.DomainCPU{Mode: "host-passthrough", Check: "none"}
	if d.cfg.CPUModel != "" {
		// libvirtd records the guest's CPU features at start, and requires them on restore.
		cpu.Mode, cpu.Match = "custom", "exact"
		cpu.Model = &lx.DomainCPUModel{Fallback: "forbid", Value: d.cfg.CPUModel}
	} else if d.host.accel == hypervisor.AccelTCG {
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
	if cpu.Mode == "maximum" {
		// QEMU 7.2 ends the extended leaves of CPUID at the last one with a requested feature. Without svm, those with
		// the sizes of the caches would be missing, and programs with glibc abort. This feature lies beyond them.
		cpu.Features = append(cpu.Features, lx.DomainCPUFeature{Policy: "require", Name: "xsaveerptr"})
	}
	// otherwise a guest on AMD mistakes threads for cores
	if s.ThreadsPerCore > 1 && d.host.topoext && cpu.Model == nil {
		cpu.Features = append(cpu.Features, lx.DomainCPUFeature{Policy: "require", Name: "topoext"})
	}
	return cpu
}

// findNesting returns the virtualization extension that the host can give to guests, or "".
func (h *host) findNesting() string {
	switch {
	case h.arch != "x86_64":
		return ""
	// TCG emulates only AMD's extension, whatever the host's CPU.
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
