//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/libvirt"
	"github.com/aureole-cloud/aureole/netfw/nft"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// checkTimeout is how long libvirt and the firewalls may take. libvirt examines the emulator at its first call.
const checkTimeout = time.Minute

// checkGuests checks the prerequisites for running VMs.
func checkGuests(ctx context.Context, dir string, cfg config.Config) []finding {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	all := []finding{checkHypervisorSetting(cfg), checkLibvirt(ctx, cfg), checkKVM(), checkNftables(cfg)}
	if _, err := exec.LookPath("qemu-img"); err != nil {
		all = append(all, finding{"qemu-img", problem, "qemu-img is not on the PATH; images and volumes need it",
			"Install it (Debian: apt-get install qemu-utils)."})
	}
	if _, err := os.Stat("/dev/net/tun"); err != nil {
		all = append(all, finding{"network", problem, err.Error(),
			`Run "modprobe tun". Give a container the device /dev/net/tun.`})
	}
	if cfg.Hypervisor == "libvirt" {
		all = append(all, checkAddresses(cfg)...)
		all = append(all, checkFirewalls(ctx, dir, cfg)...)
	}
	if cfg.EncryptOverlay {
		all = append(all, checkWireGuard())
	}
	// These checks matter only if the server is configured to run VMs.
	for n := range all {
		if all[n].Result == problem && cfg.Hypervisor != "libvirt" {
			all[n].Result = warning
		}
	}
	m, _ := datadir.ReadManifest(dir) // without a data directory, every guest belongs to another server
	for _, left := range abandoned(ctx, guestsOfMachine(ctx, cfg), m.ID) {
		all = append(all, finding{"guests", warning, left.What, left.Fix})
	}
	return all
}

func checkHypervisorSetting(cfg config.Config) finding {
	self := shellWord(os.Args[0])
	real := `For virtual machines: "make run" in the source tree, or as root "` + self + ` serve --hypervisor libvirt".`
	if isPackaged() {
		real = `For virtual machines: "sudo aureole enable-instances".`
	}
	switch {
	case cfg.Hypervisor == "off":
		return finding{"guests", warning, "no hypervisor is configured, so no instances can be launched",
			real + ` For simulated instances, without root: "` + self + ` serve --ephemeral".`}
	case cfg.Hypervisor == "test":
		return finding{"guests", warning, "with these settings, instances are simulated and have no guests", real}
	case os.Geteuid() != 0:
		return finding{"guests", problem, fmt.Sprintf("virtual machines need root, and this is user %d", os.Geteuid()),
			"Run the server, and this check, with sudo."}
	}
	return finding{"guests", passed, "the hypervisor is libvirt, and this is root", ""}
}

func checkLibvirt(ctx context.Context, cfg config.Config) finding {
	const install = "Install and start it (Debian: apt-get install libvirt-daemon-system qemu-system-x86, then " +
		"systemctl start libvirtd), or specify its socket with --libvirt-socket."
	if _, err := os.Stat(cfg.LibvirtSocket); errors.Is(err, os.ErrNotExist) {
		return finding{"libvirt", problem, "there is no socket " + cfg.LibvirtSocket, install}
	}
	if os.Geteuid() != 0 {
		return finding{"libvirt", unchecked, "only root can query libvirt", "Run this check with sudo."}
	}
	version, accel, err := libvirt.Probe(ctx, libvirt.Config{
		Socket: cfg.LibvirtSocket, CPUModel: cfg.CPUModel, MachineType: cfg.MachineType,
		Nested: cfg.NestedVirtualization,
	})
	if errors.Is(err, libvirt.ErrSetting) {
		return finding{"libvirt", problem, err.Error(),
			"Change that setting to a value that all hosts support, and restart the server."}
	}
	if err != nil {
		return finding{"libvirt", problem, err.Error(), install}
	}
	if accel != hypervisor.AccelKVM && checkKVM().Result == passed {
		return finding{"libvirt", warning, version + " responds, but does not offer KVM, so guests are slow",
			`Run "chgrp kvm /dev/kvm && chmod g+rw /dev/kvm", and restart libvirtd.`}
	}
	return finding{"libvirt", passed, version + " responds", ""}
}

func checkKVM() finding {
	const slow = "; guests are emulated, and many times slower"
	if !libvirt.HasVirtualization() {
		return finding{"KVM", warning, "the CPU supports neither VT-x nor AMD-V" + slow,
			"Enable virtualization in the firmware. In a virtual machine, enable nested virtualization."}
	}
	if _, err := os.Stat("/dev/kvm"); err != nil {
		return finding{"KVM", warning, err.Error() + slow,
			`Run "modprobe kvm_intel" or "modprobe kvm_amd". Give a container the device /dev/kvm.`}
	}
	return finding{"KVM", passed, "the CPU supports virtualization, and /dev/kvm exists", ""}
}

func checkNftables(cfg config.Config) finding {
	if os.Geteuid() != 0 {
		return finding{"nftables", unchecked, "only root can read the firewall", "Run this check with sudo."}
	}
	// Only the error matters here: it shows whether nftables can be used at all.
	table := nft.New("aureole_"+cfg.HostPrefix, 0)
	defer table.Close()
	if _, err := table.Exists(); err != nil {
		return finding{"nftables", problem, "cannot list the nftables tables: " + err.Error(),
			`Run "modprobe nf_tables". Give a container the capability NET_ADMIN.`}
	}
	if owns, err := nft.CanOwn(); err == nil && !owns {
		return finding{"nftables", passed, "the kernel has nftables; before Linux 6.9, a flush of all rules opens " +
			"the host to guests until the server has restored its table, which it does at once", ""}
	}
	return finding{"nftables", passed, "the kernel has nftables", ""}
}
