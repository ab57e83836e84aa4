package libvirt

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	lv "github.com/digitalocean/go-libvirt"
	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
)

func cephKeyUUID(serial string) string { return hypervisor.UUIDFor("", "ceph key of "+serial) }

// rbdXML returns the source of a disk in Ceph. librbd does the encryption, because with QEMU's own LUKS driver the
// blocks that were never written would not read as zeros.
func rbdXML(d *hypervisor.Disk) *lx.DomainDiskSource {
	r := d.RBD
	source := &lx.DomainDiskSource{Network: &lx.DomainDiskSourceNetwork{
		Protocol: "rbd", Name: r.Pool + "/" + r.Image,
		Auth: &lx.DomainDiskAuth{
			Username: r.User, Secret: &lx.DomainDiskSecret{Type: "ceph", UUID: cephKeyUUID(d.Serial)},
		},
	}}
	for _, m := range r.Monitors {
		host, port, _ := net.SplitHostPort(m) // Validate has checked it
		source.Network.Hosts = append(source.Network.Hosts, lx.DomainDiskSourceHost{Name: host, Port: port})
	}
	if d.Key != "" {
		source.Encryption = &lx.DomainDiskEncryption{
			Format: "luks", Engine: "librbd",
			Secrets: []lx.DomainDiskSecret{{Type: "passphrase", UUID: keyUUID(d.Serial)}},
		}
	}
	return source
}

func isRBD(d hypervisor.Disk) bool { return d.RBD != nil }

// freezeWithRBD is freezeDisks for a group with at least one RBD image. libvirt cannot snapshot those, so they get a
// transaction of their own. If the group also has files, the guest must not write between the two steps.
func (d *Driver) freezeWithRBD(ctx context.Context, name string, disks []hypervisor.Disk, quiesce bool) error {
	files := slices.DeleteFunc(slices.Clone(disks), isRBD)
	open, err := d.Disks(ctx, name)
	if err != nil {
		return err
	}
	// The files come last. So if they are frozen, the RBD snapshots are from the same instant and must be kept.
	if slices.ContainsFunc(files, func(f hypervisor.Disk) bool { return slices.Contains(open[f.Serial], f.Path) }) {
		if quiesce {
			return fmt.Errorf("%w: a disk is frozen already", hypervisor.ErrState)
		}
		return d.freezeDisks(ctx, name, files, 0)
	}
	freeze := func() error {
		if err := d.snapshotRBD(ctx, name, disks); err != nil || len(files) == 0 {
			return err
		}
		return d.freezeDisks(ctx, name, files, 0)
	}
	switch {
	case quiesce:
		return d.whileQuiesced(ctx, name, freeze)
	case len(files) > 0:
		return d.whilePaused(ctx, name, freeze)
	}
	return freeze()
}

// snapshotRBD creates the snapshots of the RBD images among disks. The emulator holds back the requests to each image
// from its snapshot until the end of the transaction, so no snapshot has a write that depends on one that another
// snapshot lacks.
func (d *Driver) snapshotRBD(ctx context.Context, name string, disks []hypervisor.Disk) error {
	var actions []object
	for _, disk := range disks {
		if disk.RBD == nil {
			continue
		}
		top, err := d.topNode(ctx, name, disk.Serial)
		if err != nil {
			return err
		}
		snapshot := object{"device": top.Name, "name": disk.RBD.Snapshot}
		// An interrupted call may have left the snapshot. If that cannot be removed, the transaction fails.
		_ = d.monitor(ctx, name, "blockdev-snapshot-delete-internal-sync", snapshot, nil)
		actions = append(actions, object{"type": "blockdev-snapshot-internal-sync", "data": snapshot})
	}
	return d.monitor(ctx, name, "transaction", object{"actions": actions}, nil)
}

// devicePath returns the emulator's name for the device of a disk.
func devicePath(serial string) string {
	return "/machine/peripheral/" + diskAlias + serial + "/virtio-backend"
}

// topNode returns the block node to which the device of a disk sends its requests.
func (d *Driver) topNode(ctx context.Context, name, serial string) (blockNode, error) {
	var devices []struct {
		QDev     string
		Inserted blockNode
	}
	if err := d.monitor(ctx, name, "query-block", object{}, &devices); err != nil {
		return blockNode{}, err
	}
	for _, dev := range devices {
		if dev.QDev == devicePath(serial) {
			return dev.Inserted, nil
		}
	}
	return blockNode{}, fmt.Errorf("%w: disk %s", hypervisor.ErrNotFound, serial)
}

// whileQuiesced calls f while the guest's file systems are frozen. After an error the guest needs Thaw.
func (d *Driver) whileQuiesced(ctx context.Context, name string, f func() error) error {
	err := d.withDomain(ctx, "quiesce", name, func(l *lv.Libvirt, dom lv.Domain) error {
		_, err := l.DomainFsfreeze(dom, nil, 0)
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(f(), d.Thaw(ctx, name))
}

// whilePaused calls f while the guest is paused. Pause and Resume wait meanwhile.
func (d *Driver) whilePaused(ctx context.Context, name string, f func() error) error {
	unlock, err := lockVM(ctx, &d.pausing, name)
	if err != nil {
		return err
	}
	defer unlock()
	m, err := d.Get(ctx, name)
	if err != nil {
		return err
	}
	if m.State != hypervisor.StateRunning {
		return f()
	}
	if err := d.withDomain(ctx, "pause", name, (*lv.Libvirt).DomainSuspend); err != nil {
		return err
	}
	return errors.Join(f(), d.withDomain(context.WithoutCancel(ctx), "resume", name, (*lv.Libvirt).DomainResume))
}

// resizeRBD grows an RBD image. Before Ceph 18, librbd takes the LUKS header out of the requested size, so the
// shortfall is requested in a second step.
func resizeRBD(l *lv.Libvirt, dom lv.Domain, target string, size uint64) error {
	if err := l.DomainBlockResize(dom, target, size, lv.DomainBlockResizeBytes); err != nil {
		return err
	}
	_, have, _, err := l.DomainGetBlockInfo(dom, target, 0)
	if err != nil || have >= size {
		return err
	}
	return l.DomainBlockResize(dom, target, size+(size-have), lv.DomainBlockResizeBytes)
}
