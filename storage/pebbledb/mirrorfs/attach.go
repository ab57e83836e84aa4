package mirrorfs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	nextSuffix = ".next" // suffix of a directory that is being filled
	oldSuffix  = ".old"  // suffix of the directory that it replaces

	chunk      = 256 << 10
	syncEvery  = 32 * chunk // so that no sync of a sound disk takes as long as Deadline
	spareBytes = 8 << 20    // free space that a new replica leaves free
)

// Attach makes dir a replica, or brings its replica up to date. Writes wait only while the files that have just changed
// are copied. The parent of dir must exist.
func (m *FS) Attach(ctx context.Context, dir string) error {
	if err := m.check(m.state.Load()); err != nil || slices.Contains(m.InUse(), dir) {
		return err
	}
	r, rec, err := m.examine(dir)
	if err = cmp.Or(err, m.markFirst()); err != nil {
		return err
	}
	if err := m.fill(ctx, r, rec, func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		s := *m.state.Load()
		if err := m.check(&s); err != nil {
			return err
		}
		s.live = append(slices.Clone(s.live), r)
		if !slices.Contains(s.members, r.id) {
			s.members = append(slices.Clone(s.members), r.id)
		}
		return cmp.Or(m.publish(s, nil), r.failure())
	}); err != nil {
		m.drop(r, err)
		return err
	}
	m.left.Delete(dir)
	return nil
}

// markFirst writes the first epoch record for a store that has never been mirrored.
func (m *FS) markFirst() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.state.Load()
	if m.epoch == 0 {
		if err := writeRecord(m.FS, s.live[0].dir, record{1, s.live[0].id, s.members}); err != nil {
			return err
		}
		m.epoch = 1
	}
	return nil
}

// examine returns a replica for a directory that is not in use, and the record there, if any. The error is ErrHangs
// while an earlier call to the same disk has not returned, because that call may still change a file.
func (m *FS) examine(dir string) (*replica, record, error) {
	rec, err := Within(func() (record, error) { return readRecord(m.FS, dir) })
	old, ok := m.left.Load(dir)
	if errors.Is(err, ErrHangs) || ok && old.(*replica).id == rec.ID && old.(*replica).busy() {
		return nil, rec, ErrHangs
	}
	if slices.ContainsFunc(m.state.Load().live, func(r *replica) bool { return r.id == rec.ID }) {
		return newReplica(dir, 0), rec, nil // the directory is a copy of a live replica; ID 0 picks a new one
	}
	return newReplica(dir, rec.ID), rec, nil
}

// filler copies the files of the mirror to a replica. Each call to the replica's disk has a deadline.
type filler struct {
	m      *FS
	r      *replica
	have   map[string]bool // the paths that were created; true for directories
	buffer []byte
}

// fill copies the mirror's files to r, whose epoch record is rec, and then calls done while writes are still blocked.
// The directory's old contents stay intact until the new copy is complete.
func (m *FS) fill(ctx context.Context, r *replica, rec record, done func() error) (err error) {
	f := filler{m, r, make(map[string]bool), make([]byte, chunk)}
	if err := f.clean(); err != nil {
		return err
	}
	// Write the record first, or the files could be mistaken for a standalone store.
	if rec.ID != r.id && (rec.ID != 0 || rec.Epoch == 0) {
		if err := r.within(func() error { return writeRecord(m.FS, r.dir, record{ID: r.id}) }); err != nil {
			return err
		}
	}
	defer func() {
		// Stop tracking changed files.
		m.takeChanged(nil)
		if !errors.Is(err, ErrHangs) {
			_ = f.clean() // the next fill removes what is left
		}
	}()
	for range 2 { // the second pass copies what was written during the first, which may take long
		if err := f.pass(ctx); err != nil {
			return err
		}
	}
	m.gate.Lock()
	defer m.gate.Unlock()
	if err := f.pass(ctx); err != nil {
		return err
	}
	if err := f.install(); err != nil {
		return err
	}
	return done()
}

func (m *FS) takeChanged(next map[string]bool) map[string]bool {
	m.names.Lock()
	defer m.names.Unlock()
	changed := m.changed
	m.changed = next
	return changed
}

func (f *filler) clean() error {
	return f.r.within(func() (err error) {
		for _, part := range f.m.parts {
			err = cmp.Or(err, f.m.FS.RemoveAll(f.r.dir+part+nextSuffix), f.m.FS.RemoveAll(f.r.dir+part+oldSuffix))
		}
		return err
	})
}

// errVanished means that a file was removed while it was being copied.
var errVanished = errors.New("the file was removed")

func sourceError(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return errVanished
	}
	return err
}

// pass copies the files that are new or have changed since the last pass, and removes those that are gone.
func (f *filler) pass(ctx context.Context) error {
	changed, seen := f.m.takeChanged(make(map[string]bool)), make(map[string]bool)
	for _, part := range f.m.parts {
		err := f.visit(ctx, f.m.root+part, f.r.dir+part+nextSuffix, changed, seen)
		// Only the main directory must exist; its siblings are optional.
		if err != nil && (part == "" || !errors.Is(err, errVanished)) {
			return err
		}
	}
	for path := range f.have {
		if !seen[path] {
			delete(f.have, path)
			if err := f.r.within(func() error { return f.m.FS.RemoveAll(path) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// visit recursively copies the mirror's file or directory name to the path to. It skips files that an earlier pass
// copied and that are not in changed, and records the paths that it keeps in seen.
func (f *filler) visit(ctx context.Context, name, to string, changed, seen map[string]bool) (err error) {
	defer func() { seen[to] = err == nil }()
	if isDir, ok := f.have[to]; ok && !isDir && !changed[name] {
		return nil
	}
	info, err := f.m.Stat(name)
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return sourceError(err)
	}
	f.have[to] = info.IsDir()
	if !info.IsDir() {
		return f.copyFile(name, to, info.Size())
	}
	names, err := f.m.List(name)
	if err = cmp.Or(sourceError(err), f.r.within(func() error { return f.m.FS.MkdirAll(to, 0o700) })); err != nil {
		return err
	}
	for _, base := range names {
		err := f.visit(ctx, f.m.PathJoin(name, base), f.m.PathJoin(to, base), changed, seen)
		if err != nil && !errors.Is(err, errVanished) {
			return err
		}
	}
	return nil
}

var errDiffers = errors.New("the files differ")

// copyFile links the replica's old file if that has the right content, and copies the file otherwise.
func (f *filler) copyFile(name, to string, size int64) error {
	fsys, old := f.m.FS, f.m.pathIn(f.r, name)
	theirs := make([]byte, min(size, chunk))
	err := f.stream(name, size, func() (vfs.File, error) {
		if info, err := fsys.Stat(old); err != nil || info.Size() != size || size == 0 {
			return nil, errDiffers
		}
		return fsys.Open(old)
	}, func(c vfs.File, p []byte, off int64) error {
		if n, _ := c.ReadAt(theirs[:len(p)], off); !bytes.Equal(p, theirs[:n]) {
			return errDiffers
		}
		return nil
	})
	if err == nil {
		err = f.r.within(func() error { return fsys.Link(old, to) })
	}
	if err == nil || errors.Is(err, ErrHangs) {
		return err
	}
	return f.stream(name, size, func() (vfs.File, error) {
		if u, err := fsys.GetDiskUsage(fsys.PathDir(to)); err == nil && u.AvailBytes < uint64(size)+spareBytes {
			return nil, syscall.ENOSPC
		}
		return fsys.Create(to, vfs.WriteCategoryUnspecified) // this replaces a link, and does not write through it
	}, func(c vfs.File, p []byte, off int64) error {
		if _, err := c.WriteAt(p, off); err != nil || (off+chunk)%syncEvery != 0 {
			return err
		}
		return c.SyncData()
	})
}

// stream opens a file of the replica, calls use with each chunk of the mirror's file, and syncs the replica's file.
func (f *filler) stream(
	name string, size int64, open func() (vfs.File, error), use func(c vfs.File, p []byte, off int64) error,
) (err error) {
	var c vfs.File
	if err := f.r.within(func() (err error) { c, err = handle(f.r, &c, open); return err }); err != nil {
		return err
	}
	// The file is opened only if it has content: closing a lock file would release the lock.
	source := f.m.newFile(name, func(path string) (vfs.File, error) { return f.m.FS.Open(path) })
	defer source.Close()
	for off := int64(0); off < size && err == nil; off += chunk {
		n, failure := source.ReadAt(f.buffer[:min(chunk, size-off)], off)
		if err = sourceError(failure); err == nil || errors.Is(err, io.EOF) {
			err = f.r.within(func() error { return use(c, f.buffer[:n], off) })
		}
	}
	if errors.Is(err, ErrHangs) {
		return err
	}
	failure := err
	return f.r.within(func() error {
		defer f.r.release(&c)
		if failure != nil {
			return failure
		}
		return c.Sync()
	})
}

// install replaces the old directories with the new ones.
func (f *filler) install() error {
	return f.r.within(func() error {
		for path, isDir := range f.have {
			if isDir {
				if err := syncDir(f.m.FS, path); err != nil {
					return err
				}
			}
		}
		for _, part := range f.m.parts {
			dir := f.r.dir + part
			if err := f.m.FS.Rename(dir, dir+oldSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			if f.have[dir+nextSuffix] {
				if err := f.m.FS.Rename(dir+nextSuffix, dir); err != nil {
					return err
				}
			}
		}
		return syncDir(f.m.FS, f.m.PathDir(f.r.dir))
	})
}
