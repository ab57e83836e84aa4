package image_test

import (
	"os"
	"os/exec"
	"testing"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// Whether qemu-img fails to time its key derivation depends on the processor. A script in front of it fails in the same way.
func TestEncryptedLayerIsMadeAfterAFailedTiming(t *testing.T) {
	tool, err := exec.LookPath("qemu-img")
	dir := t.TempDir()
	noErrors(t, err, os.WriteFile(dir+"/qemu-img", []byte(`#!/bin/sh
		mkdir "$DISK.failed" 2>/dev/null || exec `+tool+` "$@"
		rm "$DISK"; echo "qemu-img: $DISK: Unable to get accurate CPU usage" >&2; exit 1`), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for _, format := range []hypervisor.Format{hypervisor.QCOW2, hypervisor.Raw} {
		d := &hypervisor.Disk{Path: dir + "/" + string(format), Format: format, Key: "secret"}
		t.Setenv("DISK", d.Path)
		noErrors(t, image.CreateLayer(t.Context(), d, block), os.Remove(d.Path+".failed"))
		device, err := image.Open(t.Context(), d)
		noErrors(t, err)
		noErrors(t, errorOf(device.ReadAt(make([]byte, block), 0)), device.Close())
		if info, err := os.Stat(d.Path); err != nil || info.Mode() != 0o600 {
			t.Errorf("%s: %v, %v; want a file for its owner only", format, info, err)
		}
	}
}
