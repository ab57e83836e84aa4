package memory

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/hypervisor"
)

func diskIndex(s *hypervisor.Spec, serial string) int {
	return slices.IndexFunc(s.Disks, func(d hypervisor.Disk) bool { return d.Serial == serial })
}

func nicIndex(s *hypervisor.Spec, mac string) int {
	return slices.IndexFunc(s.NICs, func(n hypervisor.NIC) bool { return strings.EqualFold(n.MAC, mac) })
}

// changeDisk applies f to the disk with the given serial in both the VM's persistent and live specs.
func (v *vm) changeDisk(serial string, f func(*hypervisor.Disk)) error {
	err := fmt.Errorf("%w: disk %s", hypervisor.ErrNotFound, serial)
	for _, s := range v.specs() {
		if i := diskIndex(s, serial); i >= 0 {
			f(&s.Disks[i])
			err = nil
		}
	}
	return err
}

// updateLiveDisk is like update for a disk of a VM that must be on.
func (d *Driver) updateLiveDisk(ctx context.Context, operation, name, serial string, f func(*hypervisor.Disk)) error {
	return d.update(ctx, operation, name, func(v *vm) error {
		if err := v.changeDisk(serial, f); err != nil {
			return err
		}
		return v.requireOn()
	})
}

// AttachDisk implements hypervisor.Driver.
func (d *Driver) AttachDisk(ctx context.Context, name string, disk *hypervisor.Disk) error {
	if err := disk.Validate(); err != nil {
		return fmt.Errorf("attach disk to %s: %w: %w", name, hypervisor.ErrInvalid, err)
	}
	return d.update(ctx, "attach disk to", name, func(v *vm) error {
		for _, s := range v.specs() {
			switch i := diskIndex(s, disk.Serial); {
			case i < 0 && len(s.Disks) == hypervisor.MaxDisks:
				return fmt.Errorf("%w: the VM has no free port", hypervisor.ErrNoCapacity)
			case i < 0:
				s.Disks = append(s.Disks, cloneDisk(*disk))
			case s.Disks[i].Path != disk.Path || !reflect.DeepEqual(s.Disks[i].NBD, disk.NBD):
				return fmt.Errorf("%w: another disk has the serial %s", hypervisor.ErrInvalid, disk.Serial)
			}
		}
		return nil
	})
}

// DetachDisk implements hypervisor.Driver.
func (d *Driver) DetachDisk(ctx context.Context, name, serial string) error {
	return ignoreNotFound(d.update(ctx, "detach disk from", name, func(v *vm) error {
		if v.Live != nil && diskIndex(v.Live, serial) >= 0 {
			v.events = append(v.events, hypervisor.Event{Kind: hypervisor.EventDiskDetached, Device: serial})
		}
		for _, s := range v.specs() {
			if i := diskIndex(s, serial); i >= 0 {
				s.Disks = slices.Delete(s.Disks, i, i+1)
			}
		}
		return nil
	}))
}

// EjectDisk implements hypervisor.Driver.
func (d *Driver) EjectDisk(ctx context.Context, name, serial string) error {
	return d.DetachDisk(ctx, name, serial)
}

// ResizeDisk implements hypervisor.Driver. A simulated disk has no size, so only the VM and the disk are checked.
func (d *Driver) ResizeDisk(ctx context.Context, name, serial string, _ int64) error {
	return d.updateLiveDisk(ctx, "resize disk of", name, serial, func(*hypervisor.Disk) {})
}

// LimitDisk implements hypervisor.Driver.
func (d *Driver) LimitDisk(ctx context.Context, name, serial string, limits hypervisor.Limits) error {
	return d.update(ctx, "limit disk of", name, func(v *vm) error {
		return v.changeDisk(serial, func(disk *hypervisor.Disk) { disk.Limits = limits })
	})
}

// Disks implements hypervisor.Driver.
func (d *Driver) Disks(ctx context.Context, name string) (map[string][]string, error) {
	files := map[string][]string{}
	err := d.view(ctx, "disks of", name, func(v *vm) error {
		if v.Live == nil {
			return nil
		}
		for _, disk := range v.Live.Disks {
			chain := append([]string{disk.Path}, disk.Layers...)
			if disk.NBD != nil {
				chain[0] = disk.NBD.Socket
			}
			if disk.Backing != nil {
				chain = append(chain, disk.Backing.Path)
			}
			files[disk.Serial] = chain
		}
		return nil
	})
	return files, err
}

// DiskRequests implements hypervisor.Driver. A VM without a guest has made none.
func (d *Driver) DiskRequests(ctx context.Context, name string) (int64, error) {
	return 0, d.view(ctx, "disk requests of", name, (*vm).requireOn)
}

// FreezeDisks implements hypervisor.Driver.
func (d *Driver) FreezeDisks(ctx context.Context, name string, disks []hypervisor.Disk) error {
	return d.update(ctx, "freeze disks of", name, func(v *vm) error {
		for _, frozen := range disks {
			err := v.changeDisk(frozen.Serial, func(disk *hypervisor.Disk) {
				if disk.Path != frozen.Path {
					disk.Path, disk.Layers = frozen.Path, slices.Insert(disk.Layers, 0, disk.Path)
				}
			})
			if err != nil {
				return err
			}
		}
		return v.requireOn()
	})
}

// FreezeQuiesced implements hypervisor.Driver. A VM without a guest has no agent.
func (d *Driver) FreezeQuiesced(context.Context, string, []hypervisor.Disk) error {
	return hypervisor.ErrUnsupported
}

// Thaw implements hypervisor.Driver.
func (d *Driver) Thaw(context.Context, string) error { return nil }

// MergeLayer implements hypervisor.Driver.
func (d *Driver) MergeLayer(ctx context.Context, name, serial, layer string) error {
	return d.updateLiveDisk(ctx, "merge a layer of", name, serial, func(disk *hypervisor.Disk) {
		disk.Layers = slices.DeleteFunc(disk.Layers, func(path string) bool { return path == layer })
	})
}

// PullDisk implements hypervisor.Driver.
func (d *Driver) PullDisk(ctx context.Context, name, serial string, _ int, _ func(percent int)) error {
	return d.updateLiveDisk(ctx, "pull a disk of", name, serial, func(disk *hypervisor.Disk) {
		disk.Layers, disk.Backing = nil, nil
	})
}

// CopyDisk implements hypervisor.Driver. The driver has no data to copy.
func (d *Driver) CopyDisk(context.Context, string, *hypervisor.Disk, func(percent int)) error {
	return hypervisor.ErrUnsupported
}

// PivotDisk implements hypervisor.Driver.
func (d *Driver) PivotDisk(context.Context, string, string) error { return hypervisor.ErrUnsupported }

// EndCopy implements hypervisor.Driver. There is never a copy to end.
func (d *Driver) EndCopy(context.Context, string, string) error { return nil }

// FlushDisk implements hypervisor.Driver.
func (d *Driver) FlushDisk(context.Context, string, string) error { return hypervisor.ErrUnsupported }

// ForgetKey implements hypervisor.Driver. The driver keeps no keys.
func (d *Driver) ForgetKey(ctx context.Context, _ string) error { return ctx.Err() }

// AttachNIC implements hypervisor.Driver.
func (d *Driver) AttachNIC(ctx context.Context, name string, nic *hypervisor.NIC) error {
	if err := nic.Validate(); err != nil {
		return fmt.Errorf("attach interface to %s: %w: %w", name, hypervisor.ErrInvalid, err)
	}
	return d.update(ctx, "attach interface to", name, func(v *vm) error {
		for _, s := range v.specs() {
			if i := nicIndex(s, nic.MAC); i < 0 {
				s.NICs = append(s.NICs, *nic)
			} else if s.NICs[i].Tap != nic.Tap {
				return fmt.Errorf("%w: another interface has the MAC %s", hypervisor.ErrInvalid, nic.MAC)
			}
		}
		return nil
	})
}

// DetachNIC implements hypervisor.Driver.
func (d *Driver) DetachNIC(ctx context.Context, name, mac string) error {
	return ignoreNotFound(d.update(ctx, "detach interface from", name, func(v *vm) error {
		if v.Live != nil && nicIndex(v.Live, mac) >= 0 {
			v.events = append(v.events, hypervisor.Event{
				Kind: hypervisor.EventNICDetached, Device: strings.ToLower(mac),
			})
		}
		for _, s := range v.specs() {
			if i := nicIndex(s, mac); i >= 0 {
				s.NICs = slices.Delete(s.NICs, i, i+1)
			}
		}
		return nil
	}))
}

// EjectNIC implements hypervisor.Driver.
func (d *Driver) EjectNIC(ctx context.Context, name, mac string) error {
	return d.DetachNIC(ctx, name, mac)
}

// CloseTap implements hypervisor.Driver. These VMs open no taps.
func (d *Driver) CloseTap(ctx context.Context, name, _ string) error {
	return d.update(ctx, "close tap of", name, func(*vm) error { return nil })
}
