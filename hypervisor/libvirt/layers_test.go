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
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/apparmor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// These tests say most on a host with AppArmor. Their VMs stay paused, and the emulator writes in place of a guest.

// layered is a VM whose disks get layers. Each layer has a block with its number, at the offset of that number.
type layered struct {
	*hypervisor.Spec
	t      *testing.T
	driver hypervisor.Driver
	dir    string
	frozen int
}

const layerBlock = 2 << 20

func newLayered(t *testing.T, keys ...hypervisor.Key) *layered {
	ctx, dir := t.Context(), testutil.MustGet(os.MkdirTemp("", "layers"))(t)
	t.Cleanup(func() { os.RemoveAll(dir) })
	name := fmt.Sprintf("layers-%08x", rand.Uint32())
	v := &layered{Spec: spec(name, dir), t: t, driver: open(t, "test-"+name), dir: dir}
	t.Cleanup(func() {
		clean := context.WithoutCancel(ctx)
		testutil.Must(t, errors.Join(v.driver.Destroy(clean, name), v.driver.Undefine(clean, name), v.driver.Close()))
	})
	v.Memory, v.Display = hypervisor.MinMemory, true
	base := hypervisor.Disk{Serial: "base", Path: filepath.Join(dir, "base"), Format: hypervisor.QCOW2}
	testutil.Must(t, errors.Join(v.driver.Prepare(ctx, dir), image.CreateLayer(ctx, &base, 16*layerBlock),
		v.driver.Share(ctx, base.Path)))
	for n, key := range keys {
		serial := fmt.Sprintf("%s-%d", name, n)
		disk := hypervisor.Disk{
			Serial: serial, Path: filepath.Join(dir, serial), Format: hypervisor.QCOW2, Key: key,
			Backing: &hypervisor.Backing{Path: base.Path, Format: hypervisor.QCOW2},
		}
		testutil.Must(t, image.CreateLayer(ctx, &disk, 16*layerBlock))
		v.Disks = append(v.Disks, disk)
	}
	v.restart()
	return v
}

func (v *layered) restart() {
	ctx := v.t.Context()
	testutil.Must(v.t, errors.Join(v.driver.Define(ctx, v.Spec), v.driver.Destroy(ctx, v.Name),
		v.driver.Start(ctx, v.Name)))
}

func (v *layered) virsh(command string, args ...string) string {
	v.t.Helper()
	out, err := exec.Command("virsh", append([]string{command, v.Name}, args...)...).CombinedOutput()
	if err != nil {
		v.t.Fatalf("virsh %s: %v: %s", command, err, out)
	}
	return string(out)
}

// freeze writes the next block to each disk, and adds a layer.
func (v *layered) freeze() {
	v.frozen++
	for n := range v.Disks {
		d := &v.Disks[n]
		v.virsh("qemu-monitor-command", "--hmp", fmt.Sprintf(`qemu-io -d ua-disk-%s/virtio-backend "write -P %d %d %d"`,
			d.Serial, v.frozen, v.frozen*layerBlock, layerBlock))
		d.Layers = append([]string{d.Path}, d.Layers...)
		d.Path = filepath.Join(v.dir, fmt.Sprint(d.Serial, ".", v.frozen))
		testutil.Must(v.t, image.CreateLayer(v.t.Context(), d, 16*layerBlock))
	}
	testutil.Must(v.t, v.driver.FreezeDisks(v.t.Context(), v.Name, v.Disks))
}

// merge merges the two lowest layers of all disks at the same time.
func (v *layered) merge() {
	v.t.Helper()
	var all errgroup.Group
	for n := range v.Disks {
		d, at := &v.Disks[n], len(v.Disks[n].Layers)-2
		layer := d.Layers[at]
		d.Layers = append(d.Layers[:at], d.Layers[at+1])
		all.Go(func() error {
			return errors.Join(v.driver.MergeLayer(v.t.Context(), v.Name, d.Serial, layer), os.Remove(layer))
		})
	}
	testutil.Must(v.t, all.Wait())
}

// check reads the frozen layers, as a snapshot does.
func (v *layered) check() {
	v.t.Helper()
	for _, d := range v.Disks {
		d.Path, d.Layers, d.ReadOnly = d.Layers[0], d.Layers[1:], true
		dev, block := testutil.MustGet(image.Open(v.t.Context(), &d))(v.t), make([]byte, layerBlock)
		for n := range v.frozen + 1 {
			testutil.MustGet(dev.ReadAt(block, int64(n)*layerBlock))(v.t)
			if bytes.Count(block, []byte{byte(n)}) != layerBlock {
				v.t.Errorf("%s has lost block %d", d.Serial, n)
			}
		}
		testutil.Must(v.t, dev.Close())
	}
}

func TestLayersAreMergedWithoutEnd(t *testing.T) {
	v := newLayered(t, "", "a key")
	v.freeze()
	for range 2 {
		v.freeze()
		v.merge()
	}
	v.freeze()
	v.freeze()
	v.restart()
	v.merge() // below a frozen layer
	v.merge()
	v.check()
	testutil.MustGet(v.driver.Screenshot(t.Context(), v.Name, false))(t)
}

func TestMergeOutlastsANewProfile(t *testing.T) {
	v := newLayered(t, "")
	v.freeze()
	v.freeze()
	layers := v.Disks[0].Layers
	testutil.Must(t, apparmor.OfLibvirt.Unfreeze(v.UUID, layers[1]))
	v.virsh("blockcommit", "vda", "--top", layers[0], "--base", layers[1], "--bytes", "--bandwidth", "1000")
	v.virsh("screenshot", os.DevNull) // like the loss of a disk, this makes libvirt write the profile again
	v.virsh("blockjob", "vda", "--abort")
	v.merge()
	v.check()
}

func TestEmulatorMayConnectToTheSocketOfAHotPluggedDisk(t *testing.T) {
	v := newLayered(t, "")
	socket := filepath.Join(v.dir, "nbd [1]")
	server := exec.Command("qemu-nbd", "--persistent", "--format=raw", "--socket="+socket,
		newDisk(t, v.dir, "export", 1<<20).Path)
	testutil.Must(t, server.Start())
	defer func() { _, _ = server.Process.Kill(), server.Wait() }()
	testutil.Eventually(t, "the server listens", func() bool { return v.driver.Share(t.Context(), socket) == nil })
	testutil.Must(t, v.driver.AttachDisk(t.Context(), v.Name,
		&hypervisor.Disk{Serial: "export", Format: hypervisor.Raw, NBD: &hypervisor.NBD{Socket: socket}}))
	// Only some kernels check the path of a socket, so the rule itself is looked for.
	profile, err := os.ReadFile(string(apparmor.OfLibvirt) + "/libvirt-" + v.UUID)
	if err == nil && !strings.Contains(string(profile), `/nbd \[1\]" rw,`) {
		t.Errorf("the profile lacks the socket:\n%s", profile)
	}
}
