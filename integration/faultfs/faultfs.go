// Package faultfs gives tests disks: real file systems of a chosen size, and a FUSE file system in front of them that
// hangs or fails on demand and counts seeks.
//
// A call that hangs cannot be interrupted, like a call to a real disk: a killed process exits only after [Disk.Set] has
// cleared the fault. The test's own process serves the file system, so the test should use [Disk.Backing] to look at
// files.
//
// The package needs root. It does not depend on the server.
package faultfs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Fault is a set of the ways in which a disk misbehaves.
type Fault int

// The faults.
const (
	HangReads  Fault = 1 << iota // reads of files and directories, and lookups
	HangWrites                   // all changes and syncs
	FailReads                    // with EIO
	FailWrites

	None Fault = 0
	Hang       = HangReads | HangWrites
	Fail       = FailReads | FailWrites
)

// Tmpfs mounts a tmpfs of size bytes at dir, which it creates, until the test ends.
func Tmpfs(t testing.TB, dir string, size int64) {
	t.Helper()
	testutil.Must(t, os.MkdirAll(dir, 0o700))
	testutil.Must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d,mode=700", size)))
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }) // the test may have done that
}

// Ext4 is like Tmpfs, for ext4 on a loop device.
func Ext4(t testing.TB, dir string, size int64) {
	t.Helper()
	image := filepath.Join(t.TempDir(), "image")
	testutil.Must(t, errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(image, nil, 0o600), os.Truncate(image, size)))
	for _, line := range [][]string{{"mkfs.ext4", "-q", "-m0", "-b4096", image}, {"mount", "-o", "loop", image, dir}} {
		if out, err := exec.Command(line[0], line[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", line, err, out)
		}
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
}

// Fill uses up all free space of the file system of dir, as another program might. release gives the space back.
func Fill(t testing.TB, dir string) (release func()) {
	t.Helper()
	f := testutil.MustGet(os.CreateTemp(dir, "filler"))(t)
	// The unlinked file holds its space until it is closed.
	testutil.Must(t, os.Remove(f.Name()))
	for size, step := int64(0), int64(64<<20); step >= 4096; {
		if err := unix.Fallocate(int(f.Fd()), 0, size, step); err == nil {
			size += step
		} else if errors.Is(err, unix.ENOSPC) {
			step /= 2
		} else if !errors.Is(err, unix.EINTR) {
			t.Fatalf("fill %s: %v", dir, err)
		}
	}
	release = func() { _ = f.Close() }
	t.Cleanup(release)
	return release
}

// Disk exposes a directory through FUSE, with fault injection. Set and Reads are safe for concurrent use.
type Disk struct {
	Backing string // underlying directory, unaffected by faults
	Dir     string // where the disk is mounted
	// Cached lets the kernel's page cache serve reads, so that the disk sees only what a real one would see. Otherwise
	// every read meets the fault. It must be set before Mount.
	Cached bool

	mu      sync.Mutex
	fault   Fault
	changed chan struct{} // closed by the next Set
	reads   Reads
	file    uint64 // file of the last read
	end     uint64
}

// Reads counts the reads of a disk.
type Reads struct {
	Bytes int64
	Seeks int64 // reads that did not continue the previous read
}

// New mounts an empty disk of size bytes at dir.
func New(t testing.TB, dir string, size int64) *Disk {
	t.Helper()
	d := &Disk{Backing: t.TempDir()}
	Tmpfs(t, d.Backing, size)
	d.Mount(t, dir)
	return d
}

// Mount mounts the disk at dir, which it creates, until Unmount is called or the test ends.
func (d *Disk) Mount(t testing.TB, dir string) {
	t.Helper()
	testutil.Must(t, os.MkdirAll(dir, 0o700))
	o := &fs.Options{MountOptions: fuse.MountOptions{
		DirectMountStrict: true, DisableXAttrs: true, MaxWrite: 1 << 20, SyncRead: true,
		DisabledCapabilities: fuse.CAP_PASSTHROUGH, ExplicitDataCacheControl: true,
	}, EntryTimeout: new(100 * time.Millisecond), AttrTimeout: new(100 * time.Millisecond)}
	root := testutil.MustGet(fs.NewLoopbackRoot(d.Backing))(t)
	files := &hardLinks{RawFileSystem: fs.NewNodeFS(root, o)}
	server := testutil.MustGet(newServer(faulty{files, d}, dir, &o.MountOptions))(t)
	go server.Serve()
	testutil.Must(t, server.WaitMount())
	d.Dir = dir
	t.Cleanup(func() { d.Set(None); d.Unmount() })
}

// newServer creates a FUSE server and marks its /dev/fuse descriptor close-on-exec. go-fuse 2.12 lets child processes
// inherit it, and the file system would then outlive the test process.
func newServer(files fuse.RawFileSystem, dir string, o *fuse.MountOptions) (*fuse.Server, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	server, err := fuse.NewServer(files, dir, o)
	entries, unlisted := os.ReadDir("/proc/self/fd")
	for _, e := range entries {
		if target, _ := os.Readlink("/proc/self/fd/" + e.Name()); target == "/dev/fuse" {
			fd, _ := strconv.Atoi(e.Name())
			unix.CloseOnExec(fd)
		}
	}
	return server, errors.Join(err, unlisted)
}

// Unmount removes the disk from its directory. Files that are open stay usable.
func (d *Disk) Unmount() {
	if d.Dir != "" {
		_ = unix.Unmount(d.Dir, unix.MNT_DETACH) // otherwise the removal of the test's directory fails
		d.Dir = ""
	}
}

// Set replaces the disk's fault. Calls that are hanging are re-evaluated under the new fault.
func (d *Disk) Set(f Fault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.changed != nil {
		close(d.changed)
	}
	d.fault, d.changed = f, make(chan struct{})
}

// Reads returns the counts since its last call.
func (d *Disk) Reads() (r Reads) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r, d.reads = d.reads, Reads{}
	return r
}

// do runs call, unless one of the faults in kind is active. It then returns EIO or blocks until the fault changes.
func (d *Disk) do(kind Fault, call func() fuse.Status) fuse.Status {
	for {
		d.mu.Lock()
		fault, changed := d.fault&kind, d.changed
		d.mu.Unlock()
		switch {
		case fault == None:
			return call()
		case fault&Fail != 0:
			return fuse.EIO
		}
		<-changed
	}
}
