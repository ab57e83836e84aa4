// Package cgroup gives the processes of each account on a host one control group, so that busy accounts get equal
// shares of the CPUs, however many emulators and proxies they run.
//
// libvirt puts an emulator into the "partition" that its VM names. With systemd-machined, a partition is a slice, which
// systemd makes when it is needed. Otherwise it is a directory below /sys/fs/cgroup/machine that must exist, and this
// package makes and removes it. Both versions of cgroups work.
//
// It needs root. It must not depend on what the processes do.
package cgroup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	root = "/sys/fs/cgroup"
	// parent is libvirt's default partition, and suffix is what libvirt appends to the directory of a partition below
	// it.
	parent, suffix = "machine", ".partition"
	// processes is the leaf cgroup into which Add moves processes. In cgroup v2, a group with children cannot contain
	// processes.
	processes = "processes"
	// firstNamespace is the kernel's fixed name of the initial cgroup namespace.
	firstNamespace = "cgroup:[4026531835]"
)

// Tree holds the groups of one server. It is safe for concurrent use. A nil Tree has no groups, and its methods do
// nothing.
type Tree struct {
	prefix      string   // prefix of the names of the groups
	hierarchies []string // the directories of all hierarchies; nil with systemd-machined
	cpu         string   // the hierarchy with the cpu controller
	unified     bool     // whether the cpu hierarchy is cgroup v2

	mu sync.RWMutex // held for reading while an empty group is about to get a process
}

// Open returns the cgroup tree of the server whose ID is owner, or an error that explains why the host cannot support
// one.
func Open(owner string) (*Tree, error) {
	t := &Tree{prefix: fmt.Sprintf("aureole%08x_", crc32.ChecksumIEEE([]byte(owner)))}
	if ns, err := os.Readlink("/proc/self/ns/cgroup"); err == nil && ns != firstNamespace {
		return nil, errors.New("the server has its own cgroup namespace, so libvirt may not see its cgroups")
	}
	// With systemd-machined, systemd creates the groups as slices.
	if exists("/run/systemd/system") && exists("/usr/share/dbus-1/system-services/org.freedesktop.machine1.service") {
		return t, nil
	}
	if t.unified = kindOf(root) == version2; t.unified {
		t.hierarchies, t.cpu = []string{root}, root
	} else {
		t.findHierarchies()
	}
	if t.cpu == "" {
		return nil, errors.New("no cgroup with the controller cpu is mounted in " + root)
	}
	if err := t.makeGroup(parent); err != nil {
		return nil, err
	}
	return t, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func kindOf(path string) int64 {
	var s unix.Statfs_t
	_ = unix.Statfs(path, &s) // the kind is 0 after an error
	return int64(s.Type)
}

// findHierarchies finds the mounted hierarchies on a cgroup v1 host. libvirt needs a partition in each, except in
// systemd's own.
func (t *Tree) findHierarchies() {
	entries, _ := os.ReadDir(root) // Open reports that there are none
	for _, e := range entries {
		dir := filepath.Join(root, e.Name())
		kind := kindOf(dir)
		if !e.IsDir() || e.Name() == "systemd" || kind != version1 && kind != version2 {
			continue
		}
		t.hierarchies = append(t.hierarchies, dir)
		if slices.Contains(strings.Split(e.Name(), ","), "cpu") {
			t.cpu = dir
		}
	}
}

// makeGroup makes a group in all hierarchies, and lets its children have shares of the CPUs.
func (t *Tree) makeGroup(path string) error {
	for _, h := range t.hierarchies {
		dir := filepath.Join(h, path)
		if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("cgroup: %w", err)
		}
		if err := t.inherit(dir); err != nil {
			return fmt.Errorf("cgroup: %w", err)
		}
	}
	return nil
}

// inherit enables the controllers for a group and its children in cgroup v2. In v1 it copies the parent's cpuset.
func (t *Tree) inherit(dir string) error {
	if t.unified {
		for _, group := range []string{filepath.Dir(dir), dir} {
			control := filepath.Join(group, "cgroup.subtree_control")
			if err := os.WriteFile(control, []byte("+cpu"), 0); err != nil {
				return err
			}
			for _, other := range []string{"+cpuset", "+io", "+memory"} { // libvirt uses those that it finds
				_ = os.WriteFile(control, []byte(other), 0)
			}
		}
		return nil
	}
	for _, name := range []string{"cpuset.cpus", "cpuset.mems"} {
		// Fill in only empty v1 cpusets, which cannot accept processes.
		if own, err := os.ReadFile(filepath.Join(dir, name)); err != nil || len(bytes.TrimSpace(own)) > 0 ||
			kindOf(dir) != version1 {
			continue
		}
		value, err := os.ReadFile(filepath.Join(filepath.Dir(dir), name))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), value, 0)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Partition returns libvirt's name of an account's group, or "" if the account has none.
func (t *Tree) Partition(account string) string {
	// Only numeric account IDs get a group.
	if t == nil || account == "" || strings.Trim(account, "0123456789") != "" {
		return ""
	}
	return "/" + parent + "/" + t.prefix + account
}

// Use creates a partition's cgroup and calls start, which should put a process into it. RemoveEmpty cannot remove the
// group meanwhile.
func (t *Tree) Use(partition string, start func() error) error {
	if t == nil || !strings.HasPrefix(partition, "/"+parent+"/"+t.prefix) {
		return start()
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	if err := t.makeGroup(partition + suffix); err != nil {
		return err
	}
	return start()
}

// Has reports whether a process is in a partition.
func Has(partition string, pid int) bool {
	groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)) // a process that has ended is in none
	return bytes.Contains(groups, []byte(path.Base(partition)))
}

// Add moves a process into the group of an account.
func (t *Tree) Add(ctx context.Context, account string, pid int) error {
	partition, id := t.Partition(account), strconv.Itoa(pid)
	switch {
	case partition == "":
		return nil
	// systemd manages the groups, so ask it for a transient scope in the account's slice.
	case t.hierarchies == nil:
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		out, err := exec.CommandContext(ctx, "busctl", "call", "org.freedesktop.systemd1", "/org/freedesktop/systemd1",
			"org.freedesktop.systemd1.Manager", "StartTransientUnit", "ssa(sv)a(sa(sv))", "aureole-"+id+".scope",
			"fail",
			"3", "PIDs", "au", "1", id, "Slice", "s", parent+"-"+path.Base(partition)+".slice", "CPUWeight", "t", "100",
			"0").CombinedOutput()
		if err != nil {
			return fmt.Errorf("cgroup: ask systemd for a scope: %w: %.200s", err, out)
		}
		return nil
	}
	return t.Use(partition, func() error {
		dir := filepath.Join(t.cpu, partition+suffix, processes)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("cgroup: %w", err)
		}
		return os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(id), 0)
	})
}

// RemoveEmpty removes the groups without processes, unless a group is about to get one.
func (t *Tree) RemoveEmpty() {
	if t == nil || t.hierarchies == nil || !t.mu.TryLock() {
		return
	}
	defer t.mu.Unlock()
	// The kernel refuses to remove a group that is in use. Such a group then stays in the other hierarchies too.
	groups, _ := filepath.Glob(filepath.Join(t.cpu, parent, t.prefix+"*"))
	for _, dir := range groups {
		_ = unix.Rmdir(filepath.Join(dir, processes))
		if unix.Rmdir(dir) == nil {
			for _, h := range t.hierarchies {
				_ = unix.Rmdir(filepath.Join(h, parent, filepath.Base(dir)))
			}
		}
	}
}

// The types of file systems: CGROUP_SUPER_MAGIC and CGROUP2_SUPER_MAGIC.
const version1, version2 = 0x27e0eb, 0x63677270
