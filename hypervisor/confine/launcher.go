//go:build linux

package confine

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Main returns at once, unless [Command.Run] started this process as a launcher. Then it never returns.
func Main() {
	// A launcher's arguments are the flag, the policy, and the child's argv.
	if len(os.Args) < 4 || os.Args[1] != launcherFlag {
		return
	}
	var p policy
	err := json.Unmarshal([]byte(os.Args[2]), &p)
	if err == nil {
		err = launch(p, os.Args[3:])
	}
	fmt.Fprintln(os.Stderr, err)
	syscall.Exit(exitUnavailable)
}

// launch confines the calling thread and executes the child process on it, which ends the other threads. It returns
// only if a step fails.
func launch(p policy, args []string) error {
	runtime.LockOSThread()
	if p.Listens {
		p.Env = append(p.Env, "LISTEN_FDS=1", "LISTEN_PID="+strconv.Itoa(os.Getpid()))
	}
	path, pathErr := syscall.BytePtrFromString(p.Program)
	argv, argvErr := syscall.SlicePtrFromStrings(args)
	envp, envpErr := syscall.SlicePtrFromStrings(p.Env)
	if err := errors.Join(pathErr, argvErr, envpErr); err != nil {
		return err
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("set no_new_privs: %w", err)
	}
	if err := restrictFiles(p); err != nil {
		return err
	}
	if err := dropPrivileges(p.Groups); err != nil {
		return err
	}
	// A change of user clears this setting, so it comes afterwards. The parent may have ended in the meantime.
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return fmt.Errorf("set the parent-death signal: %w", err)
	}
	if os.Getppid() != p.Parent {
		return errors.New("the parent process has exited")
	}
	if err := restrictSyscalls(); err != nil {
		return err
	}
	if err := unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{}); err != nil {
		return fmt.Errorf("forbid core dumps: %w", err)
	}
	// The Go runtime may already have reserved more than the limit, so nothing is allocated between here and execve.
	if p.MemoryLimit > 0 {
		if err := unix.Setrlimit(unix.RLIMIT_AS, &unix.Rlimit{Cur: p.MemoryLimit, Max: p.MemoryLimit}); err != nil {
			return fmt.Errorf("limit memory: %w", err)
		}
	}
	_, _, errno := unix.RawSyscall(unix.SYS_EXECVE,
		uintptr(unsafe.Pointer(path)), uintptr(unsafe.Pointer(&argv[0])), uintptr(unsafe.Pointer(&envp[0])))
	return fmt.Errorf("execute %s as user %d: %w; install it where every user can run it", p.Program, os.Getuid(),
		errno)
}

// dropPrivileges switches from root to the user nobody, and drops all capabilities, which non-root users can also have.
func dropPrivileges(groups []int) error {
	// This fails after the last capability, and at once without CAP_SETPCAP. That is harmless: under no_new_privs
	// nothing can be gained from the bounding set.
	for c := uintptr(0); unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0) == nil; c++ {
	}
	if os.Getuid() == 0 || os.Geteuid() == 0 {
		// A program that opens /dev/stdin needs the permission to read the pipe, which belongs to root.
		if info, err := os.Stdin.Stat(); err == nil && info.Mode().Type() == os.ModeNamedPipe {
			if err := os.Stdin.Chmod(0o604); err != nil {
				return err
			}
		}
		err := syscall.Setgroups(groups)
		if err == nil {
			err = syscall.Setresgid(Nobody, Nobody, Nobody)
		}
		if err == nil {
			err = syscall.Setresuid(Nobody, Nobody, Nobody)
		}
		if err != nil {
			return fmt.Errorf("become the user nobody (%d): %w; give the server CAP_SETUID and CAP_SETGID, or run it "+
				"as a user other than root", Nobody, err)
		}
	}
	var none [2]unix.CapUserData
	if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]); err != nil {
		return fmt.Errorf("drop capabilities: %w", err)
	}
	return nil
}

// Unconfined returns the attributes for a program that cannot be confined, because it needs the network. The child
// process is killed when the thread that started it ends. A child of root runs with uid as its user and group ID.
func Unconfined(uid uint32) *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() == 0 {
		a.Credential = &syscall.Credential{Uid: uid, Gid: uid}
	}
	return a
}
