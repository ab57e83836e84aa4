//go:build system

package image_test

import (
	"os"
	"os/exec"
	"testing"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// Whether qemu-img fails to time its key derivation depends on the processor. A script in front of it fails in the same
// way.
func TestEncryptedLayerIsMadeAfterAFailedTiming(t *testing.T) {
	// The script is confined like the tool. It finds its shell and the tool in the library directory of its prefix, and
	// remembers its failure in the disk, which is the last argument but one.
	dir, err := os.MkdirTemp("", "prefix")
	noErrors(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	noErrors(t, os.Mkdir(dir+"/bin", 0o755), os.WriteFile(dir+"/bin/qemu-img", []byte("#!"+dir+`/lib/sh
		for arg; do disk=$last; last=$arg; done
		if [ "$1" != create ] || [ -s "$disk" ]; then exec `+dir+`/lib/qemu-img "$@"; fi
		echo failed >>"$disk"; echo "qemu-img: $disk: Unable to get accurate CPU usage" >&2; exit 1`), 0o755))
	install := `mkdir "$0/lib"; cp /bin/sh "$(command -v qemu-img)" "$0/lib"; chmod -R a+rX "$0"`
	noErrors(t, exec.Command("sh", "-ec", install, dir).Run())
	t.Setenv("PATH", dir+"/bin:"+os.Getenv("PATH"))
	for _, format := range []hypervisor.Format{hypervisor.QCOW2, hypervisor.Raw} {
		d := &hypervisor.Disk{Path: dir + "/" + string(format), Format: format, Key: "secret"}
		noErrors(t, image.CreateLayer(t.Context(), d, block))
		device, err := image.Open(t.Context(), d)
		noErrors(t, err)
		noErrors(t, errorOf(device.ReadAt(make([]byte, block), 0)), device.Close())
		if info, err := os.Stat(d.Path); err != nil || info.Mode() != 0o600 {
			t.Errorf("%s: %v, %v; want a file for its owner only", format, info, err)
		}
	}
}
