package volumemirror_test

import (
	"io"
	"io/fs"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

const pageSize = 4096

// content is the state of a file. Its pages never change, so that copies can share them.
type content struct {
	pages map[int64]*[pageSize]byte
	size  int64
}

func (c content) clone() content { return content{maps.Clone(c.pages), c.size} }

func (c content) page(n int64) (p [pageSize]byte) {
	if c.pages[n] != nil {
		p = *c.pages[n]
	}
	return p
}

func (c *content) write(data []byte, offset int64) {
	for len(data) > 0 {
		p := c.page(offset / pageSize)
		n := copy(p[offset%pageSize:], data)
		c.pages[offset/pageSize] = &p
		data, offset = data[n:], offset+int64(n)
		c.size = max(c.size, offset)
	}
}

func (c *content) punch(from, to int64) {
	for n := range c.pages {
		if first, last := max(from-n*pageSize, 0), min(to-n*pageSize, pageSize); last-first == pageSize {
			delete(c.pages, n)
		} else if first < last {
			p := c.page(n)
			clear(p[first:last])
			c.pages[n] = &p
		}
	}
}

func (c *content) truncate(size int64) {
	c.punch(size, math.MaxInt64)
	c.size = size
}

type inode struct {
	cached, durable content
	bad             map[int64]bool // pages that cannot be read until they are written
}

func newInode(c content) *inode { return &inode{c.clone(), c.clone(), map[int64]bool{}} }

// disk is a file system with a page cache, in virtual time.
type disk struct {
	mu             sync.Mutex
	names, durable map[string]*inode
	fault          syscall.Errno // EIO, EROFS, ENOSPC or 0
	hung           bool
	process        int   // only the newest mount works
	read           int64 // bytes
}

func (d *disk) do(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

// snapshot returns what a backup of the running host would have.
func (d *disk) snapshot() map[string]content {
	all := map[string]content{}
	d.do(func() {
		for path, f := range d.names {
			all[path] = f.cached.clone()
		}
	})
	return all
}

func (d *disk) restore(all map[string]content) {
	d.do(func() {
		d.names, d.fault, d.hung = map[string]*inode{}, 0, false
		for path, c := range all {
			d.names[path] = newInode(c)
		}
		d.durable = maps.Clone(d.names)
	})
}

// losePower keeps a random part of what was not synced.
func (d *disk) losePower(random *rand.Rand) {
	all, share := map[string]content{}, random.IntN(3)
	kept := func() bool { return random.IntN(2) < share }
	d.do(func() {
		if kept() {
			d.durable = d.names
		}
		for path, f := range d.durable {
			c := f.durable.clone()
			for n, p := range f.cached.pages {
				if kept() {
					c.pages[n] = p
				}
			}
			if kept() {
				c.size = f.cached.size
			}
			c.truncate(c.size)
			all[path] = c
		}
	})
	d.restore(all)
}

// mount is one process's access to a disk.
type mount struct {
	*disk
	id int
}

// remount cuts the previous process off.
func (d *disk) remount() (m mount) {
	d.do(func() {
		d.process++
		m = mount{d, d.process}
	})
	return m
}

// The kinds of access. A dead disk still responds from its cache of names and sizes.
const (
	cachedAccess = iota
	readAccess
	writeAccess
)

func (m mount) access(kind int, f func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.hung && m.id == m.process && kind > cachedAccess {
		m.mu.Unlock()
		time.Sleep(time.Second)
		m.mu.Lock()
	}
	switch {
	case m.id != m.process:
		return fs.ErrClosed
	case m.fault == syscall.EIO && kind >= readAccess, m.fault == syscall.EROFS && kind == writeAccess:
		return m.fault
	}
	return f()
}

func (m mount) change(f func()) error {
	return m.access(writeAccess, func() error {
		f()
		return nil
	})
}

// syncTime is long, so that many faults strike during a sync.
func syncTime() time.Duration { return rand.N(200 * time.Millisecond) }

func (m mount) Open(path string, flag int) (volumemirror.File, error) {
	f := &file{mount: m}
	return f, m.access(cachedAccess, func() error {
		if m.names[path] == nil && flag&os.O_CREATE != 0 || flag&os.O_TRUNC != 0 {
			if m.fault != 0 {
				return m.fault
			}
			m.names[path] = newInode(content{pages: map[int64]*[pageSize]byte{}})
		}
		if f.inode = m.names[path]; f.inode == nil {
			return syscall.ENOENT
		}
		return nil
	})
}

func (m mount) List(dir string) (names []string, _ error) {
	err := m.access(cachedAccess, func() error {
		for path := range m.names {
			if filepath.Dir(path) == dir {
				names = append(names, filepath.Base(path))
			}
		}
		return nil
	})
	return names, err
}

func (m mount) Rename(from, to string) error {
	return m.change(func() {
		m.names[to] = m.names[from]
		delete(m.names, from)
	})
}

func (m mount) Remove(path string) error { return m.change(func() { delete(m.names, path) }) }

func (m mount) SyncDir(dir string) error {
	time.Sleep(syncTime())
	return m.change(func() {
		maps.DeleteFunc(m.durable, func(path string, _ *inode) bool { return filepath.Dir(path) == dir })
		for path, f := range m.names {
			if filepath.Dir(path) == dir {
				m.durable[path] = f
			}
		}
	})
}

type file struct {
	mount mount
	*inode
}

func (*file) Close() error { return nil }
func (*file) DropCache()   {}

func (f *file) ReadAt(p []byte, offset int64) (n int, _ error) {
	err := f.mount.access(readAccess, func() error {
		for want := int(min(int64(len(p)), f.cached.size-offset)); n < want; {
			at := offset + int64(n)
			if f.bad[at/pageSize] {
				return syscall.EIO
			}
			page := f.cached.page(at / pageSize)
			n += copy(p[n:want], page[at%pageSize:])
		}
		f.mount.read += int64(n)
		if n < len(p) {
			return io.EOF
		}
		return nil
	})
	return n, err
}

func (f *file) WriteAt(p []byte, offset int64) (n int, _ error) {
	err := f.mount.access(writeAccess, func() error {
		for n < len(p) {
			at := offset + int64(n)
			if f.mount.fault == syscall.ENOSPC && f.cached.pages[at/pageSize] == nil {
				return syscall.ENOSPC
			}
			part := p[n:min(len(p), n+pageSize-int(at%pageSize))]
			f.cached.write(part, at)
			delete(f.bad, at/pageSize)
			n += len(part)
		}
		return nil
	})
	return n, err
}

func (f *file) Truncate(size int64) error { return f.mount.change(func() { f.cached.truncate(size) }) }

func (f *file) PunchHole(offset, length int64) error {
	return f.mount.change(func() { f.cached.punch(offset, offset+length) })
}

// SyncData promises nothing about writes that arrive meanwhile.
func (f *file) SyncData() error {
	var before content
	f.mount.do(func() { before = f.cached.clone() })
	time.Sleep(syncTime())
	return f.mount.change(func() { f.durable = before })
}

func (f *file) Size() (size int64, _ error) {
	err := f.mount.access(cachedAccess, func() error {
		size = f.cached.size
		return nil
	})
	return size, err
}

func (f *file) NextData(offset int64) (int64, error) {
	next := int64(math.MaxInt64)
	f.mount.do(func() {
		for n := range f.cached.pages {
			if (n+1)*pageSize > offset {
				next = min(next, max(offset, n*pageSize))
			}
		}
	})
	return next, nil
}
