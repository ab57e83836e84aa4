//go:build system

package netfw_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// TestMain runs the tests in their own network namespace, with their own directory of named namespaces. So they can
// change "the host" freely, do not interfere with other runs, and leave nothing behind when the process ends.
func TestMain(m *testing.M) {
	if role := os.Getenv(roleVar); role != "" {
		if err := playRole(role); err != nil {
			fmt.Fprintln(os.Stderr, role+":", err)
			os.Exit(1)
		}
		return
	}
	if inOwnNamespace() {
		if err := becomeHost(); err != nil {
			fmt.Fprintln(os.Stderr, "set up the host of the tests:", err)
			os.Exit(1)
		}
		os.Exit(m.Run())
	}
	exe, err := os.Executable()
	if err != nil {
		panic(err)
	}
	cmd := exec.Command(exe, os.Args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL,
	}
	err = cmd.Run()
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit):
		os.Exit(exit.ExitCode())
	case err != nil:
		fmt.Fprintln(os.Stderr, "the tests make network namespaces, for which they need root:", err)
		os.Exit(1)
	}
}

// inOwnNamespace reports whether the parent process is in another network namespace.
func inOwnNamespace() bool {
	owned, err := os.Readlink("/proc/self/ns/net")
	parents, perr := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", os.Getppid()))
	return err == nil && perr == nil && owned != parents
}

// Addresses of the test host and of the external network that it is connected to.
const (
	hostAddr    = "198.51.100.1"
	outsideAddr = "198.51.100.2"
)

func becomeHost() error {
	if err := os.MkdirAll("/run/netns", 0o755); err != nil {
		return err
	}
	if err := mountTmpfs("/run/netns"); err != nil {
		return err
	}
	// A new namespace inherits this setting from the machine.
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("0"), 0o644); err != nil {
		return err
	}
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	return netlink.LinkSetUp(lo)
}

func mountTmpfs(dir string) error { return unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=0755") }

func unmount(dir string) error { return unix.Unmount(dir, unix.MNT_DETACH) }
