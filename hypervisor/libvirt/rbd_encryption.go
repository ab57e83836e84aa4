package libvirt

import (
	"context"
	"errors"
	"strings"

	lv "github.com/digitalocean/go-libvirt"
	lx "libvirt.org/go/libvirtxml"
)

// libvirt 9 cannot add an image with librbd's encryption to a running VM: it opens the image before it passes the key
// (seen with libvirt 9.0 and QEMU 7.2). So the image is added with QEMU's LUKS driver, which has the same
// format, but reads noise from blocks that were never written. Before the guest can see such a block, useLibrbd
// replaces the block nodes under the names that libvirt knows.

// forHotplug changes a source so that libvirt can add it to a running VM.
func forHotplug(source *lx.DomainDiskSource) *lx.DomainDiskSource {
	if source.Encryption != nil {
		source.Encryption.Engine = ""
	}
	return source
}

// spareNode ends the name of the node that serves a disk while libvirt's nodes are replaced.
const spareNode = "-spare"

// needsLibrbd returns the source and the top node of an RBD disk that librbd does not decrypt yet, or else nil.
func (d *Driver) needsLibrbd(ctx context.Context, name, serial string) (*lx.DomainDiskSourceNetwork, string, error) {
	var disk *lx.DomainDisk
	err := d.onDisk(ctx, "inspect disk of", name, serial, func(_ *lv.Libvirt, _ lv.Domain, v views, _ string) error {
		disk = findDisk(v.now, serial)
		return nil
	})
	if err != nil || disk == nil || !strings.HasPrefix(pathOf(disk.Source), "rbd:") {
		return nil, "", err
	}
	top, err := d.topNode(ctx, name, serial)
	if err != nil || top.Driver != "luks" && !strings.HasSuffix(top.Name, spareNode) {
		return nil, "", err
	}
	return disk.Source.Network, top.Name, nil
}

// useLibrbd has librbd decrypt a disk of a paused VM, whose emulator thereby becomes a new client of Ceph. The disk
// works after each step, and a second call completes an interrupted one.
func (d *Driver) useLibrbd(ctx context.Context, name, serial string) error {
	source, top, err := d.needsLibrbd(ctx, name, serial)
	if source == nil {
		return err
	}
	if source.Auth == nil {
		return errors.New("the RBD disk has no Ceph user")
	}
	stem := strings.TrimSuffix(strings.TrimSuffix(top, spareNode), "-format")
	format, storage, spare := stem+"-format", stem+"-storage", stem+spareNode
	pool, image, _ := strings.Cut(source.Name, "/")
	var servers []object
	for _, h := range source.Hosts {
		servers = append(servers, object{"host": h.Name, "port": h.Port})
	}
	// After an error the remaining steps are skipped.
	run := func(command string, arguments object) {
		if err == nil {
			err = d.monitor(ctx, name, command, arguments, nil)
		}
	}
	remove := func(node string) { // if the node exists and stays, adding it fails
		if err == nil {
			_ = d.monitor(ctx, name, "blockdev-del", object{"node-name": node}, nil)
		}
	}
	add := func(node string, options object) {
		options["node-name"], options["discard"], options["cache"] = node, "unmap", object{"direct": true}
		run("blockdev-add", options)
	}
	open := func(node string) {
		remove(node)
		add(node, object{
			"driver": "rbd", "pool": pool, "image": image, "server": servers, "user": source.Auth.Username,
			"key-secret": storage + "-auth-secret0",
			"encrypt":    object{"format": "luks", "key-secret": format + "-encryption-secret0"},
		})
	}
	use := func(node string) {
		run("qom-set", object{"path": devicePath(serial), "property": "drive", "value": node})
	}

	if top != spare {
		open(spare)
		use(spare)
	}
	remove(format)
	open(storage)
	add(format, object{"driver": "raw", "file": storage})
	use(format)
	remove(spare)
	return err
}
