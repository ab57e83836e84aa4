package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
)

// disk is one directory of a server.
type disk struct {
	contents              // as found at startup; only the path is set for a directory added later
	full     bool         // the disk was full or nearly so when claim ran
	calls    atomic.Int32 // number of calls that are running

	// Dir.mu guards these fields.
	fault   error // why the directory is not used
	current bool  // its copies of the small files (manifest, keys and so on) are up to date

	mu     sync.Mutex
	held   []io.Closer // the lock and the socket
	closed bool
}

// onEach calls f for all disks at once; see mirrorfs.Race.
func onEach(disks []*disk, need int, f func(*disk) error) []error {
	for _, k := range disks {
		k.calls.Add(1)
	}
	return mirrorfs.Race(len(disks), need, func(i int) error {
		defer disks[i].calls.Add(-1)
		return f(disks[i])
	})
}

// hold keeps c open until the disk is released.
func (k *disk) hold(c io.Closer) {
	k.mu.Lock()
	closed := k.closed
	k.held = append(k.held, c)
	k.mu.Unlock()
	if closed {
		k.release()
	}
}

func (k *disk) release() {
	k.mu.Lock()
	held := k.held
	k.held = nil
	k.mu.Unlock()
	for _, c := range slices.Backward(held) {
		_ = c.Close() // the disk may be gone
	}
}

func (k *disk) close() {
	k.mu.Lock()
	k.closed = true
	k.mu.Unlock()
	k.release()
}

func closeDisks(disks []*disk) { onEach(disks, 0, func(k *disk) error { k.close(); return nil }) }

// startBytes is the free space below which startup prefers other disks: opening the metadata store flushes its WAL to
// sstables.
const startBytes = 64 << 20

// claim locks the directory, and checks that its disk accepts a write or is merely full.
func (k *disk) claim() error {
	k.release()
	lock, err := lockFile(filepath.Join(k.path, "LOCK"))
	if err != nil {
		return fmt.Errorf("%s: %w", k.path, err)
	}
	// Probe the disk with a throwaway write to the lock file.
	err = errors.Join(writeAndSync(lock, make([]byte, 16<<10)), lock.Truncate(0))
	if k.full = errors.Is(err, syscall.ENOSPC); err != nil && !k.full {
		return errors.Join(err, lock.Close())
	}
	var st syscall.Statfs_t
	k.full = k.full || syscall.Statfs(k.path, &st) == nil && st.Bavail*uint64(st.Bsize) < startBytes
	k.hold(lock)
	return nil
}

// check returns an error unless the directory belongs to the server with the given ID. A mount point without its disk
// does not.
func (k *disk) check(server string) error {
	// Find the owner's ID (Region) in the device label, the store label or the manifest.
	label, err := readDevice(k.path, false)
	if err != nil {
		if id, other := os.ReadFile(filepath.Join(k.path, storeLabel)); other == nil {
			label.Region, err = string(id), nil
		}
	}
	if label.Region != server {
		if m, other := ReadManifest(k.path); other == nil {
			label.Region, err = m.ID, nil
		}
	}
	switch {
	case errors.Is(err, os.ErrNotExist):
		return ErrDeviceMissing
	case err == nil && label.Region != server:
		return fmt.Errorf("%w: it belongs to another server's data", ErrForeign)
	}
	return err
}

// selectDisks returns the disks that satisfy ok, which is called with d.mu held.
func (d *Dir) selectDisks(ok func(*disk) bool) []*disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(d.disks), func(k *disk) bool { return !ok(k) })
}

func (d *Dir) all() []*disk     { return d.selectDisks(func(*disk) bool { return true }) }
func (d *Dir) working() []*disk { return d.selectDisks(func(k *disk) bool { return k.fault == nil }) }
func (d *Dir) current() []*disk { return d.selectDisks(func(k *disk) bool { return k.current }) }

func pathsOf(disks []*disk) (paths []string) {
	for _, k := range disks {
		paths = append(paths, k.path)
	}
	return paths
}

// Paths returns the directories of the server that work and have its small files. There is at least one.
func (d *Dir) Paths() []string { return pathsOf(d.current()) }

// faultAt returns why a directory of the server is not used; nil for any other path.
func (d *Dir) faultAt(path string) (err error) {
	// selectDisks serves only to iterate with d.mu held.
	d.selectDisks(func(k *disk) bool {
		if k.path == path {
			err = k.fault
		}
		return false
	})
	return err
}

// Call calls f, which uses the file at path. If that file is in a directory that is omitted, Call fails at once. If the
// disk hangs and the server has others, Call returns mirrorfs.ErrHangs while f is still running.
func (d *Dir) Call(path string, f func() error) error {
	disks := d.selectDisks(func(k *disk) bool { return strings.HasPrefix(path+"/", k.path+"/") })
	// Call f without a timeout if its disk is unknown, or is the only up-to-date one.
	if len(disks) != 1 || slices.Equal(disks, d.current()) {
		return f()
	}
	if err := d.faultAt(disks[0].path); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	err := onEach(disks, 0, func(*disk) error { return f() })[0]
	if errors.Is(err, mirrorfs.ErrHangs) {
		d.setFault(disks[0], err)
	}
	return err
}

// withFaults appends the fault of each unused directory to err.
func (d *Dir) withFaults(err error) error {
	for _, path := range pathsOf(d.all()) {
		if fault := d.faultAt(path); fault != nil {
			err = fmt.Errorf("%w; %s: %w", err, path, fault)
		}
	}
	return err
}

// setFault stops using a disk, or only its small files if the disk is full. The last disk with those files stays.
func (d *Dir) setFault(k *disk, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.ContainsFunc(d.disks, func(o *disk) bool { return o != k && o.current }) {
		return
	}
	k.current = false
	if !errors.Is(err, syscall.ENOSPC) {
		k.fault = err
		k.calls.Add(1)
		go func() { k.release(); k.calls.Add(-1) }() // so that the disk can be unmounted; this may hang with it
	}
}

// save calls write for every up-to-date directory to change its small files, and succeeds if at least one call does.
// CheckDisks brings the others up to date later.
func (d *Dir) save(write func(path string) error) error {
	d.saving.Lock()
	defer d.saving.Unlock()
	return d.saveLocked(write)
}

func (d *Dir) saveFile(name string, data []byte) error {
	return d.save(func(path string) error { return WriteFile(filepath.Join(path, name), data, 0o600) })
}

func (d *Dir) saveLocked(write func(path string) error) error {
	disks := d.current()
	if len(disks) <= 1 {
		return write(d.Path())
	}
	errs := onEach(disks, 1, func(k *disk) error {
		if err := k.check(d.ID()); err != nil {
			return err
		}
		return write(k.path)
	})
	if !slices.Contains(errs, nil) {
		return errs[0]
	}
	for i, err := range errs {
		if err != nil {
			d.setFault(disks[i], err)
		}
	}
	return nil
}

// replicate copies the small files to the other directories that work.
func (d *Dir) replicate() {
	d.saving.Lock()
	defer d.saving.Unlock()
	disks, from := d.working(), d.Path()
	if len(disks) < 2 {
		return
	}
	files, err := mirrorfs.Within(func() (smallFiles, error) { return readSmallFiles(from) })
	if err != nil {
		return // CheckDisks chooses another source
	}
	for i, err := range onEach(disks, 1, func(k *disk) error {
		if err := k.check(d.ID()); err != nil || k.path == from {
			return err
		}
		return files.writeTo(k.path)
	}) {
		if err != nil {
			d.setFault(disks[i], err)
			continue
		}
		d.mu.Lock()
		disks[i].current = disks[i].fault == nil
		d.mu.Unlock()
	}
}

// CheckDisks stops using the directories that fail or hang, and resumes using those that work again. A running server
// must call it every few seconds.
func (d *Dir) CheckDisks() {
	d.checking.Lock()
	defer d.checking.Unlock()
	if len(d.all()) == 1 {
		return
	}
	working := d.working()
	// A call that has hung may still write, so its disk stays out until the call returns.
	disks := d.selectDisks(func(k *disk) bool { return slices.Contains(working, k) || k.calls.Load() == 0 })
	// Probe each working disk with a small write, and try to lock each faulty one again.
	for i, err := range onEach(disks, 1, func(k *disk) error {
		if err := k.check(d.ID()); err != nil {
			return err
		} else if slices.Contains(working, k) {
			return os.Chtimes(filepath.Join(k.path, "LOCK"), time.Time{}, time.Now())
		} else if err := k.claim(); err != nil {
			return err
		}
		_ = d.listenIn(k) // the other directories have a socket too
		return nil
	}) {
		if k := disks[i]; err != nil {
			d.setFault(k, err)
		} else if !slices.Contains(working, k) {
			d.mu.Lock()
			k.fault = nil
			d.mu.Unlock()
		}
	}
	if len(d.current()) < len(d.working()) {
		d.replicate()
	}
}

var errNotChecked = errors.New("the directory has not been checked yet")

// setDisks sets the server's directories. Each must already contain the label file that identifies it. A directory that
// is removed loses its small files, unless the server was opened there.
func (d *Dir) setDisks(paths []string) error {
	have := pathsOf(d.all())
	for _, path := range paths {
		if !slices.Contains(have, path) {
			d.admit(path)
		}
	}
	if len(d.selectDisks(func(k *disk) bool { return errors.Is(k.fault, errNotChecked) })) > 0 {
		d.CheckDisks()
	}
	listed := slices.Compact(slices.Sorted(slices.Values(paths)))
	// The manifest lists directories only if there are others besides d.path.
	if len(listed) == 1 && listed[0] == d.path {
		listed = nil
	}
	if was := d.manifest.Disks; !slices.Equal(listed, was) {
		if err := d.update(func(m *Manifest) { m.Disks = listed }); err != nil {
			_ = d.update(func(m *Manifest) { m.Disks = was }) // so that the next call retries
			return err
		}
	}
	leaves := func(k *disk) bool { return k.path != d.path && !slices.Contains(paths, k.path) }
	leaving := d.selectDisks(leaves)
	if len(leaving) == 0 {
		return nil
	}
	d.saving.Lock()
	defer d.saving.Unlock()
	// Never drop the last up-to-date copy of the small files.
	if len(slices.DeleteFunc(d.current(), leaves)) == 0 {
		return nil
	}
	working := d.selectDisks(func(k *disk) bool { return leaves(k) && k.fault == nil })
	d.mu.Lock()
	d.disks = slices.DeleteFunc(d.disks, leaves)
	d.mu.Unlock()
	defer closeDisks(leaving)
	return cmp.Or(onEach(working, 0, func(k *disk) error {
		if err := k.check(d.ID()); err != nil {
			return err
		}
		return removeSmallFiles(k.path)
	})...)
}

// admit adds a directory, or forgets the disk that was at its path before.
func (d *Dir) admit(path string) {
	k := &disk{contents: contents{path: path}, fault: errNotChecked}
	d.mu.Lock()
	defer d.mu.Unlock()
	if i := slices.IndexFunc(d.disks, func(o *disk) bool { return o.path == path }); i < 0 {
		d.disks = append(d.disks, k)
	} else if !d.disks[i].current {
		go d.disks[i].close() // this may hang
		d.disks[i] = k
	}
	d.announce()
}
