//go:build system

package libvirt_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Pieces of boot sectors. They use the ACPI registers of q35, which SeaBIOS puts at the ports from 0x600.
const (
	halt     = "\xfa\xf4"
	powerOff = "\xba\x04\x06\xb8\x00\x20\xef" + halt
	// awaitButton enables the power button, and polls its status.
	awaitButton = "\xfa\xba\x02\x06\xb8\x00\x01\xef\xba\x00\x06\xed\xf6\xc4\x01\x74\xfa"
	// sleepOnce enters S3, unless a byte in the CMOS says that it has done so before. Waking up boots the disk again.
	sleepOnce = "\xb0\x7e\xe6\x70\xe4\x71\x84\xc0\x75\x0d\xb0\x01\xe6\x71\xba\x04\x06\xb8\x00\x24\xef" + halt
)

// libvirt reports the same reason for all of these, and only the guest's own wish may terminate an instance.
func TestGetTellsWhoHasEndedAGuest(t *testing.T) {
	t.Parallel()
	dir := testutil.MustGet(os.MkdirTemp("", "poweroff"))(t)
	defer os.RemoveAll(dir)
	ctx, d := t.Context(), open(t, fmt.Sprintf("test-off-%08x", rand.Uint32()))
	defer d.Close()
	testutil.Must(t, d.Prepare(ctx, dir))
	s := spec(fmt.Sprintf("off-%08x", rand.Uint32()), dir)
	s.Disks = []hypervisor.Disk{{Serial: "boot", Path: filepath.Join(dir, "disk"), Format: hypervisor.Raw}}
	defer func() {
		ctx := context.WithoutCancel(ctx)
		testutil.Must(t, errors.Join(d.Destroy(ctx, s.Name), d.Undefine(ctx, s.Name)))
	}()
	for _, c := range []struct { // one VM, so that each run finds the earlier ones in the log
		name, code string
		end        func() error
		byHost     bool
	}{
		{"the power button", awaitButton + powerOff, func() error { return d.Stop(ctx, s.Name, time.Minute) }, true},
		{"the power button while asleep", sleepOnce + awaitButton + powerOff, func() error {
			testutil.Eventually(t, "the guest sleeps", func() bool {
				return testutil.MustGet(d.Get(ctx, s.Name))(t).State == hypervisor.StatePaused
			})
			return d.Stop(ctx, s.Name, time.Minute)
		}, true},
		{"its own wish", powerOff, func() error { return nil }, false},
		{"SIGTERM", halt, func() error {
			return syscall.Kill(testutil.MustGet(d.Process(s.Name))(t), syscall.SIGTERM)
		}, true},
		{"the power button after a restore", awaitButton + powerOff, func() error {
			var state bytes.Buffer
			return errors.Join(d.Save(ctx, s.Name, &state), d.Destroy(ctx, s.Name), d.Restore(ctx, s, &state),
				d.Resume(ctx, s.Name), d.Stop(ctx, s.Name, time.Minute))
		}, true},
	} {
		disk := make([]byte, 1<<20)
		copy(disk, c.code)
		copy(disk[510:], "\x55\xaa")
		testutil.Must(t, os.WriteFile(s.Disks[0].Path, disk, 0o600))
		testutil.Must(t, errors.Join(d.Define(ctx, s), d.Start(ctx, s.Name), d.Resume(ctx, s.Name), c.end()))
		var m hypervisor.VM
		testutil.Eventually(t, "the VM is off after "+c.name, func() bool {
			m = testutil.MustGet(d.Get(ctx, s.Name))(t)
			return !m.State.On()
		})
		if m.Reason != hypervisor.ReasonGuest || m.ByHost != c.byHost {
			t.Errorf("after %s the VM is %+v, want the reason guest and ByHost %t", c.name, m, c.byHost)
		}
	}
}
