package libvirt

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	lv "github.com/digitalocean/go-libvirt"
	"golang.org/x/sys/unix"
	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/acl"
)

// Each emulator runs under its own user ID, in libvirtd's emulator group. libvirtd makes that user the owner of the
// VM's files. Files that several VMs share keep their owner, and are lent to that user through ACL entries.

// The user ids of emulators: a range that neither distributions nor container engines assign
// (https://systemd.io/UIDS-GIDS). No account is created for them.
const firstUID, uids = 0x7000_0000, 0x0ffe_0000

const kvmDevice = "/dev/kvm"

// uidOf returns the user id of a VM. It is derived from the name, so that nothing has to be stored, and so that a file
// which a former VM has left behind does not pass to the next.
func uidOf(name string) uint32 {
	sum := sha256.Sum256([]byte("emulator\x00" + name))
	return firstUID + uint32(binary.BigEndian.Uint64(sum[:])%uids)
}

// RunsAs implements hypervisor.Driver.
func (d *Driver) RunsAs(name string, uid uint32) bool {
	// Accept libvirt's default user too: an older version may have defined the VM without a user of its own.
	return uid == d.host.uid || d.host.ownUsers && uid == uidOf(name)
}

// separateUsers prepares the host to run each emulator as a separate user, or returns why that is not possible.
func (h *host) separateUsers() error {
	if h.uid == 0 {
		return errors.New("libvirt runs emulators as its own user")
	}
	// The initial user namespace maps all IDs to themselves.
	if ids, err := os.ReadFile("/proc/self/uid_map"); err == nil &&
		!slices.Equal(strings.Fields(string(ids)), []string{"0", "0", "4294967295"}) {
		return errors.New("the server runs in a user namespace, which lacks the ids")
	}
	return h.grantKVM()
}

// grantKVM grants the emulators' group access to /dev/kvm. libvirt's default user may have access through a
// supplementary group, but a user ID without an account has none.
func (h *host) grantKVM() error {
	if h.accel != hypervisor.AccelKVM {
		return nil
	}
	if _, err := allowGroup(kvmDevice, h.gid, acl.Read|acl.Write); err != nil {
		return fmt.Errorf("let the group %d use %s: %w", h.gid, kvmDevice, err)
	}
	return nil
}

// userLabel returns the label that makes the daemon run a VM as its own user.
func (d *Driver) userLabel(name string) []lx.DomainSecLabel {
	if !d.host.ownUsers {
		return nil
	}
	return []lx.DomainSecLabel{
		{Type: "static", Model: "dac", Relabel: "yes", Label: fmt.Sprintf("+%d:+%d", uidOf(name), d.host.gid)},
	}
}

// userOf returns the user id in the description of a VM. An older version may have defined the VM without one.
func (d *Driver) userOf(x *lx.Domain) uint32 {
	for _, l := range x.SecLabel {
		if uid, _, err := parseUser(l.Label); l.Model == "dac" && err == nil {
			return uid
		}
	}
	return d.host.uid
}

// checkUser returns an error if another VM of the host has the user id of a VM. The chance is one in 268 million for
// each pair.
func (d *Driver) checkUser(l *lv.Libvirt, name string) error {
	if !d.host.ownUsers {
		return nil
	}
	all, _, err := l.ConnectListAllDomains(1, 0)
	uid := uidOf(name)
	if slices.ContainsFunc(all, func(other lv.Domain) bool { return other.Name != name && uidOf(other.Name) == uid }) {
		return fmt.Errorf("%w: another VM has the user id %d", hypervisor.ErrNoCapacity, uid)
	}
	return err
}

// withFiles calls open, which makes the emulator of a VM open some disks and, unless it is empty, a memory file.
// Backing files and the memory file are lent only during the call, because a file's ACL holds only a few hundred users.
// A shareable disk stays lent, because the emulator opens it again when a restored guest is resumed.
func (d *Driver) withFiles(x *lx.Domain, disks []lx.DomainDisk, memory string, open func() error) (err error) {
	uid := d.userOf(x)
	// An emulator that runs as root needs no grants.
	if uid == 0 {
		return open()
	}
	lent := map[string]acl.Perm{}
	if memory != "" {
		lent[memory] = acl.Read | acl.Write
	}
	for _, disk := range disks {
		switch top := disk.Source; {
		case top == nil || top.File == nil:
		case disk.Shareable != nil:
			err = errors.Join(err, d.grantAccess(top.File.File, uid, acl.Read|acl.Write))
		// A label marks a shared file, whose owner libvirt does not change (see noRelabel).
		case len(top.File.SecLabel) > 0:
			lent[top.File.File] = acl.Read
		default:
			forgetOwner(top.File.File)
		}
		for b := disk.BackingStore; b != nil && b.Source != nil; b = b.BackingStore {
			if f := b.Source.File; f != nil && len(f.SecLabel) > 0 {
				lent[f.File] = acl.Read
			}
		}
	}
	for path, perm := range lent {
		err = errors.Join(err, d.grantAccess(path, uid, perm))
		defer d.revokeAccess(path, uid)
	}
	if err != nil {
		return err
	}
	return open()
}

// grantAccess gives a user access to a file. Without access control lists, all emulators get it.
func (d *Driver) grantAccess(path string, uid uint32, perm acl.Perm) error {
	_, err := acl.Grant(path, uid, perm)
	if errors.Is(err, errors.ErrUnsupported) {
		err = errors.Join(os.Chown(path, -1, int(d.host.gid)), os.Chmod(path, 0o600|os.FileMode(perm)<<3))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the daemon reports a missing file
		return fmt.Errorf("lend %s to the emulator: %w", path, err)
	}
	return nil
}

// revokeAccess revokes uid's access to a file, unless uid is the default user, which several emulators share.
func (d *Driver) revokeAccess(path string, uid uint32) {
	if uid == d.host.uid {
		return
	}
	err := acl.Revoke(path, uid)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errors.ErrUnsupported) {
		d.cfg.Log.Warn("cannot revoke an emulator user's access to a file", "file", path, "uid", uid, "err", err)
	}
}

// revokeShareable revokes the VM user's access to those of the given disks that are shareable.
func (d *Driver) revokeShareable(x *lx.Domain, disks ...lx.DomainDisk) {
	for _, disk := range disks {
		if disk.Shareable != nil && disk.Source != nil && disk.Source.File != nil {
			d.revokeAccess(pathOf(disk.Source), d.userOf(x))
		}
	}
}

// forgetOwner removes the extended attributes with which libvirt marks a file as in use. They outlive a daemon that was
// killed, and would keep the file from being given to another user. The caller knows that no VM has the file open.
func forgetOwner(path string) {
	for _, name := range []string{"ref_dac", "dac", "timestamp_dac"} {
		_ = unix.Removexattr(path, "trusted.libvirt.security."+name) // usually there is none
	}
}
