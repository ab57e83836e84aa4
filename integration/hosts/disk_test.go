//go:build system

package hosts_test

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var ownDisks = flag.Bool("hosts.disks", false,
	"give each host a file system that loses unsynced writes at a power cut; needs loop devices")

// The disk of a host is ext4 in a file in memory. The server's log is kept outside that file, so that it survives a
// power cut.

func (h *host) onDisk(t testing.TB, script string) string {
	t.Helper()
	if !*ownDisks {
		return ""
	}
	return output(t, exec.Command("sh", "-ec", `dir=$0 image=$0.disk/image; `+script, h.dir))
}

const (
	mountDisk   = `mkdir $dir; mount -o loop,discard,noinit_itable,commit=600 $image $dir;`
	unmountDisk = `umount -l $dir; rmdir $dir;` // which also removes it from the namespaces of the other hosts
)

func (h *host) makeDisk(t testing.TB) {
	h.onDisk(t,
		`mkdir $dir.disk; mount -t tmpfs disk $dir.disk; truncate -s 32G $image; mkfs.ext4 -q -N 65536 -J size=32 $image;`+
			mountDisk+`ln -s $dir.disk/server.log $dir/`)
}

func (h *host) syncDisk(t testing.TB) { h.onDisk(t, `sync -f $dir`) }

func (h *host) removeDisk(t testing.TB) {
	h.onDisk(t, unmountDisk+`umount -l $dir.disk; rmdir $dir.disk`)
	testutil.Must(t, os.RemoveAll(h.dir))
}

// shutDownExt4 makes all I/O of the file system at a mount point fail.
func shutDownExt4(t testing.TB, mountPoint string) {
	const shutdown, noLogFlush = 0x8004587d, 2        // EXT4_IOC_SHUTDOWN
	output(t, exec.Command("mountpoint", mountPoint)) // anything else would be on the disk of this machine
	dir := testutil.MustGet(os.Open(mountPoint))(t)
	testutil.Must(t, errors.Join(unix.IoctlSetPointerInt(int(dir.Fd()), shutdown, noLogFlush), dir.Close()))
}

// dropUnsynced shuts the file system down without writing its journal or data, as xfstests does, and mounts it again.
func (h *host) dropUnsynced(t testing.TB) {
	if !*ownDisks {
		return
	}
	h.onDisk(t, `mountpoint $dir; echo lost >$dir/unsynced`)
	shutDownExt4(t, h.dir)
	h.onDisk(t, unmountDisk)
	eventually(t, "the disk of "+h.name+" is free", func() error {
		if used := h.onDisk(t, `losetup -j $image`); used != "" {
			return errors.New(used)
		}
		return nil
	})
	h.onDisk(t, mountDisk+`test ! -s $dir/unsynced; rm -f $dir/unsynced`)
}
