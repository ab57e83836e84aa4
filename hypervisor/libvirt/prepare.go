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

// Prepare lets the emulator's user traverse dir and the directories above it. It does the same as "setfacl -m
// u:USER:x", and changes only directories that the user cannot traverse yet.
func (d *Driver) Prepare(ctx context.Context, dir string) error {
	if d.host.user == "" {
		return ctx.Err()
	}
	uid, gid, err := parseUser(d.host.user)
	if err != nil {
		return fmt.Errorf("prepare %s: %w", dir, err)
	}
	if uid == 0 {
		return nil
	}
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
		changed, err := allowTraverse(at, uid, gid)
		if err != nil {
			return fmt.Errorf("prepare %s: %w: the emulator's user (uid %d) must be able to pass through %s: %w",
				dir, hypervisor.ErrUnavailable, uid, at, err)
		}
		if changed {
			d.cfg.Log.Info("let the emulator's user traverse a directory", "directory", at, "uid", uid)
		}
		if at == filepath.Dir(at) {
			return nil
		}
	}
}

// Share lets the emulator's user read a file that only the owner can read otherwise, like "setfacl -m
// u:USER:r,g::-,o::-". On a file system without access control lists, it changes the group of the file instead.
func (d *Driver) Share(ctx context.Context, file string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	uid, gid := uint32(0), uint32(0)
	if d.host.user != "" {
		var err error
		if uid, gid, err = parseUser(d.host.user); err != nil {
			return fmt.Errorf("share %s: %w", file, err)
		}
	}
	if uid == 0 {
		return os.Chmod(file, 0o600)
	}
	may := acl.Read
	if info, err := os.Stat(file); err == nil && info.Mode().Type() == os.ModeSocket {
		may |= acl.Write // to connect
	}
	err := acl.Replace(file, uid, may)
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

// allowTraverse gives a user the permission to traverse a directory. It reports whether it had to change the directory.
func allowTraverse(dir string, uid, gid uint32) (changed bool, err error) {
	var st syscall.Stat_t
	if err := syscall.Stat(dir, &st); err != nil {
		return false, err
	}
	switch {
	case st.Uid == uid && st.Mode&0o100 != 0, st.Gid == gid && st.Mode&0o010 != 0, st.Mode&0o001 != 0:
		return false, nil
	}
	changed, err = acl.Grant(dir, uid, acl.Execute)
	if errors.Is(err, errors.ErrUnsupported) {
		return false, fmt.Errorf("the file system has no access control lists; chmod o+x it: %w", err)
	}
	return changed, err
}
