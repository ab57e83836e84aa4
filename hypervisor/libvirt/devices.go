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

// unplugPoll is the interval at which a VM is checked for a device that the guest has not released yet. Events cause
// further checks.
const unplugPoll = 250 * time.Millisecond

// views holds a VM's two libvirt domain descriptions: next is the persistent one, used at the next start, and now is
// the live one, nil if the VM is off.
type views struct {
	next, now *lx.Domain
}

func readViews(l *lv.Libvirt, dom lv.Domain) (v views, err error) {
	m, err := readVM(l, dom)
	if err != nil {
		return v, err
	}
	if v.next, err = persistentXML(l, dom); err != nil {
		return v, err
	}
	if m.State.On() {
		v.now, err = liveXML(l, dom)
	}
	return v, err
}

func findDisk(x *lx.Domain, serial string) *lx.DomainDisk {
	if x == nil || x.Devices == nil {
		return nil
	}
	for i := range x.Devices.Disks {
		if x.Devices.Disks[i].Serial == serial {
			return &x.Devices.Disks[i]
		}
	}
	return nil
}

func findNIC(x *lx.Domain, mac string) *lx.DomainInterface {
	if x == nil || x.Devices == nil {
		return nil
	}
	for i := range x.Devices.Interfaces {
		if m := x.Devices.Interfaces[i].MAC; m != nil && strings.EqualFold(m.Address, mac) {
			return &x.Devices.Interfaces[i]
		}
	}
	return nil
}

// AttachDisk attaches a disk; see hypervisor.Driver.
func (d *Driver) AttachDisk(ctx context.Context, name string, disk *hypervisor.Disk) error {
	if err := disk.Validate(); err != nil {
		return fmt.Errorf("attach disk to %s: %w: %w", name, hypervisor.ErrInvalid, err)
	}
	if disk.RBD == nil || disk.Key == "" {
		return d.attachDisk(ctx, name, disk)
	}
	return d.whilePaused(ctx, name, func() error {
		if err := d.attachDisk(ctx, name, disk); err != nil {
			return err
		}
		return d.useLibrbd(ctx, name, disk.Serial)
	})
}

func (d *Driver) attachDisk(ctx context.Context, name string, disk *hypervisor.Disk) error {
	return d.withDomain(ctx, "attach disk to", name, func(l *lv.Libvirt, dom lv.Domain) error {
		v, err := readViews(l, dom)
		if err != nil {
			return err
		}
		var flags lv.DomainDeviceModifyFlags
		target := ""
		for _, side := range []struct {
			x    *lx.Domain
			flag lv.DomainDeviceModifyFlags
		}{{v.next, lv.DomainDeviceModifyConfig}, {v.now, lv.DomainDeviceModifyLive}} {
			if side.x == nil {
				continue
			}
			have := findDisk(side.x, disk.Serial)
			switch {
			case have == nil:
				flags |= side.flag
			case !sameSource(have, disk):
				return fmt.Errorf("%w: the serial %s is another disk's", hypervisor.ErrInvalid, disk.Serial)
			case have.Target != nil:
				target = have.Target.Dev // an interrupted call has changed only one of the two descriptions
			}
		}
		// The disk is already attached in every description.
		if flags == 0 {
			return nil
		}
		if target == "" {
			if v.now != nil && !hasFreePort(v.now.Devices) {
				return fmt.Errorf("%w: the VM has no free port", hypervisor.ErrNoCapacity)
			}
			if target, err = freeTarget(v.next, v.now); err != nil {
				return err
			}
		}
		if err := errors.Join(defineKey(l, disk), d.extendProfile(l, dom, v.now != nil, disk)); err != nil {
			return err
		}
		x := diskXML(disk, target)
		if v.now != nil { // the next Define corrects the persistent description
			x.Source = forHotplug(x.Source)
		}
		if v.next.IOThreads == 0 || v.now != nil && v.now.IOThreads == 0 { // an older version has defined the VM
			x.Driver.IOThread = nil
		}
		text, err := x.Marshal()
		if err != nil {
			return err
		}
		attach := func() error { return l.DomainAttachDeviceFlags(dom, text, uint32(flags)) }
		if flags&lv.DomainDeviceModifyLive == 0 {
			return attach()
		}
		// withFiles gives the running emulator access to the disk's files.
		return d.withFiles(v.now, []lx.DomainDisk{x}, "", attach)
	})
}

// AttachNIC attaches a network interface; see hypervisor.Driver.
func (d *Driver) AttachNIC(ctx context.Context, name string, nic *hypervisor.NIC) error {
	if err := nic.Validate(); err != nil {
		return fmt.Errorf("attach interface to %s: %w: %w", name, hypervisor.ErrInvalid, err)
	}
	return d.withDomain(ctx, "attach interface to", name, func(l *lv.Libvirt, dom lv.Domain) error {
		v, err := readViews(l, dom)
		if err != nil {
			return err
		}
		var flags lv.DomainDeviceModifyFlags
		if have := findNIC(v.next, nic.MAC); have == nil {
			flags |= lv.DomainDeviceModifyConfig
		} else if have.Target == nil || have.Target.Dev != nic.Tap {
			return fmt.Errorf("%w: the MAC %s is another interface's", hypervisor.ErrInvalid, nic.MAC)
		}
		if v.now != nil && findNIC(v.now, nic.MAC) == nil {
			if !hasFreePort(v.now.Devices) {
				return fmt.Errorf("%w: the VM has no free port", hypervisor.ErrNoCapacity)
			}
			flags |= lv.DomainDeviceModifyLive
		}
		if flags == 0 {
			return nil
		}
		x := nicXML(nic)
		text, err := x.Marshal()
		if err != nil {
			return err
		}
		return l.DomainAttachDeviceFlags(dom, text, uint32(flags))
	})
}

// DetachDisk detaches a disk, and returns once the guest has released it.
func (d *Driver) DetachDisk(ctx context.Context, name, serial string) error {
	err := d.onDisk(ctx, "detach disk from", name, serial,
		func(l *lv.Libvirt, dom lv.Domain, v views, target string) error {
			if disk := findDisk(v.next, serial); disk != nil {
				d.revokeShareable(v.next, *disk) // the emulator keeps the open file until the guest has released it
			}
			if findDisk(v.now, serial) == nil {
				return nil
			}
			// Cancel any block commit or pull that is still running on the disk.
			return abortJob(l, dom, target)
		})
	if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		return err
	}
	return d.detach(ctx, "detach disk from", name, func(v views) (next, now string, err error) {
		if x := findDisk(v.next, serial); x != nil {
			if next, err = x.Marshal(); err != nil {
				return "", "", err
			}
		}
		if x := findDisk(v.now, serial); x != nil {
			now, err = x.Marshal()
		}
		return next, now, err
	})
}

// DetachNIC detaches a network interface, and returns once the guest has released it.
func (d *Driver) DetachNIC(ctx context.Context, name, mac string) error {
	return d.detach(ctx, "detach interface from", name, func(v views) (next, now string, err error) {
		if x := findNIC(v.next, mac); x != nil {
			if next, err = x.Marshal(); err != nil {
				return "", "", err
			}
		}
		if x := findNIC(v.now, mac); x != nil {
			now, err = x.Marshal()
		}
		return next, now, err
	})
}

// detach removes a device from both descriptions. find returns its XML in each of them, or an empty string if the
// device is not there.
func (d *Driver) detach(ctx context.Context, op, name string, find func(views) (next, now string, err error)) error {
	asked := time.Time{}
	for {
		gone := false
		err := d.withDomain(ctx, op, name, func(l *lv.Libvirt, dom lv.Domain) error {
			v, err := readViews(l, dom)
			if err != nil {
				return err
			}
			next, now, err := find(v)
			if err != nil {
				return err
			}
			if next != "" {
				if err := l.DomainDetachDeviceFlags(dom, next, uint32(lv.DomainDeviceModifyConfig)); err != nil {
					return err
				}
			}
			// A guest that is still booting ignores the request, so repeat it. The emulator refuses a second request
			// while the first is pending, which does no harm.
			if now != "" && time.Since(asked) > powerButtonInterval {
				asked = time.Now()
				err := l.DomainDetachDeviceFlags(dom, now, uint32(lv.DomainDeviceModifyLive))
				if err != nil && !isCode(err, lv.ErrOperationFailed, lv.ErrInternalError, lv.ErrDeviceMissing) {
					return err
				}
			}
			gone = now == ""
			return nil
		})
		switch {
		case errors.Is(err, hypervisor.ErrNotFound):
			return nil
		case err != nil:
			return err
		case gone:
			return nil
		}
		select {
		case <-time.After(unplugPoll):
		case <-ctx.Done():
			return fmt.Errorf("%s %s: the guest does not release the device: %w", op, name, ctx.Err())
		}
	}
}

// ResizeDisk grows a disk of a running VM; see hypervisor.Driver.
func (d *Driver) ResizeDisk(ctx context.Context, name, serial string, size int64) error {
	// A copy into an encrypted RBD image has written every block, but the new blocks are unwritten.
	source, _, err := d.needsLibrbd(ctx, name, serial)
	if source != nil {
		err = d.whilePaused(ctx, name, func() error { return d.useLibrbd(ctx, name, serial) })
	}
	if err != nil {
		return err
	}
	return d.onDisk(ctx, "resize disk of", name, serial,
		func(l *lv.Libvirt, dom lv.Domain, v views, target string) error {
			if v.now == nil {
				return fmt.Errorf("%w: the VM is off", hypervisor.ErrState)
			}
			_, have, _, err := l.DomainGetBlockInfo(dom, target, 0)
			if err != nil || have == uint64(size) {
				return err
			}
			if have > uint64(size) { // libvirt would truncate the disk
				return fmt.Errorf("%w: the disk has %d bytes, more than %d", hypervisor.ErrInvalid, have, size)
			}
			if err := abortJob(l, dom, target); err != nil {
				return err
			}
			if x := findDisk(v.now, serial); x != nil && strings.HasPrefix(pathOf(x.Source), "rbd:") {
				return resizeRBD(l, dom, target, uint64(size))
			}
			return l.DomainBlockResize(dom, target, uint64(size), lv.DomainBlockResizeBytes)
		})
}

// LimitDisk sets the throughput limits of a disk.
func (d *Driver) LimitDisk(ctx context.Context, name, serial string, limits hypervisor.Limits) error {
	return d.onDisk(ctx, "limit disk of", name, serial,
		func(l *lv.Libvirt, dom lv.Domain, v views, target string) error {
			flags := lv.DomainAffectConfig
			if v.now != nil {
				flags |= lv.DomainAffectLive
			}
			return l.DomainSetBlockIOTune(dom, target, []lv.TypedParam{
				{Field: "total_iops_sec", Value: *lv.NewTypedParamValueUllong(limits.IOPS)},
				{Field: "total_bytes_sec", Value: *lv.NewTypedParamValueUllong(limits.Bytes)},
			}, uint32(flags))
		})
}

// onDisk calls fn with a VM's descriptions and the target name, such as vdb, of the disk with that serial.
func (d *Driver) onDisk(
	ctx context.Context, op, name, serial string, fn func(*lv.Libvirt, lv.Domain, views, string) error,
) error {
	return d.withDomain(ctx, op, name, func(l *lv.Libvirt, dom lv.Domain) error {
		v, err := readViews(l, dom)
		if err != nil {
			return err
		}
		disk := findDisk(v.now, serial)
		if disk == nil {
			disk = findDisk(v.next, serial)
		}
		if disk == nil || disk.Target == nil {
			return fmt.Errorf("%w: disk %s", hypervisor.ErrNotFound, serial)
		}
		return fn(l, dom, v, disk.Target.Dev)
	})
}
