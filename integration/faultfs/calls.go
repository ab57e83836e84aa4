package faultfs

import (
	"sync"

	"github.com/hanwen/go-fuse/v2/fuse"
)

const (
	reads  = HangReads | FailReads
	writes = HangWrites | FailWrites
)

// faulty injects a Disk's current fault into FUSE requests. It ignores FUSE interrupts.
type faulty struct {
	fuse.RawFileSystem
	d *Disk
}

func (f faulty) openFlags() uint32 {
	if f.d.Cached {
		return fuse.FOPEN_KEEP_CACHE
	}
	return fuse.FOPEN_DIRECT_IO
}

func (f faulty) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	defer func() { out.OpenFlags = f.openFlags() }()
	return f.d.do(reads, func() fuse.Status { return f.RawFileSystem.Open(nil, in, out) })
}

func (f faulty) Create(_ <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	defer func() { out.OpenFlags = f.openFlags() }()
	return f.d.do(writes, func() fuse.Status { return f.RawFileSystem.Create(nil, in, name, out) })
}

func (f faulty) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (r fuse.ReadResult, s fuse.Status) {
	d := f.d
	d.mu.Lock()
	d.reads.Bytes += int64(in.Size)
	// A read that does not continue the previous one counts as a seek.
	if in.NodeId != d.file || in.Offset != d.end {
		d.reads.Seeks++
	}
	d.file, d.end = in.NodeId, in.Offset+uint64(in.Size)
	d.mu.Unlock()
	s = d.do(reads, func() fuse.Status { r, s = f.RawFileSystem.Read(nil, in, buf); return s })
	return r, s
}

func (f faulty) Writev(_ <-chan struct{}, in *fuse.WriteIn, data [][]byte) (n uint32, s fuse.Status) {
	s = f.d.do(writes, func() fuse.Status { n, s = f.RawFileSystem.Writev(nil, in, data); return s })
	return n, s
}

// CopyFileRange makes the kernel use Read and Write.
func (faulty) CopyFileRange(<-chan struct{}, *fuse.CopyFileRangeIn) (uint32, fuse.Status) {
	return 0, fuse.ENOSYS
}

func (f faulty) Lookup(_ <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	return f.d.do(reads, func() fuse.Status { return f.RawFileSystem.Lookup(nil, in, name, out) })
}

func (f faulty) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return f.d.do(reads, func() fuse.Status { return f.RawFileSystem.ReadDir(nil, in, out) })
}

func (f faulty) ReadDirPlus(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return f.d.do(reads, func() fuse.Status { return f.RawFileSystem.ReadDirPlus(nil, in, out) })
}

func (f faulty) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	return f.d.do(writes, func() fuse.Status { return f.RawFileSystem.SetAttr(nil, in, out) })
}

func (f faulty) Mknod(_ <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.d.do(writes, func() fuse.Status { return f.RawFileSystem.Mknod(nil, in, name, out) })
}

func (f faulty) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.d.do(writes, func() fuse.Status { return f.RawFileSystem.Mkdir(nil, in, name, out) })
}

func (f faulty) Unlink(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.d.do(writes, func() fuse.Status { return f.RawFileSystem.Unlink(nil, in, name) })
}

func (f faulty) Rmdir(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.d.do(writes, func() fuse.Status { return f.RawFileSystem.Rmdir(nil, in, name) })
}

func (f faulty) Rename(_ <-chan struct{}, in *fuse.RenameIn, from string, to string) fuse.Status {
	return f.d.do(writes, func() fuse.Status { return f.RawFileSystem.Rename(nil, in, from, to) })
}

func (f faulty) Link(_ <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.d.do(writes, func() fuse.Status { return f.RawFileSystem.Link(nil, in, name, out) })
}

func (f faulty) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return f.d.do(writes, func() fuse.Status { return f.RawFileSystem.Fsync(nil, in) })
}

func (f faulty) FsyncDir(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return f.d.do(writes, func() fuse.Status { return f.RawFileSystem.FsyncDir(nil, in) })
}

func (f faulty) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	return f.d.do(writes, func() fuse.Status { return f.RawFileSystem.Fallocate(nil, in) })
}

// hardLinks keeps a file reachable while one of its names is removed. The loopback of go-fuse 2.12 reaches a file by
// any of its names, and returns ENOENT if that name has just gone.
type hardLinks struct {
	fuse.RawFileSystem
	removing sync.RWMutex
}

func (h *hardLinks) Unlink(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	h.removing.Lock()
	defer h.removing.Unlock()
	return h.RawFileSystem.Unlink(cancel, in, name)
}

func (h *hardLinks) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	h.removing.RLock()
	defer h.removing.RUnlock()
	return h.RawFileSystem.Open(cancel, in, out)
}

func (h *hardLinks) GetAttr(cancel <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	h.removing.RLock()
	defer h.removing.RUnlock()
	return h.RawFileSystem.GetAttr(cancel, in, out)
}
