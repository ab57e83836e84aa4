package libvirt

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	lv "github.com/digitalocean/go-libvirt"
	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/apparmor"
)

// Under AppArmor an emulator may open only the files that the libvirt daemon finds in its domain XML. The daemon
// overlooks the sockets of NBD servers and the memory file, and forbids its own block commits. The driver adds those
// permissions to the profile of the VM that needs them. The migration socket and screenshots need no rule: see
// emulatorDir.

// hasAppArmor reports whether the daemon confines emulators by AppArmor.
func hasAppArmor(caps *lx.Caps) bool {
	return slices.ContainsFunc(caps.Host.SecModel, func(m lx.CapsHostSecModel) bool { return m.Name == "apparmor" })
}

// socketsOf returns the sockets to which an emulator connects for some disks.
func socketsOf(disks ...hypervisor.Disk) (sockets []string) {
	for _, disk := range disks {
		if disk.Through != "" {
			sockets = append(sockets, disk.Through)
		}
		if n := disk.NBD; n != nil && n.Socket != "" {
			sockets = append(sockets, n.Socket)
		}
		if b := disk.Backing; b != nil && b.Export != "" {
			sockets = append(sockets, b.Path)
		}
	}
	return sockets
}

// defineProfile writes the AppArmor rules for a VM's next start: its NBD sockets, its memory file and, with KVM,
// /dev/vhost-net.
func (d *Driver) defineProfile(s *hypervisor.Spec) error {
	if !d.host.appArmor {
		return nil
	}
	paths := socketsOf(s.Disks...)
	if s.MemoryFile != "" {
		paths = append(paths, s.MemoryFile)
	}
	if d.host.accel == hypervisor.AccelKVM {
		// The daemon allows this only while a VM has an interface, which a VM restored for a warm launch lacks at
		// first.
		paths = append(paths, "/dev/vhost-net")
	}
	return apparmor.OfLibvirt.Set(s.UUID, paths...)
}

// extendProfile lets the emulator of a VM connect to the sockets of a further disk.
func (d *Driver) extendProfile(l *lv.Libvirt, dom lv.Domain, on bool, disk *hypervisor.Disk) error {
	sockets := socketsOf(*disk)
	if !d.host.appArmor || len(sockets) == 0 {
		return nil
	}
	if err := apparmor.OfLibvirt.Add(formatUUID(dom.UUID), sockets...); err != nil || !on {
		return err
	}
	return reloadProfile(l, dom)
}

// reloadProfile has the daemon load the profile of a VM that is on. libvirt has no API for that. But to read a byte of
// the guest's memory, the daemon adds a temporary file to the profile, and changes nothing else.
func reloadProfile(l *lv.Libvirt, dom lv.Domain) error {
	if _, err := l.DomainMemoryPeek(dom, 0, 1, lv.MemoryPhysical); err != nil {
		return fmt.Errorf("load the AppArmor profile: %w", err)
	}
	return nil
}

// removeProfile removes the profile of a VM that is off.
func (d *Driver) removeProfile(dom lv.Domain) error {
	if !d.host.appArmor {
		return nil
	}
	return apparmor.OfLibvirt.Remove(formatUUID(dom.UUID))
}

// unfreeze lets the emulator of a VM write to frozen layers (read-only backing files), once the daemon has loaded its
// profile again.
func (d *Driver) unfreeze(dom lv.Domain, layers ...string) error {
	if !d.host.appArmor {
		return nil
	}
	return apparmor.OfLibvirt.Unfreeze(formatUUID(dom.UUID), layers...)
}

// lockMerge waits until no other disk of a VM is being merged, and returns a function that releases this per-VM merge
// lock. At the end of a merge the daemon denies writes to all of the VM's backing files again, which would fail the
// other merge.
func (d *Driver) lockMerge(ctx context.Context, name string) (end func(), err error) {
	if !d.host.appArmor {
		return func() {}, nil
	}
	return lockVM(ctx, &d.merging, name)
}

// lockVM acquires a VM's lock in a map of locks.
func lockVM(ctx context.Context, locks *sync.Map, name string) (unlock func(), err error) {
	for {
		mine := make(chan struct{})
		other, taken := locks.LoadOrStore(name, mine)
		if !taken {
			return func() { locks.Delete(name); close(mine) }, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for another call on %s: %w", name, ctx.Err())
		}
	}
}

// closeLayers reopens read-only any frozen layer of a disk that is still writable after a merge, which makes the
// emulator flush the merged data.
//
// The daemon freezes the layers again whenever the VM loses a disk, also during a merge. The emulator then cannot write
// its tables, ignores that, and keeps the layer open for writing. It does not flush such a layer after later merges.
func (d *Driver) closeLayers(ctx context.Context, name, serial string) error {
	if !d.host.appArmor {
		return nil
	}
	open, err := d.writableLayers(ctx, name, serial)
	if err != nil || len(open) == 0 {
		return err
	}
	for _, layer := range open {
		err := d.withDomain(ctx, "close layer of", name, func(l *lv.Libvirt, dom lv.Domain) error {
			if err := d.unfreeze(dom, layer.Image.Filename); err != nil {
				return err
			}
			return reloadProfile(l, dom)
		})
		if err == nil {
			err = d.monitor(ctx, name, "human-monitor-command",
				object{"command-line": "qemu-io " + layer.Name + ` "reopen -r"`}, nil)
		}
		if err != nil {
			return err
		}
	}
	if open, err = d.writableLayers(ctx, name, serial); err == nil && len(open) > 0 {
		err = fmt.Errorf("merge layer of %s: the emulator cannot flush %s", name, open[0].Image.Filename)
	}
	return err
}

// blockNode is a node in QEMU's block graph: an open file, or the format driver on top of one.
type blockNode struct {
	Name     string `json:"node-name"`
	Driver   string `json:"drv"`
	ReadOnly bool   `json:"ro"`
	Image    struct{ Filename string }
}

// writableLayers returns the nodes of the frozen layers of a disk that are not read-only.
func (d *Driver) writableLayers(ctx context.Context, name, serial string) (open []blockNode, err error) {
	disks, err := d.Disks(ctx, name)
	if err != nil {
		return nil, err
	}
	var nodes []blockNode
	if err := d.monitor(ctx, name, "query-named-block-nodes", object{"flat": true}, &nodes); err != nil {
		return nil, err
	}
	for _, file := range nodes {
		// Skip the files of other disks (-1) and the top layer (0), which must stay writable.
		if file.Driver != "file" || slices.Index(disks[serial], file.Image.Filename) < 1 {
			continue
		}
		// The daemon names the two nodes of a layer libvirt-N-storage and libvirt-N-format.
		format := strings.TrimSuffix(file.Name, "storage") + "format"
		if slices.ContainsFunc(nodes, func(n blockNode) bool { return n.Name == format && !n.ReadOnly }) {
			file.Name = format
			open = append(open, file)
		}
	}
	return open, nil
}
