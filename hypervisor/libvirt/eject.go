package libvirt

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"

	lv "github.com/digitalocean/go-libvirt"
	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// Neither libvirt nor qemu has a call that forcibly removes a PCI device from a guest. So the driver does what the
// guest would do: it writes to the registers of ACPI hotplug (docs/specs/acpi_pci_hotplug.rst and hw/acpi/pcihp.c of
// qemu).
const (
	ejectRegister  = 0x08 // a bit for each slot of the selected bus; a port of PCI Express has only the first
	selectRegister = 0x10
	humanMonitor   = 1 // VIR_DOMAIN_QEMU_MONITOR_COMMAND_HMP
)

// Patterns of the monitor's responses.
var (
	hotplugPorts = regexp.MustCompile(`([0-9a-f]+)-[0-9a-f]+ .*: acpi-pci-hotplug`)
	portValue    = regexp.MustCompile(`= 0x([0-9a-f]+)`)
	decimal      = regexp.MustCompile(`^(\d+)\s*$`)
)

// EjectDisk forcibly removes a disk from a guest that does not release it; see hypervisor.Driver.
func (d *Driver) EjectDisk(ctx context.Context, name, serial string) error {
	present := func(x *lx.Domain) bool { return findDisk(x, serial) != nil }
	if err := d.eject(ctx, name, diskAlias+serial, present); err != nil {
		return err
	}
	return d.DetachDisk(ctx, name, serial)
}

// EjectNIC forcibly removes a network interface from a guest; see hypervisor.Driver.
func (d *Driver) EjectNIC(ctx context.Context, name, mac string) error {
	present := func(x *lx.Domain) bool { return findNIC(x, mac) != nil }
	if err := d.eject(ctx, name, aliasOfNIC(mac), present); err != nil {
		return err
	}
	return d.DetachNIC(ctx, name, mac)
}

// CloseTap removes the backend of a network interface; see hypervisor.Driver.
func (d *Driver) CloseTap(ctx context.Context, name, mac string) error {
	return d.withDomain(ctx, "close tap of", name, func(l *lv.Libvirt, dom lv.Domain) error {
		x, err := liveXML(l, dom)
		if err != nil || findNIC(x, mac) == nil {
			return err
		}
		m, backend := monitor{l: l, dom: dom}, "host"+aliasOfNIC(mac)
		m.run("netdev_del %s", backend) // an interrupted call may have done that
		// libvirt completes a detachment only if there is a backend of that name to remove.
		if out := m.run("netdev_add hubport,id=%s,hubid=0", backend); out != "" {
			return fmt.Errorf("replace the backend %s: %.200q", backend, out)
		}
		return m.err
	})
}

// eject pauses the VM, unplugs the device with the given alias through the ACPI hotplug registers, and resumes the VM.
func (d *Driver) eject(ctx context.Context, name, alias string, present func(*lx.Domain) bool) error {
	if err := d.Pause(ctx, name); err != nil { // otherwise the guest could select another bus in between
		return err
	}
	err := d.withDomain(ctx, "eject device of", name, func(l *lv.Libvirt, dom lv.Domain) error {
		x, err := liveXML(l, dom)
		if err != nil || !present(x) {
			return err
		}
		m := monitor{l: l, dom: dom}
		// Find the registers and the device's bus. Then select that bus, eject its slot, and restore the guest's
		// selection.
		ports := m.number(hotplugPorts, 16, "info mtree -f")
		bus := m.number(decimal, 10, "qom-get /machine/peripheral/%s/parent_bus acpi-pcihp-bsel", alias)
		selected := m.number(portValue, 16, "i /w %d", ports+selectRegister)
		m.run("o /w %d %d", ports+selectRegister, bus)
		m.run("o /w %d 1", ports+ejectRegister)
		m.run("o /w %d %d", ports+selectRegister, selected)
		return m.err
	})
	return errors.Join(err, d.Resume(ctx, name))
}

// monitor sends commands to an emulator until one has failed.
type monitor struct {
	l   *lv.Libvirt
	dom lv.Domain
	err error
}

func (m *monitor) run(format string, args ...any) (out string) {
	if m.err == nil {
		out, m.err = m.l.QEMUDomainMonitorCommand(m.dom, fmt.Sprintf(format, args...), humanMonitor)
	}
	return out
}

// number returns the number that a pattern finds in the response to a command.
func (m *monitor) number(pattern *regexp.Regexp, base int, format string, args ...any) (n uint64) {
	out := m.run(format, args...)
	switch found := pattern.FindStringSubmatch(out); {
	case m.err != nil:
	case found == nil:
		m.err = fmt.Errorf("%w: no ACPI hotplug: %.200q", hypervisor.ErrUnsupported, out)
	default:
		n, m.err = strconv.ParseUint(found[1], base, 32)
	}
	return n
}
