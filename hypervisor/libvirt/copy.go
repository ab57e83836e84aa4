package libvirt

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	lv "github.com/digitalocean/go-libvirt"
	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
)

const (
	// copyRest is how many bytes CopyDisk may leave to PivotDisk. A guest that keeps writing may never let a copy catch
	// up completely.
	copyRest = 16 << 20
	// A copy fails once it has transferred maxCopyPasses times the size of its disk, or nothing for copyStall.
	maxCopyPasses = 4
	copyStall     = 10 * time.Minute
	minZeroRate   = 10 << 20 // bytes per second
	pivotPoll     = 5 * time.Millisecond
)

var errCopyEnded = errors.New("the copy has failed: the source cannot be read, or the target cannot be written")

// pollDisk calls f with a disk of a VM that is on, until f returns true or an error.
func (d *Driver) pollDisk(
	ctx context.Context, op, name, serial string, every time.Duration,
	f func(*lv.Libvirt, lv.Domain, *lx.DomainDisk) (bool, error),
) error {
	for done := false; ; time.Sleep(every) {
		err := d.onDisk(ctx, op, name, serial, func(l *lv.Libvirt, dom lv.Domain, v views, _ string) (err error) {
			disk := findDisk(v.now, serial)
			if disk == nil {
				return fmt.Errorf("%w: the disk is not in use", hypervisor.ErrState)
			}
			done, err = f(l, dom, disk)
			return err
		})
		if err != nil || done {
			return err
		}
	}
}

// CopyDisk starts a block copy, and waits until it has nearly caught up; see hypervisor.Driver.
func (d *Driver) CopyDisk(ctx context.Context, name string, to *hypervisor.Disk, progress func(percent int)) error {
	if err := to.Validate(); err != nil {
		return fmt.Errorf("copy disk of %s: %w: %w", name, hypervisor.ErrInvalid, err)
	}
	// A call that is cancelled goes on in the daemon, and might start the job after the caller's EndCopy.
	size, err := d.startCopy(context.WithoutCancel(ctx), name, to)
	if err != nil {
		return err
	}
	if to.RBD == nil {
		if err := d.keepSparse(ctx, name, to.Serial); err != nil {
			return err
		}
	}
	// QEMU first zeroes the target, and reports no progress meanwhile. In an encrypted RBD image it writes every block.
	last, advanced := uint64(0), time.Now().Add(time.Duration(size/minZeroRate)*time.Second)
	return d.pollDisk(ctx, "copy disk of", name, to.Serial, jobPoll, func(
		l *lv.Libvirt, dom lv.Domain, disk *lx.DomainDisk,
	) (bool, error) {
		found, _, _, at, end, err := l.DomainGetBlockJobInfo(dom, disk.Target.Dev, 0)
		switch {
		case err != nil:
			return false, err
		case found == 0 || disk.Mirror == nil:
			return false, errCopyEnded
		case disk.Mirror.Ready == "yes", at > 0 && end-at <= copyRest:
			return true, nil
		case at > maxCopyPasses*size:
			return false, hypervisor.ErrOutrun
		case at != last:
			last, advanced = at, time.Now()
		case time.Since(advanced) > copyStall:
			return false, fmt.Errorf("the copy has not advanced for %v", copyStall)
		}
		progress(int(100 * at / max(end, 1)))
		return false, nil
	})
}

// startCopy starts a block copy, and returns the size of the disk.
func (d *Driver) startCopy(ctx context.Context, name string, to *hypervisor.Disk) (uint64, error) {
	x := diskXML(to, "")
	text, err := (&lx.DomainDisk{
		Driver: &lx.DomainDiskDriver{Type: x.Driver.Type}, Source: forHotplug(x.Source),
		BackingStore: &lx.DomainDiskBackingStore{},
	}).Marshal()
	if err != nil {
		return 0, err
	}
	var size uint64
	err = d.onDisk(ctx, "copy disk of", name, to.Serial, func(
		l *lv.Libvirt, dom lv.Domain, _ views, target string,
	) (err error) {
		err = errors.Join(abortJob(l, dom, target), defineKey(l, to), d.extendProfile(l, dom, true, to))
		if err != nil {
			return err
		}
		if _, size, _, err = l.DomainGetBlockInfo(dom, target, 0); err != nil {
			return err
		}
		return l.DomainBlockCopy(dom, target, text, nil, lv.DomainBlockCopyReuseExt|lv.DomainBlockCopyTransientJob)
	})
	if err != nil {
		return 0, err
	}
	return size, nil
}

// keepSparse keeps a copy out of Ceph from allocating blocks of zeros. QEMU takes all of a clone or of an encrypted
// image for data, and libvirt 9 cannot turn on the detection of zeros for the target.
func (d *Driver) keepSparse(ctx context.Context, name, serial string) error {
	node := ""
	err := d.pollDisk(ctx, "copy disk of", name, serial, 0, func(
		_ *lv.Libvirt, _ lv.Domain, disk *lx.DomainDisk,
	) (bool, error) {
		if m := disk.Mirror; m != nil && m.Source != nil && strings.HasPrefix(pathOf(disk.Source), "rbd:") {
			node = fmt.Sprintf("libvirt-%d-format", m.Source.Index)
		}
		return true, nil
	})
	if err != nil || node == "" {
		return err
	}
	return d.qemuIO(ctx, name, node+` "reopen -o detect-zeroes=on"`)
}

// PivotDisk switches a VM to the copy of a disk; see hypervisor.Driver.
func (d *Driver) PivotDisk(ctx context.Context, name, serial string) error {
	target := ""
	return d.pollDisk(ctx, "pivot disk of", name, serial, pivotPoll, func(
		l *lv.Libvirt, dom lv.Domain, disk *lx.DomainDisk,
	) (bool, error) {
		switch {
		case pathOf(disk.Source) == target:
			return true, nil
		case disk.Mirror == nil:
			return false, errCopyEnded
		case disk.Mirror.Ready != "yes":
			return false, nil
		}
		target = pathOf(disk.Mirror.Source)
		return false, l.DomainBlockJobAbort(dom, disk.Target.Dev,
			lv.DomainBlockJobAbortPivot|lv.DomainBlockJobAbortAsync)
	})
}

// EndCopy waits until a disk has no block copy; see hypervisor.Driver.
func (d *Driver) EndCopy(ctx context.Context, name, serial string) error {
	ctx, cancel := context.WithTimeout(ctx, d.cfg.CallLimit)
	defer cancel()
	return d.pollDisk(ctx, "end the copy of a disk of", name, serial, jobPoll, func(
		l *lv.Libvirt, dom lv.Domain, disk *lx.DomainDisk,
	) (bool, error) {
		if m := disk.Mirror; m == nil || m.Ready == "pivot" || m.Ready == "abort" {
			return m == nil, nil
		}
		return false, l.DomainBlockJobAbort(dom, disk.Target.Dev, lv.DomainBlockJobAbortAsync)
	})
}

// FlushDisk flushes a disk; see hypervisor.Driver. QEMU has no command for that which reports a failure. But it flushes
// a disk before it reopens it, and does report a failure then.
func (d *Driver) FlushDisk(ctx context.Context, name, serial string) error {
	return d.qemuIO(ctx, name, "-d "+diskAlias+serial+"/virtio-backend reopen")
}

// qemuIO runs a qemu-io command in an emulator. The command must print nothing but errors.
func (d *Driver) qemuIO(ctx context.Context, name, arguments string) error {
	var output string
	err := d.monitor(ctx, name, "human-monitor-command", object{"command-line": "qemu-io " + arguments}, &output)
	if err == nil && output != "" {
		err = fmt.Errorf("qemu-io %s in %s: %.300s", arguments, name, strings.TrimSpace(output))
	}
	return err
}
