package agent

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/compute/records"
)

// registerHost stores the capacity of the host. It reports whether the instances were last started in an earlier boot.
func registerHost(ctx context.Context, cfg *Config) (rebooted bool, err error) {
	have, err := cfg.Hypervisor.Capacity(ctx)
	if err != nil {
		return false, fmt.Errorf("capacity of the host: %w", err)
	}
	h := records.Host{
		ID: cfg.Host, Zones: cfg.Zones, Architecture: architecture(have.Arch), Hypervisor: cfg.Kind,
		State: records.HostUp, VCPUs: cfg.VCPUs, MemoryMiB: cfg.MemoryMiB, BootID: bootID(),
		Address: cfg.Address(), OtherAddresses: furtherAddresses(cfg),
	}
	if h.VCPUs == 0 {
		h.VCPUs = int64(float64(have.VCPUs) * cfg.Overcommit)
	}
	if h.MemoryMiB == 0 {
		h.MemoryMiB = have.Memory >> 20
	}
	before, err := cfg.Compute.Hosting.SetHost(ctx, h)
	if err != nil {
		return false, err
	}
	cfg.Logger.Info("host", "id", h.ID, "hypervisor", have.Version, "execution", have.Accel, "vcpus", h.VCPUs,
		"memory_mib", h.MemoryMiB)
	return before.BootID != "" && before.BootID != h.BootID, nil
}

// architecture returns EC2's name of an architecture.
func architecture(name string) string {
	if name == "aarch64" {
		return "arm64"
	}
	return name
}

// bootID returns the kernel's boot ID, which changes with every boot, or an empty string if it cannot be read.
func bootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// maxFurther is how many addresses a host advertises to other hosts besides its cluster address.
const maxFurther = 1024

// storeAddresses brings the addresses in the record of this host up to date.
func storeAddresses(ctx context.Context, cfg *Config, h records.Host) error {
	address, further := cfg.Address(), furtherAddresses(cfg)
	if h.Address == address && slices.Equal(h.OtherAddresses, further) {
		return nil
	}
	h.Address, h.OtherAddresses = address, further
	_, err := cfg.Compute.Hosting.SetHost(ctx, h)
	return err
}

// furtherAddresses returns the addresses of a node besides that of the cluster.
func furtherAddresses(cfg *Config) (all []string) {
	self := net.ParseIP(cfg.Address())
	if !self.IsGlobalUnicast() {
		return nil
	}
	found, err := net.InterfaceAddrs()
	if err != nil {
		cfg.Logger.Warn("the addresses of the host cannot be read, and are open to the guests of other hosts",
			"err", err)
	}
	for _, f := range found {
		if n, ok := f.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && !n.IP.Equal(self) {
			all = append(all, n.IP.String())
		}
	}
	all = all[:min(len(all), maxFurther)]
	slices.Sort(all)
	return all
}
