//go:build system

package image

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// These tests leave out the header check by calling the functions behind it. Their images are the ordinary ones that
// qemu-img makes, and the header check refuses all of them.

const canaryText = "the canary of the host"

type referringImage struct {
	name, path string
	format     Format
}

// referringImages returns images whose content is in another file. Every user can read that file, so only confinement
// protects it.
func referringImages(t *testing.T) []referringImage {
	dir := testutil.MustGet(os.MkdirTemp("", "canary"))(t)
	t.Cleanup(func() { os.RemoveAll(dir) })
	script := exec.Command("sh", "-ec", `
		echo "$1" >canary; truncate -s 1M canary
		qemu-img create -f qcow2 -F raw -b "$PWD/canary" backing.qcow2
		qemu-img convert -f raw -O qcow2 -o data_file="$PWD/data" canary data.qcow2
		qemu-img convert -f raw -O vmdk canary parent.vmdk
		qemu-img create -f vmdk -F vmdk -b "$PWD/parent.vmdk" child.vmdk
		qemu-img convert -f raw -O vmdk -o subformat=monolithicFlat canary extent.vmdk
		sed -i "s|extent-flat|$PWD/&|" extent.vmdk
		chmod -R a+rwX .`, "sh", canaryText)
	script.Dir = dir
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("making the images: %v: %s", err, out)
	}
	images := []referringImage{
		{"backing file", dir + "/backing.qcow2", QCOW2}, {"data file", dir + "/data.qcow2", QCOW2},
		{"VMDK parent", dir + "/child.vmdk", VMDK}, {"VMDK extent", dir + "/extent.vmdk", VMDK},
	}
	for _, img := range images {
		out := filepath.Join(t.TempDir(), "out")
		err := exec.Command("qemu-img", "convert", "-f", string(img.format), "-O", "raw", img.path, out).Run()
		if err != nil || !hasCanary(out) {
			t.Fatalf("%s: an unconfined qemu-img did not read the canary (%v), so the image tests nothing", img.name,
				err)
		}
	}
	return images
}

func hasCanary(path string) bool {
	content, _ := os.ReadFile(path)
	return bytes.Contains(content, []byte(canaryText))
}

func TestImagesCannotReadOtherFilesWithoutTheHeaderCheck(t *testing.T) {
	ctx := t.Context()
	for _, img := range referringImages(t) {
		t.Run(img.name, func(t *testing.T) {
			dir, info := t.TempDir(), Info{Format: img.format, VirtualSize: 1 << 20}
			if err := verify(ctx, img.path, info); !errors.Is(err, ErrReference) && !errors.Is(err, ErrFormat) {
				t.Errorf("verify returned %v, want the image refused", err)
			}
			err := convert(ctx, img.path, info, dir+"/converted")
			if hasCanary(dir + "/converted") {
				t.Errorf("convert (error %v) copied the canary", err)
			}
			err = Pack(ctx, img.path, img.format, dir+"/packed", Raw)
			if hasCanary(dir + "/packed") {
				t.Errorf("Pack (error %v) copied the canary", err)
			}
			dev, err := Open(ctx, &hypervisor.Disk{
				Path: img.path, Format: hypervisor.Format(img.format), ReadOnly: true,
			})
			if err == nil {
				sector := make([]byte, 512)
				_, err := dev.ReadAt(sector, 0)
				dev.Close()
				if bytes.Contains(sector, []byte(canaryText)) {
					t.Errorf("the device (error %v) read the canary", err)
				}
			}
		})
	}
}

// Here the tool is even told to follow references, so confinement is the only protection that is left.
func TestToolCannotFollowReferences(t *testing.T) {
	for _, img := range referringImages(t) {
		out := filepath.Join(t.TempDir(), "out")
		testutil.Must(t, os.WriteFile(out, nil, 0o600))
		tool := newTool("")
		from, to := tool.command.Input(img.path), tool.command.Output(out)
		err := tool.qemuImg(t.Context(), "convert", "-f", string(img.format), "-O", "raw", from, to)
		if err == nil || !strings.Contains(err.Error(), "Permission denied") || hasCanary(out) {
			t.Errorf("%s: convert returned %v, canary copied: %t; want permission denied", img.name, err,
				hasCanary(out))
		}
	}
}

func TestToolCannotCreateASocket(t *testing.T) {
	err := newTool("").qemuImg(t.Context(), "info", "nbd://127.0.0.1:1/disk")
	if err == nil || !strings.Contains(err.Error(), "Function not implemented") {
		t.Errorf("opening a disk on the network returned %v, want the system call refused", err)
	}
}
