package link

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Dir is the directory of named namespaces, the same as iproute2's.
const Dir = "/run/netns"

// Namespace is an open network namespace.
type Namespace struct {
	Name string
	file *os.File
	// Handle sends netlink requests inside the namespace. It is safe for concurrent use.
	Handle *netlink.Handle
}

// MayName returns an error if the process cannot make named namespaces, which are files in Dir.
func MayName() error {
	dir := Dir
	err := unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK|unix.X_OK, unix.AT_EACCESS)
	if errors.Is(err, fs.ErrNotExist) {
		dir = filepath.Dir(dir)
		err = unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK|unix.X_OK, unix.AT_EACCESS)
	}
	if err != nil {
		return fmt.Errorf("write in %s: %w", dir, err)
	}
	return nil
}

// nsfsMagic is the file system type of a namespace file.
const nsfsMagic = 0x6e736673

func path(name string) string { return filepath.Join(Dir, name) }

// isNamespace reports whether a namespace is mounted on a file in Dir. If not, the file was left by an interrupted
// call.
func isNamespace(name string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path(name), &st) == nil && st.Type == nsfsMagic
}

// EnsureNamespace opens a named namespace, and creates it if it does not exist.
func EnsureNamespace(name string) (*Namespace, error) {
	if !isNamespace(name) {
		if err := makeNamespace(name); err != nil {
			return nil, fmt.Errorf("namespace %s: %w", name, err)
		}
	}
	return OpenNamespace(name)
}

func makeNamespace(name string) error {
	return mountNamespace(name, func() error { return os.NewSyscallError("unshare", unix.Unshare(unix.CLONE_NEWNET)) })
}

// mountNamespace calls enter on a new thread, and bind-mounts that thread's network namespace at Dir/name.
func mountNamespace(name string, enter func() error) error {
	if err := os.MkdirAll(Dir, 0o755); err != nil {
		return err
	}
	if err := shareDir(); err != nil {
		return err
	}
	f, err := os.OpenFile(path(name), os.O_RDONLY|os.O_CREATE, 0o444)
	if err != nil {
		return err
	}
	_ = f.Close()
	return onThread(func() error {
		if err := enter(); err != nil {
			return err
		}
		// The mount keeps the namespace alive after the thread has ended.
		if err := unix.Mount("/proc/thread-self/ns/net", path(name), "none", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("mount: %w", err)
		}
		return nil
	})
}

// Named reports whether the name of the namespace still refers to it. A namespace without a name ends with the process.
func (n *Namespace) Named() bool {
	named, err := os.Stat(path(n.Name))
	open, openErr := n.file.Stat()
	return err == nil && openErr == nil && os.SameFile(named, open)
}

// EnsureName gives the namespace its name again, if the name was removed or given to another namespace.
func (n *Namespace) EnsureName() error {
	if n.Named() {
		return nil
	}
	if err := RemoveNamespace(n.Name); err != nil {
		return err
	}
	return mountNamespace(n.Name, func() error {
		return os.NewSyscallError("setns", unix.Setns(n.FD(), unix.CLONE_NEWNET))
	})
}

// Mark returns the text that SetMark has stored in the namespace, or an empty string.
func (n *Namespace) Mark() (string, error) {
	lo, err := n.Handle.LinkByName("lo")
	if err != nil {
		return "", fmt.Errorf("loopback: %w", err)
	}
	return lo.Attrs().Alias, nil
}

// SetMark stores a text of up to 255 bytes in the namespace, as the alias of its loopback interface.
func (n *Namespace) SetMark(text string) error {
	lo, err := n.Handle.LinkByName("lo")
	if err == nil && lo.Attrs().Alias != text {
		err = n.Handle.LinkSetAlias(lo, text)
	}
	if err != nil {
		return fmt.Errorf("mark namespace %s: %w", n.Name, err)
	}
	return nil
}

// shareDir makes Dir a shared mount of its own, as "ip netns add" does. Without this, the next program that adds a
// namespace would bind-mount Dir, with everything in it, onto itself. Each existing namespace would then have a second
// mount that no path leads to, and its name could not be removed. If Dir is not yet a mount point but contains
// namespaces, which an older version made, shareDir changes nothing.
func shareDir() error {
	dir, err := os.Open(Dir)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // also releases the lock, which iproute2 uses as well
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", Dir, err)
	}
	share := func() error { return unix.Mount("", Dir, "none", unix.MS_SHARED|unix.MS_REC, "") }
	// EINVAL means that Dir is not a mount point yet.
	if err = share(); !errors.Is(err, unix.EINVAL) {
		return wrapMount(err)
	}
	names, err := Namespaces("")
	if err != nil || slices.ContainsFunc(names, isNamespace) {
		return err
	}
	return wrapMount(errors.Join(unix.Mount(Dir, Dir, "none", unix.MS_BIND|unix.MS_REC, ""), share()))
}

func wrapMount(err error) error {
	if err != nil {
		return fmt.Errorf("mount %s: %w", Dir, err)
	}
	return nil
}

// hidden returns the names of namespaces that are mounted below another mount, so that no path leads to them.
func hidden() (map[string]bool, error) {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	names := map[string]bool{}
	for line := range strings.Lines(string(mounts)) {
		// f[4] is the mount point.
		if f := strings.Fields(line); len(f) > 4 && filepath.Dir(f[4]) == Dir && !isNamespace(filepath.Base(f[4])) {
			names[filepath.Base(f[4])] = true
		}
	}
	return names, nil
}

// OpenNamespace opens a named namespace. It returns fs.ErrNotExist if there is none.
func OpenNamespace(name string) (*Namespace, error) {
	if !isNamespace(name) {
		return nil, fmt.Errorf("namespace %s: %w", name, fs.ErrNotExist)
	}
	f, err := os.Open(path(name))
	if err != nil {
		return nil, err
	}
	h, err := netlink.NewHandleAt(netns.NsHandle(f.Fd()), unix.NETLINK_ROUTE, unix.NETLINK_NETFILTER)
	if err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("namespace %s: netlink: %w", name, err)
	}
	return &Namespace{Name: name, file: f, Handle: h}, nil
}

// FD returns the file descriptor of the namespace. It is valid until Close.
func (n *Namespace) FD() int { return int(n.file.Fd()) }

// Close closes the namespace, which stays in the kernel.
func (n *Namespace) Close() {
	n.Handle.Close()
	_ = n.file.Close()
}

// Do calls f inside the namespace, on a thread of its own. Sockets that f opens stay in the namespace.
func (n *Namespace) Do(f func() error) error {
	return onThread(func() error {
		if err := unix.Setns(n.FD(), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter namespace %s: %w", n.Name, err)
		}
		return f()
	})
}

// onThread calls f on a new thread. The thread ends afterwards: its goroutine exits while it is locked to the thread,
// so the runtime does not use the thread again.
func onThread(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		done <- f()
	}()
	return <-done
}

// RemoveNamespace unmounts a namespace and removes its name. It is not an error if there is none. The kernel deletes
// the namespace once no process or socket uses it. If the namespace has a second mount that no path leads to, its name
// stays as an empty file, which Namespaces ignores and EnsureNamespace uses again.
func RemoveNamespace(name string) error {
	if err := unix.Unmount(path(name), unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) &&
		!errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("unmount namespace %s: %w", name, err)
	}
	err := os.Remove(path(name))
	if errors.Is(err, unix.EBUSY) {
		if out, listErr := hidden(); listErr == nil && out[name] {
			return nil
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove namespace %s: %w", name, err)
	}
	return nil
}

// Namespaces returns the names that begin with a prefix, including those of incomplete namespaces.
func Namespaces(prefix string) ([]string, error) {
	entries, err := os.ReadDir(Dir)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
		return nil, err
	}
	out, err := hidden()
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) && !out[e.Name()] {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// Sysctl is a kernel setting. Path is relative to /proc/sys/net.
type Sysctl struct{ Path, Value string }

// set writes the settings that differ, in the namespace of the calling thread.
func set(settings []Sysctl) error {
	for _, s := range settings {
		file := filepath.Join(settingsDir, s.Path)
		have, err := os.ReadFile(file)
		if err == nil && strings.TrimSpace(string(have)) == s.Value {
			continue
		}
		if err := os.WriteFile(file, []byte(s.Value), 0o644); err != nil {
			if errors.Is(err, fs.ErrNotExist) && strings.HasPrefix(s.Path, "ipv6/") {
				continue // the kernel has no IPv6
			}
			return fmt.Errorf("sysctl: %w", err)
		}
	}
	return nil
}

// routerSysctls returns the settings of a namespace that routes packets of its taps.
func routerSysctls() []Sysctl {
	return []Sysctl{
		{"ipv4/ip_forward", "1"},
		{"ipv4/ip_early_demux", "0"}, // avoids a socket lookup for each forwarded packet
		// A tap gets the settings below "default" when it is moved to the namespace.
		{"ipv4/conf/default/forwarding", "1"},
		{"ipv4/conf/default/proxy_arp", "1"},
		{"ipv4/conf/default/rp_filter", "0"},
		{"ipv4/conf/all/rp_filter", "0"},
		{"ipv4/conf/default/send_redirects", "0"},
		{"ipv4/conf/all/send_redirects", "0"},
		{"ipv4/conf/default/accept_redirects", "0"},
		{"ipv4/conf/all/accept_redirects", "0"},
		{"ipv4/conf/default/accept_source_route", "0"},
		{"ipv4/icmp_echo_ignore_broadcasts", "1"},
		{"ipv6/conf/default/accept_ra", "0"},
		{"ipv6/conf/all/forwarding", "1"},
		{"ipv6/conf/default/forwarding", "1"},
		{"ipv6/conf/default/accept_redirects", "0"},
		{"ipv6/conf/all/accept_redirects", "0"},
		{"ipv6/conf/default/dad_transmits", "0"},
	}
}

// EnsureRouter brings up the loopback interface and enables routing in the namespace.
func (n *Namespace) EnsureRouter() error {
	if err := n.Do(func() error { return set(routerSysctls()) }); err != nil {
		return err
	}
	lo, err := n.Handle.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("loopback: %w", err)
	}
	if lo.Attrs().Flags&unix.IFF_UP != 0 {
		return nil
	}
	return n.Handle.LinkSetUp(lo)
}
