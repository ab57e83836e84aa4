package mirrorfs

import (
	"cmp"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// below reports whether name is dir or in dir.
func below(name, dir string) bool {
	rest, ok := strings.CutPrefix(name, dir)
	return ok && (rest == "" || rest[0] == '/')
}

func (m *FS) inside(name string) bool {
	return slices.ContainsFunc(m.parts, func(part string) bool { return below(name, m.root+part) })
}

// pathIn translates a path in the mirror to the corresponding path in replica r.
func (m *FS) pathIn(r *replica, name string) string { return r.dir + name[len(m.root):] }

// markChanged records for Attach that a file has changed.
func (m *FS) markChanged(name string) {
	m.names.Lock()
	defer m.names.Unlock()
	if m.changed != nil {
		m.changed[name] = true
	}
}

// moved updates the names of open writers after a rename, or after a removal if to is empty.
func (m *FS) moved(from, to string) {
	m.names.Lock()
	defer m.names.Unlock()
	for f := range m.writers {
		if name := *f.name.Load(); name == from {
			f.name.Store(&to)
		} else if name == to || to == "" && below(name, from) {
			f.name.Store(new(""))
		}
	}
}

// change applies a namespace operation f, such as a rename or a removal, to every replica. from, if not empty, ceases
// to exist, and to, if not empty, begins to exist.
func (m *FS) change(from, to string, f func(*replica) error) error {
	m.gate.RLock()
	defer m.gate.RUnlock()
	err := m.all(false, f)
	m.markChanged(to)
	if err == nil && from != "" {
		m.moved(from, to)
	}
	return err
}

func (m *FS) openWriter(name string, repeatable bool, open func(*replica) (vfs.File, error)) (vfs.File, error) {
	f := m.newFile(name, func(path string) (vfs.File, error) {
		return m.FS.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	})
	m.gate.RLock()
	defer m.gate.RUnlock()
	defer m.markChanged(name)
	if err := m.all(repeatable, func(r *replica) error {
		_, err := handle(r, f, func() (vfs.File, error) { return open(r) })
		return err
	}); err != nil {
		return nil, cmp.Or(f.Close(), err)
	}
	m.names.Lock()
	defer m.names.Unlock()
	m.writers[f] = true
	return f, nil
}

// openReader opens a file in one replica. The other replicas open the file when they need it.
func (m *FS) openReader(name string, open func(path string) (vfs.File, error)) (vfs.File, error) {
	if !m.inside(name) {
		return open(name)
	}
	f := m.newFile(name, open)
	if _, err := first(m, func(r *replica, _ bool) (vfs.File, error) { return f.handleIn(r) }); err != nil {
		return nil, err
	}
	return f, nil
}

// Open implements vfs.FS.
func (m *FS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return m.openReader(name, func(path string) (vfs.File, error) { return m.FS.Open(path, o...) })
}

// OpenDir implements vfs.FS.
func (m *FS) OpenDir(name string) (vfs.File, error) {
	if name == m.PathDir(m.root) { // its disk may have failed, and MkdirAll syncs the parents of all replicas
		name = m.root
	}
	return m.openReader(name, m.FS.OpenDir)
}

// Create implements vfs.FS.
func (m *FS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if !m.inside(name) {
		return m.FS.Create(name, c)
	}
	return m.openWriter(name, true, func(r *replica) (vfs.File, error) { return m.FS.Create(m.pathIn(r, name), c) })
}

// OpenReadWrite implements vfs.FS.
func (m *FS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	if !m.inside(name) {
		return m.FS.OpenReadWrite(name, c, o...)
	}
	return m.openWriter(name, true,
		func(r *replica) (vfs.File, error) { return m.FS.OpenReadWrite(m.pathIn(r, name), c, o...) })
}

// ReuseForWrite implements vfs.FS, for names that are both inside or both outside the mirror.
func (m *FS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if !m.inside(to) {
		return m.FS.ReuseForWrite(from, to, c)
	}
	return m.openWriter(to, false,
		func(r *replica) (vfs.File, error) { return m.FS.ReuseForWrite(m.pathIn(r, from), m.pathIn(r, to), c) })
}

// Link implements vfs.FS.
func (m *FS) Link(from, to string) error {
	switch {
	case m.inside(from) && m.inside(to):
		return m.change("", to, func(r *replica) error { return m.FS.Link(m.pathIn(r, from), m.pathIn(r, to)) })
	case m.inside(to): // a link would reach only the replica on the same disk
		return vfs.Copy(m, from, to)
	case !m.inside(from):
		return m.FS.Link(from, to)
	}
	// The target is outside the mirror. Link from a replica on the same disk if there is one.
	for _, r := range m.state.Load().live {
		if below(to, m.PathDir(r.dir)) {
			return m.FS.Link(m.pathIn(r, from), to)
		}
	}
	return vfs.Copy(m, from, to)
}

// Rename implements vfs.FS, for files that are both inside or both outside the mirror.
func (m *FS) Rename(from, to string) error {
	if !m.inside(to) {
		return m.FS.Rename(from, to)
	}
	return m.change(from, to, func(r *replica) error { return m.FS.Rename(m.pathIn(r, from), m.pathIn(r, to)) })
}

// Remove implements vfs.FS.
func (m *FS) Remove(name string) error { return m.remove(name, m.FS.Remove) }

// RemoveAll implements vfs.FS.
func (m *FS) RemoveAll(name string) error { return m.remove(name, m.FS.RemoveAll) }

func (m *FS) remove(name string, remove func(string) error) error {
	if !m.inside(name) {
		return remove(name)
	}
	return m.change(name, "", func(r *replica) error { return remove(m.pathIn(r, name)) })
}

// MkdirAll implements vfs.FS.
func (m *FS) MkdirAll(name string, perm os.FileMode) error {
	if !m.inside(name) {
		return m.FS.MkdirAll(name, perm)
	}
	return m.change("", name, func(r *replica) error {
		if err := m.FS.MkdirAll(m.pathIn(r, name), perm); err != nil {
			return err
		}
		return syncDir(m.FS, m.PathDir(r.dir))
	})
}

// List implements vfs.FS.
func (m *FS) List(name string) ([]string, error) {
	if !m.inside(name) {
		return m.FS.List(name)
	}
	return first(m, func(r *replica, _ bool) ([]string, error) { return m.FS.List(m.pathIn(r, name)) })
}

// Stat implements vfs.FS.
func (m *FS) Stat(name string) (vfs.FileInfo, error) {
	if !m.inside(name) {
		return m.FS.Stat(name)
	}
	return first(m, func(r *replica, _ bool) (vfs.FileInfo, error) { return m.FS.Stat(m.pathIn(r, name)) })
}

// GetDiskUsage implements vfs.FS. It reports the free space that at least a quorum of replicas has. The database calls
// it regularly, so it also notices a replica that is gone although its open files still accept writes.
func (m *FS) GetDiskUsage(name string) (vfs.DiskUsage, error) {
	if !m.inside(name) {
		return m.FS.GetDiskUsage(name)
	}
	m.gate.RLock()
	defer m.gate.RUnlock()
	s := m.state.Load()
	results := make(chan vfs.DiskUsage, len(s.live))
	err := m.all(false, func(r *replica) error {
		u, err := m.FS.GetDiskUsage(m.pathIn(r, name))
		if err == nil {
			results <- u
		}
		return err
	})
	var found []vfs.DiskUsage
	for len(results) > 0 {
		found = append(found, <-results)
	}
	if err != nil || len(found) == 0 {
		return vfs.DiskUsage{}, cmp.Or(err, ErrNoQuorum)
	}
	slices.SortFunc(found, func(a, b vfs.DiskUsage) int { return cmp.Compare(b.AvailBytes, a.AvailBytes) })
	return found[min(len(found), s.quorum())-1], nil
}

// Lock implements vfs.FS. Replicas that are attached later are not locked.
func (m *FS) Lock(name string) (io.Closer, error) {
	if !m.inside(name) {
		return m.FS.Lock(name)
	}
	f := m.newFile(name, nil)
	if err := m.change("", name, func(r *replica) error {
		_, err := handle(r, f, func() (io.Closer, error) { return m.FS.Lock(m.pathIn(r, name)) })
		return err
	}); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Unwrap implements vfs.FS.
func (m *FS) Unwrap() vfs.FS { return m.FS }
