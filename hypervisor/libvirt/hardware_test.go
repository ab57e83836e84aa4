//go:build system

package libvirt_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/libvirt"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// nestingSector is a boot sector that keeps printing "1" if the processor has svm or vmx, and "0" otherwise.
const nestingSector = "" +
	"\xfa\x66\xb8\x01\x00\x00\x80\x0f\xa2" + // cli; round: mov eax, 0x80000001; cpuid
	"\x89\xce\x83\xe6\x04" + //                 mov si, cx; and si, SVM
	"\x66\xb8\x01\x00\x00\x00\x0f\xa2" + //     mov eax, 1; cpuid
	"\x83\xe1\x20\x09\xf1\x0f\x95\xc0" + //     and cx, VMX; or cx, si; setnz al
	"\x04\x30\xba\xf8\x03\xee" + //             add al, '0'; mov dx, COM1; out dx, al
	"\xb9\xff\xff\xe2\xfe\xeb\xd6" //           mov cx, 0xffff; loop $; jmp round

// bench is a VM that boots from nestingSector, and that several drivers of one owner may use.
type bench struct {
	*testing.T
	ctx  context.Context
	dir  string
	spec *hypervisor.Spec
}

func newBench(t *testing.T) *bench {
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Minute)
	b := &bench{T: t, ctx: ctx, dir: testutil.MustGet(os.MkdirTemp("/var/tmp", "hardware"))(t)}
	b.spec = spec(fmt.Sprintf("hardware-%08x", rand.Uint32()), b.dir)
	disk, path := make([]byte, 1<<20), filepath.Join(b.dir, "disk")
	copy(disk, nestingSector)
	copy(disk[510:], "\x55\xaa")
	testutil.Must(t, os.WriteFile(path, disk, 0o600))
	b.spec.Disks = []hypervisor.Disk{{Serial: "root", Path: path, Format: hypervisor.Raw}}
	d := open(t, b.spec.Name)
	t.Cleanup(func() {
		defer cancel()
		testutil.Must(t, errors.Join(d.Destroy(ctx, b.spec.Name), d.Undefine(ctx, b.spec.Name), d.Close(),
			os.RemoveAll(b.dir)))
	})
	testutil.Must(t, d.Prepare(ctx, b.dir))
	return b
}

func (b *bench) driver(cfg libvirt.Config) hypervisor.Driver {
	cfg.Owner = b.spec.Name
	d := openWith(b.T, cfg)
	b.Cleanup(func() { d.Close() })
	return d
}

func (b *bench) start(d hypervisor.Driver) {
	b.Helper()
	testutil.Must(b, d.Define(b.ctx, b.spec))
	testutil.Must(b, d.Start(b.ctx, b.spec.Name))
}

// seesNesting resumes the guest, and fails unless it says what is wanted.
func (b *bench) seesNesting(d hypervisor.Driver, want bool) {
	b.Helper()
	rw := testutil.MustGet(d.Console(b.ctx, b.spec.Name))(b)
	defer rw.Close()
	testutil.Must(b, d.Resume(b.ctx, b.spec.Name))
	var printed [1]byte
	if _, err := io.ReadFull(rw, printed[:]); err != nil || printed[0] != map[bool]byte{false: '0', true: '1'}[want] {
		b.Fatalf("asked for svm or vmx, the guest prints %q, %v; want %v", printed, err, want)
	}
}

func (b *bench) nic(queues int) hypervisor.NIC {
	n := hypervisor.NIC{Tap: fmt.Sprintf("hw%08x", rand.Uint32()), Queues: queues}
	n.MAC = fmt.Sprintf("02:00:00:00:00:%02x", len(b.spec.NICs))
	testutil.Must(b, link.CreateTap(n.Tap, "", 1500, queues > 1))
	b.Cleanup(func() { testutil.Must(b, link.DeleteLink(nil, n.Tap)) })
	b.spec.NICs = append(b.spec.NICs, n)
	return n
}

func (b *bench) emulatorHas(d hypervisor.Driver, arguments ...string) {
	b.Helper()
	pid := testutil.MustGet(d.Process(b.spec.Name))(b)
	line := string(testutil.MustGet(os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)))(b))
	for _, want := range arguments {
		if !strings.Contains(line, want) {
			b.Errorf("the emulator's arguments lack %s: %q", want, line)
		}
	}
}

func TestNestedVirtualizationIsGivenOnlyIfAskedAndAllowed(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	d := b.driver(libvirt.Config{Nested: true})
	for _, b.spec.Nested = range []bool{false, true} {
		b.start(d)
		b.seesNesting(d, b.spec.Nested)
		testutil.Must(t, d.Destroy(b.ctx, b.spec.Name))
	}
	if err := b.driver(libvirt.Config{}).Define(b.ctx, b.spec); !errors.Is(err, hypervisor.ErrNoNesting) {
		t.Errorf("without the setting, defining a VM with nested virtualization returned %v", err)
	}
}

func TestMigratedGuestKeepsItsHardware(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	from, to := b.driver(libvirt.Config{CPUModel: "qemu64", MachineType: "pc-q35-6.2"}), b.driver(libvirt.Config{})
	b.spec.VCPUs, b.spec.ThreadsPerCore = 2, 2
	b.nic(2)
	b.start(from)
	b.seesNesting(from, false)
	testutil.Must(t, from.AttachNIC(b.ctx, b.spec.Name, new(b.nic(2))))
	var state bytes.Buffer
	testutil.Must(t, from.Migrate(b.ctx, b.spec.Name, &state))
	testutil.Must(t, from.Destroy(b.ctx, b.spec.Name))
	b.spec.ThreadsPerCore = 1
	testutil.Must(t, to.Restore(b.ctx, b.spec, &state))
	b.seesNesting(to, false)
	b.emulatorHas(to, "threads=2", `"mq":true`, `"iothread":"iothread1"`, `"direct":true`, "type=2,manufacturer=Amazon")
	h := testutil.MustGet(to.Hardware(b.ctx, b.spec.Name))(t)
	want := hypervisor.Hardware{Accel: h.Accel, MachineType: "pc-q35-6.2", CPUModel: "qemu64", Queues: 2}
	if h != want {
		t.Errorf("the restored VM has %+v, want %+v", h, want)
	}
	testutil.Must(t, to.CheckHardware(b.ctx, h))
}

func TestGuestIsNotRestoredWithoutAFeatureOfItsProcessor(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	d := b.driver(libvirt.Config{CPUModel: "qemu64"})
	b.start(d)
	var state bytes.Buffer
	testutil.Must(t, d.Save(b.ctx, b.spec.Name, &state))
	testutil.Must(t, d.Destroy(b.ctx, b.spec.Name))
	other := strings.Replace(state.String(), "</cpu>", `<feature policy="require" name="avx512er"/></cpu>`, 1)
	if err := d.Restore(b.ctx, b.spec, strings.NewReader(other)); !errors.Is(err, hypervisor.ErrInvalid) {
		t.Errorf("restoring a guest that had avx512er returned %v", err)
	}
}

func TestHardwareThatTheHostLacksIsRefused(t *testing.T) {
	t.Parallel()
	d := open(t, "test-lacks")
	defer d.Close()
	// No processor of today has the extensions of KnightsMill, and the emulator has not either.
	for _, h := range []hypervisor.Hardware{
		{CPUModel: "KnightsMill"}, {MachineType: "pc-q35-99.0"}, {MachineType: "pc"},
		{CPUModel: "KnightsMill", MachineType: "pc"},
	} {
		_, _, err := libvirt.Probe(t.Context(), libvirt.Config{CPUModel: h.CPUModel, MachineType: h.MachineType})
		if !errors.Is(err, libvirt.ErrSetting) || strings.Contains(err.Error(), "cpu-model") != (h.CPUModel != "") ||
			strings.Contains(err.Error(), "machine-type") != (h.MachineType != "") {
			t.Errorf("probing with the settings %+v returned %v, want an error that names them", h, err)
		}
		if err := d.CheckHardware(t.Context(), h); !errors.Is(err, hypervisor.ErrInvalid) {
			t.Errorf("checking a guest with %+v returned %v", h, err)
		}
	}
}

func TestSharedStateNeedsTheHardwareOfNewVMs(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	d := b.driver(libvirt.Config{CPUModel: "qemu64"})
	b.spec.MemoryFile = filepath.Join(b.dir, "memory")
	testutil.Must(t, os.WriteFile(b.spec.MemoryFile, nil, 0o600))
	testutil.Must(t, os.Truncate(b.spec.MemoryFile, b.spec.Memory))
	b.start(d)
	var state bytes.Buffer
	testutil.Must(t, d.Save(b.ctx, b.spec.Name, &state))
	testutil.Must(t, d.Destroy(b.ctx, b.spec.Name))
	err := b.driver(libvirt.Config{}).Restore(b.ctx, b.spec, bytes.NewReader(state.Bytes()))
	if !errors.Is(err, hypervisor.ErrInvalid) {
		t.Fatalf("restoring a shared state of another CPU model returned %v", err)
	}
	testutil.Must(t, d.Restore(b.ctx, b.spec, &state))
}

func TestVMOfAnOlderVersionTakesDisksAndMigrates(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	d, name := b.driver(libvirt.Config{}), b.spec.Name
	b.spec.VCPUs = 2
	b.nic(1)
	testutil.Must(t, d.Define(b.ctx, b.spec))
	const makeOld = `virsh dumpxml "$0" | sed -E "/<iothreads>|name='(svm|vmx)'/d; s/ iothread='1'//" >"$1" &&
		virsh define "$1"`
	if out, err := exec.Command("sh", "-c", makeOld, name, filepath.Join(b.dir, "xml")).CombinedOutput(); err != nil {
		t.Fatalf("virsh: %v: %s", err, out)
	}
	testutil.Must(t, d.Start(b.ctx, name))
	b.seesNesting(d, true)
	b.spec.Disks = append(b.spec.Disks, *newDisk(t, b.dir, "second", 1<<20))
	testutil.Must(t, d.AttachDisk(b.ctx, name, &b.spec.Disks[1]))
	if h := testutil.MustGet(d.Hardware(b.ctx, name))(t); h.Queues > 1 {
		t.Errorf("a VM whose interface has one queue reports %d", h.Queues)
	}
	var state bytes.Buffer
	testutil.Must(t, d.Migrate(b.ctx, name, &state))
	testutil.Must(t, d.Destroy(b.ctx, name))
	b.spec.ThreadsPerCore = 2
	testutil.Must(t, d.Restore(b.ctx, b.spec, &state))
	b.seesNesting(d, true)
}

func TestUEFIVariablesGoWithTheVM(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	d, name := b.driver(libvirt.Config{}), b.spec.Name
	has := func(when string, want []byte) {
		t.Helper()
		if got := testutil.MustGet(d.Variables(b.ctx, name))(t); !bytes.Equal(got, want) {
			t.Fatalf("%s, the store of %d bytes is not the wanted one of %d", when, len(got), len(want))
		}
	}
	remove := func() { testutil.Must(t, errors.Join(d.Destroy(b.ctx, name), d.Undefine(b.ctx, name))) }
	b.spec.Boot.UEFI = true
	b.start(d)
	defaults := testutil.MustGet(d.Variables(b.ctx, name))(t)
	remove()

	// The firmware does not run here, so the store may begin like a qcow2 file.
	own := append([]byte("QFI\xfb\x00\x00\x00\x03"), defaults[8:]...)
	b.spec.Boot.Variables = own
	b.start(d)
	b.spec.Boot.Variables = defaults
	testutil.Must(t, d.Define(b.ctx, b.spec))
	has("after a second definition", own)
	var state bytes.Buffer
	testutil.Must(t, d.Migrate(b.ctx, name, &state))
	remove()

	testutil.Must(t, d.Restore(b.ctx, b.spec, &state))
	testutil.Must(t, errors.Join(d.Resume(b.ctx, name), d.Destroy(b.ctx, name)))
	if got := testutil.MustGet(d.Variables(b.ctx, name))(t); !bytes.HasPrefix(got, own[:8]) {
		t.Errorf("after a migration the store begins with %.8q, want %.8q", got, own)
	}
	remove()

	b.spec.Boot.Variables = defaults[:128<<10]
	testutil.Must(t, d.Define(b.ctx, b.spec))
	if err := d.Start(b.ctx, name); !errors.Is(err, hypervisor.ErrInvalid) {
		t.Errorf("starting with the store of another firmware returned %v", err)
	}
}
