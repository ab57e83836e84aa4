//go:build mirrors

package hosts_test

import (
	"errors"
	"os"
	"os/exec"
	"testing"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// volumeDisk is the mount point of a host's --instance-dir: ext4 in a file in memory.
type volumeDisk string

const (
	formatVolumeDisk = `truncate -s 200G $image; mkfs.ext4 -q -m0 -N 65536 -J size=32 -e remount-ro $image;`
	thawVolumeDisk   = `fsfreeze -u $dir;`
)

func newVolumeDisk(t testing.TB) volumeDisk {
	parent := testutil.MustGet(os.MkdirTemp("/tmp", "d"))(t) // short, for sockets, and visible to hosts and emulators
	t.Cleanup(func() { testutil.Must(t, os.Remove(parent)) })
	faultfs.Tmpfs(t, parent, 4<<30)
	testutil.Must(t, os.Chmod(parent, 0o711))
	d := volumeDisk(parent + "/m")
	d.sh(t, formatVolumeDisk+mountDisk)
	return d
}

func (d volumeDisk) sh(t testing.TB, script string) string {
	t.Helper()
	return output(t, exec.Command("sh", "-ec", `dir=$0 image=$0.image; `+script, string(d)))
}

// remount drops all unsynced writes, and runs a script before it mounts the disk again. The host must be off.
func (d volumeDisk) remount(t testing.TB, script string) {
	shutDownExt4(t, string(d))
	d.sh(t, unmountDisk)
	eventually(t, string(d)+" is free", func() error {
		if used := d.sh(t, `losetup -j $image`); used != "" {
			return errors.New(used)
		}
		return nil
	})
	d.sh(t, script+mountDisk)
}
