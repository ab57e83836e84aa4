package agent

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/volume"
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
		TunnelKey: cfg.TunnelKey, Domain: cfg.Domain,
		NoMirrors: !cfg.NoGuests && !volume.CanExport(hostfs.Dir(cfg.Dir)),
	}
	setAddresses(cfg, &h)
	if h.VCPUs == 0 {
		h.VCPUs = int64(float64(have.VCPUs) * cfg.Overcommit)
	}
	if h.MemoryMiB == 0 {
		h.MemoryMiB = guestMemory(have.Memory) >> 20
	}
	before, err := cfg.Hosting.SetHost(ctx, h)
	if err != nil {
		return false, err
	}
	cfg.Logger.Info("host", "id", h.ID, "hypervisor", have.Version, "execution", have.Accel, "vcpus", h.VCPUs,
		"memory_mib", h.MemoryMiB)
	return before.BootID != "" && before.BootID != h.BootID, nil
}

// claimDir reserves the agent's directory for this host.
func claimDir(ctx context.Context, cfg *Config) (release func() error, err error) {
	if cfg.NoGuests {
		return func() error { return nil }, nil
	}
	return hostfs.Dir(cfg.Dir).Claim(cfg.Host, func(id string) (bool, error) {
		h, err := cfg.Hosting.HostRecord(ctx, id)
		return err == nil && !h.Removed, records.IgnoreNotFound(err)
	})
}

// guestMemory returns how much of a host's memory guests may have. The rest is for the kernel, the server and the
// emulators themselves.
func guestMemory(total int64) int64 { return total - min(1<<30+total/16, total/2) }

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

// storeAddresses updates the addresses in the record of this host.
func storeAddresses(ctx context.Context, cfg *Config, h records.Host) error {
	stored := h
	setAddresses(cfg, &h)
	if reflect.DeepEqual(h, stored) {
		return nil
	}
	_, err := cfg.Hosting.SetHost(ctx, h)
	return err
}

// setAddresses sets the fields of a host's record that are derived from the addresses of this machine.
func setAddresses(cfg *Config, h *records.Host) {
	h.Address, h.OtherAddresses, h.LANs, h.NoIPv6 = cfg.Address(), nil, nil, false
	h.CanRelay = h.Address != "" && cfg.Net != nil
	self, _ := netip.ParseAddr(h.Address)
	if !self.IsGlobalUnicast() {
		return
	}
	found, err := net.InterfaceAddrs()
	if err != nil {
		cfg.Logger.Warn("cannot read the host's addresses, so guests on other hosts can reach them",
			"err", err)
	}
	// NoIPv6 ends up true only for a possible relay that has no IPv6 address.
	h.NoIPv6 = h.CanRelay
	for _, f := range found {
		subnet, _ := netip.ParsePrefix(f.String())
		a := subnet.Addr()
		h.NoIPv6 = h.NoIPv6 && !a.Is6()
		if a.IsGlobalUnicast() && a != self && len(h.OtherAddresses) < records.MaxOtherAddresses {
			h.OtherAddresses = append(h.OtherAddresses, a.String())
		}
		if h.CanRelay && slices.ContainsFunc(cfg.Network.Relays.Pool, subnet.Overlaps) {
			h.LANs = append(h.LANs, subnet.Masked().String())
		}
	}
	slices.Sort(h.OtherAddresses)
	slices.Sort(h.LANs)
	h.OtherAddresses, h.LANs = slices.Compact(h.OtherAddresses), slices.Compact(h.LANs)
	h.LANs = h.LANs[:min(len(h.LANs), records.MaxLANs)]
}
