//go:build linux

package confine

import (
	"errors"
	"fmt"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Access flags of Landlock's first version (Linux 5.13). The seccomp filter blocks the operations that only later
// versions can restrict.
const (
	// MAKE_SYM is the highest flag of that version.
	allAccess  = unix.LANDLOCK_ACCESS_FS_MAKE_SYM<<1 - 1
	mayRead    = unix.LANDLOCK_ACCESS_FS_READ_FILE
	mayWrite   = mayRead | unix.LANDLOCK_ACCESS_FS_WRITE_FILE
	mayExecute = mayRead | unix.LANDLOCK_ACCESS_FS_EXECUTE
)

// startupPaths returns the paths that a program needs in order to start, with their Landlock access flags. Paths that
// do not exist are ignored.
func startupPaths(program string) map[string]uint64 {
	paths := map[string]uint64{
		program: mayExecute, "/etc/ld.so.cache": mayRead, "/dev/null": mayWrite, "/dev/urandom": mayRead,
		"/lib": mayExecute, "/lib64": mayExecute, "/usr/lib": mayExecute, "/usr/lib64": mayExecute,
	}
	if dir := filepath.Dir(program); filepath.Base(dir) == "bin" { // installed with a prefix, such as /usr/local
		paths[filepath.Join(dir, "../lib")] = mayExecute
	}
	return paths
}

// restrictFiles lets the calling thread open only the files of the policy and what its program needs in order to start.
func restrictFiles(p policy) error {
	attr := unix.LandlockRulesetAttr{Handled_access_fs: allAccess}
	ruleset, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET,
		uintptr(unsafe.Pointer(&attr)), unsafe.Sizeof(attr.Handled_access_fs), 0)
	if errno != 0 {
		return fmt.Errorf("the kernel refuses Landlock (%w); use Linux 5.13 or later with landlock in "+
			"/sys/kernel/security/lsm (boot parameter lsm=), and in a container allow the landlock_* system calls",
			errno)
	}
	defer unix.Close(int(ruleset))
	allow := func(fd int, rights uint64) error {
		rule := unix.LandlockPathBeneathAttr{Allowed_access: rights, Parent_fd: int32(fd)}
		_, _, errno := unix.Syscall6(unix.SYS_LANDLOCK_ADD_RULE,
			ruleset, unix.LANDLOCK_RULE_PATH_BENEATH, uintptr(unsafe.Pointer(&rule)), 0, 0, 0)
		if errno != 0 {
			return errno
		}
		return nil
	}
	for path, rights := range startupPaths(p.Program) {
		// fd is closed by the exec that follows.
		fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
		if err == nil {
			err = allow(fd, rights)
		}
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("add a Landlock rule for %s: %w", path, err)
		}
	}
	for _, f := range p.Files {
		rights := uint64(mayRead)
		if f.Writable {
			rights = mayWrite
		}
		if err := allow(f.FD, rights); err != nil {
			return fmt.Errorf("add a Landlock rule for descriptor %d: %w", f.FD, err)
		}
	}
	if _, _, errno := unix.Syscall(unix.SYS_LANDLOCK_RESTRICT_SELF, ruleset, 0, 0); errno != 0 {
		return fmt.Errorf("enforce the Landlock rules: %w", errno)
	}
	return nil
}
