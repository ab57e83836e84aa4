//go:build long

package libvirt_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// userOf returns the user and the group of a VM's emulator.
func userOf(t *testing.T, d hypervisor.Driver, name string) *syscall.Credential {
	t.Helper()
	pid := testutil.MustGet(d.Process(name))(t)
	var user syscall.Credential
	for line := range strings.Lines(string(testutil.MustGet(os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)))(t))) {
		_, _ = fmt.Sscanf(line, "Uid: %d", &user.Uid) // other lines do not match
		_, _ = fmt.Sscanf(line, "Gid: %d", &user.Gid)
	}
	return &user
}

// may reports whether the program test finds a permission, such as -r, for a user.
func may(user *syscall.Credential, permission, path string) bool {
	cmd := exec.Command("test", permission, path)
	cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Credential: user}
	return cmd.Run() == nil
}

// The VMs stay paused, so the test costs no boot.
func TestEachEmulatorHasAUserOfItsOwn(t *testing.T) {
	ctx, dir := t.Context(), testutil.MustGet(os.MkdirTemp("", "users"))(t)
	t.Cleanup(func() { os.RemoveAll(dir) })
	d := open(t, fmt.Sprintf("test-users-%08x", rand.Uint32()))
	t.Cleanup(func() { d.Close() })
	base := hypervisor.Disk{Serial: "base", Path: filepath.Join(dir, "base"), Format: hypervisor.QCOW2}
	both := newDisk(t, dir, "both", 1<<20)
	both.Shareable = true
	testutil.Must(t, errors.Join(d.Prepare(ctx, dir), image.CreateLayer(ctx, &base, 1<<20), d.Share(ctx, base.Path),
		os.Chmod(both.Path, 0o600)))
	overlay := func(serial, file string, below ...string) hypervisor.Disk {
		disk := hypervisor.Disk{
			Serial: serial, Path: filepath.Join(dir, file), Format: hypervisor.QCOW2, Layers: below,
			Backing: &hypervisor.Backing{Path: base.Path, Format: hypervisor.QCOW2},
		}
		testutil.Must(t, image.CreateLayer(ctx, &disk, 1<<20))
		return disk
	}
	newVM := func(root string) *hypervisor.Spec {
		s := spec(fmt.Sprintf("users-%08x", rand.Uint32()), dir)
		s.Memory, s.ConsoleLog, s.Disks = hypervisor.MinMemory, "", []hypervisor.Disk{overlay("root", root)}
		t.Cleanup(func() {
			clean := context.WithoutCancel(ctx)
			testutil.Must(t, errors.Join(d.Destroy(clean, s.Name), d.Undefine(clean, s.Name)))
		})
		return s
	}

	// The second VM starts from the memory of the first.
	a, b := newVM("a"), newVM("b")
	a.MemoryFile = newDisk(t, dir, "memory", a.Memory).Path
	b.MemoryFile = a.MemoryFile
	var state bytes.Buffer
	testutil.Must(t, errors.Join(os.Chmod(a.MemoryFile, 0o600), d.Define(ctx, a), d.Start(ctx, a.Name),
		d.Save(ctx, a.Name, &state), d.Destroy(ctx, a.Name)))
	testutil.Must(t, d.Restore(ctx, b, &state))
	a.MemoryFile, a.Disks = "", append(a.Disks, *both)
	testutil.Must(t, errors.Join(d.Define(ctx, a), d.Start(ctx, a.Name)))
	first, second := userOf(t, d, a.Name), userOf(t, d, b.Name)
	if first.Uid == second.Uid || !d.RunsAs(a.Name, first.Uid) || d.RunsAs(a.Name, second.Uid) {
		t.Fatalf("the emulators run as %d and %d, want two users that RunsAs tells apart", first.Uid, second.Uid)
	}
	for _, path := range []string{a.Disks[0].Path, base.Path, both.Path, b.MemoryFile} {
		if may(second, "-r", path) {
			t.Errorf("the second emulator can open %s, want it closed", path)
		}
	}
	monitors := testutil.MustGet(filepath.Glob("/var/lib/libvirt/qemu/domain-*-" + a.Name + "/monitor.sock"))(t)
	if len(monitors) != 1 || may(second, "-w", monitors[0]) {
		t.Errorf("the second emulator can connect to the monitor %v of the first, want one that is closed", monitors)
	}

	// A disk gets two more layers, loses one, and passes to the other VM, although the daemon has a stale note on it.
	data := overlay("data", "data.0")
	testutil.Must(t, d.AttachDisk(ctx, a.Name, &data))
	for _, file := range []string{"data.1", "data.2"} {
		data = overlay("data", file, append([]string{data.Path}, data.Layers...)...)
		testutil.Must(t, d.FreezeDisks(ctx, a.Name, []hypervisor.Disk{data}))
	}
	testutil.Must(t, d.MergeLayer(ctx, a.Name, "data", data.Layers[0]))
	data.Layers = data.Layers[1:]
	testutil.Must(t, d.AttachDisk(ctx, b.Name, both))
	notes := map[string][]byte{}
	for _, name := range []string{"ref_dac", "dac", "timestamp_dac"} {
		value := make([]byte, 64)
		if n, err := syscall.Getxattr(data.Path, "trusted.libvirt.security."+name, value); err == nil {
			notes["trusted.libvirt.security."+name] = value[:n]
		}
	}
	testutil.Must(t, errors.Join(d.Destroy(ctx, a.Name), d.Undefine(ctx, a.Name)))
	for name, value := range notes {
		testutil.Must(t, syscall.Setxattr(data.Path, name, value, 0))
	}
	testutil.Must(t, d.AttachDisk(ctx, b.Name, &data))
	for _, path := range []string{data.Path, data.Layers[0], both.Path} {
		if may(first, "-r", path) || !may(second, "-r", path) {
			t.Errorf("%s is not open to the second emulator alone, want it passed on", path)
		}
	}
}
