package libvirt

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/acl"
)

// Prepare lets the emulators' group traverse dir and the directories above it. It does the same as "setfacl -m
// g:GROUP:x", and changes only directories that the group cannot traverse yet.
func (d *Driver) Prepare(ctx context.Context, dir string) error {
	// Emulators that run as root need no grants.
	if d.host.uid == 0 {
		return ctx.Err()
	}
	gid := d.host.gid
	real, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return fmt.Errorf("prepare %s: %w", dir, err)
	}
	if real, err = filepath.Abs(real); err != nil {
		return fmt.Errorf("prepare %s: %w", dir, err)
	}
	for at := real; ; at = filepath.Dir(at) {
		if err := ctx.Err(); err != nil {
			return err
		}
		changed, err := allowGroup(at, gid, acl.Execute)
		if errors.Is(err, errors.ErrUnsupported) {
			err = fmt.Errorf("the file system has no access control lists; chmod o+x it: %w", err)
		}
		if err != nil {
			return fmt.Errorf("prepare %s: %w: the emulators' group (gid %d) must be able to pass through %s: %w",
				dir, hypervisor.ErrUnavailable, gid, at, err)
		}
		if changed {
			d.cfg.Log.Info("let the emulators' group traverse a directory", "directory", at, "gid", gid)
		}
		if at == filepath.Dir(at) {
			return nil
		}
	}
}

// Share lets the daemon's default user for emulators read a file that only the owner can read otherwise, like "setfacl
// -m u:USER:r,g::-,o::-". Emulators with users of their own get temporary access to the file when they open it, and may
// all connect to a socket. On a file system without access control lists, it changes the group of the file instead.
func (d *Driver) Share(ctx context.Context, file string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	uid, gid := d.host.uid, d.host.gid
	if uid == 0 {
		return os.Chmod(file, 0o600)
	}
	may := acl.Read
	if info, err := os.Stat(file); err == nil && info.Mode().Type() == os.ModeSocket {
		may |= acl.Write // to connect
	}
	err := acl.Replace(file, uid, may)
	if err == nil && may&acl.Write != 0 {
		_, err = acl.GrantGroup(file, gid, may)
	}
	if errors.Is(err, errors.ErrUnsupported) {
		// Remove permissions first, so that no other user can read the file in between.
		return errors.Join(os.Chmod(file, 0o600), os.Chown(file, -1, int(gid)),
			os.Chmod(file, 0o600|os.FileMode(may)<<3))
	}
	if err != nil {
		return fmt.Errorf("share %s: %w", file, err)
	}
	return nil
}

// parseUser parses a user and a group in libvirt's format, such as "+64055:+108".
func parseUser(label string) (uid, gid uint32, err error) {
	u, g, _ := strings.Cut(label, ":")
	a, err := strconv.ParseUint(strings.TrimPrefix(u, "+"), 10, 32)
	if err != nil {
		return 0, 0, fmt.Errorf("user of the emulator %q: %w", label, err)
	}
	b, err := strconv.ParseUint(strings.TrimPrefix(g, "+"), 10, 32)
	if err != nil {
		return 0, 0, fmt.Errorf("group of the emulator %q: %w", label, err)
	}
	return uint32(a), uint32(b), nil
}

// allowGroup gives a group permissions on a file, unless it has them. It reports whether it had to change the file.
func allowGroup(path string, gid uint32, perm acl.Perm) (changed bool, err error) {
	var st syscall.Stat_t
	if err := syscall.Stat(path, &st); err != nil {
		return false, err
	}
	// Use the mode's group bits if the group owns the file, and otherwise the bits for others.
	has := acl.Perm(st.Mode)
	if st.Gid == gid {
		has >>= 3
	}
	if has&perm == perm {
		return false, nil
	}
	return acl.GrantGroup(path, gid, perm)
}
