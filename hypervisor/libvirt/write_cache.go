package libvirt

import (
	"context"
	"fmt"
	"slices"
	"strings"

	lx "libvirt.org/go/libvirtxml"
)

// A guest can turn off the write cache of a virtio disk, and then sends no more flushes. QEMU 7.2 does not migrate that
// setting: the next emulator takes it from its command line, and the guest is not told. So a saved VM records which
// disks have no write cache, and Restore starts them without one.

// uncachedDisks returns the sorted aliases of the disks that sync every write.
func (d *Driver) uncachedDisks(ctx context.Context, name string) (aliases []string, _ error) {
	var disks []struct {
		Device   string `json:"qdev"`
		Inserted *struct{ Cache struct{ Writeback bool } }
	}
	err := d.monitor(ctx, name, "query-block", object{}, &disks)
	for _, disk := range disks {
		if disk.Inserted != nil && !disk.Inserted.Cache.Writeback {
			alias, _, _ := strings.Cut(strings.TrimPrefix(disk.Device, "/machine/peripheral/"), "/")
			aliases = append(aliases, alias)
		}
	}
	slices.Sort(aliases)
	return aliases, err
}

// checkUncachedDisks fails if the guest has turned off a write cache since the list was saved.
func (d *Driver) checkUncachedDisks(ctx context.Context, name string, saved []string) error {
	now, err := d.uncachedDisks(ctx, name)
	if slices.ContainsFunc(now, func(alias string) bool { return !slices.Contains(saved, alias) }) {
		return fmt.Errorf("save %s: the guest has turned off a write cache meanwhile", name)
	}
	return err
}

func hasWriteCache(disk *lx.DomainDisk) bool {
	return disk.Driver == nil || disk.Driver.Cache != "writethrough" && disk.Driver.Cache != "directsync"
}

// setWriteCache turns the write cache of a disk on or off, and keeps whether the host's page cache is bypassed.
func setWriteCache(disk *lx.DomainDisk, on bool) {
	switch cache := &disk.Driver.Cache; {
	case on == hasWriteCache(disk):
	case *cache == "directsync":
		*cache = "none"
	case *cache == "none":
		*cache = "directsync"
	case on:
		*cache = "writeback"
	default:
		*cache = "writethrough"
	}
}
