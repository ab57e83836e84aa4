package blob

import (
	"container/list"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// handles keeps segment files open for reading. It closes unused ones if there are more than max. A file in use stays
// open even if it is removed, so readers are not affected.
type handles struct {
	max  int
	open func(uint32) (vfs.File, error)

	opening sync.RWMutex // keeps a concurrent open from re-adding a removed segment; locked before mu

	mu     sync.Mutex
	m      map[uint32]*handle
	idle   list.List // holds *handle, least recently used first
	closed bool
}

type handle struct {
	file   vfs.File
	number uint32
	refs   int
	gone   bool          // removed from the map; close it when it is no longer used
	elem   *list.Element // set while the handle is idle

	mu      sync.Mutex
	readers map[extent]int // open readers of each region
}

// pin adds n to a region's reader count. Reclaim does not free a region that has readers.
func (h *handle) pin(p place, n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.readers[p.extent()] += n; h.readers[p.extent()] == 0 {
		delete(h.readers, p.extent())
	}
}

// pinned returns the regions that have readers.
func (h *handle) pinned() []extent {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Keys(h.readers))
}

func newHandles(max int, open func(uint32) (vfs.File, error)) *handles {
	return &handles{max: max, open: open, m: make(map[uint32]*handle)}
}

// acquire returns the handle of a segment. The caller must release it with put.
func (c *handles) acquire(n uint32) (*handle, error) {
	c.opening.RLock()
	defer c.opening.RUnlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	var f vfs.File
	if !c.closed && c.m[n] == nil {
		c.mu.Unlock() // a disk that hangs must not block put
		var err error
		f, err = c.open(n)
		c.mu.Lock()
		if err != nil {
			return nil, err
		}
	}
	h := c.m[n]
	// While mu was released, the cache was closed or another goroutine opened the file.
	if f != nil && (c.closed || h != nil) {
		_ = f.Close()
	}
	if c.closed {
		return nil, ErrClosed
	}
	if h == nil {
		h = &handle{file: f, number: n, readers: make(map[extent]int)}
		c.m[n] = h
		for len(c.m) > c.max && c.idle.Len() > 0 {
			c.forget(c.idle.Front().Value.(*handle))
		}
	}
	if h.elem != nil {
		c.idle.Remove(h.elem)
		h.elem = nil
	}
	h.refs++
	return h, nil
}

// put releases a handle.
func (c *handles) put(h *handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.refs--
	switch {
	case h.refs > 0:
	case h.gone:
		c.mu.Unlock() // closing a removed file frees its space, and so may wait for the disk
		_ = h.file.Close()
		c.mu.Lock()
	default:
		h.elem = c.idle.PushBack(h)
		if len(c.m) > c.max {
			c.forget(c.idle.Front().Value.(*handle))
		}
	}
}

// forget removes h from the map. It closes the file, or leaves this to the last put if the file is in use. The caller
// must hold mu.
func (c *handles) forget(h *handle) {
	delete(c.m, h.number)
	h.gone = true
	if h.elem != nil {
		c.idle.Remove(h.elem)
		h.elem = nil
	}
	if h.refs == 0 {
		_ = h.file.Close()
	}
}

// remove drops the handle of a segment whose file was removed.
func (c *handles) remove(n uint32) {
	c.opening.Lock()
	defer c.opening.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if h := c.m[n]; h != nil {
		c.forget(h)
	}
}

func (c *handles) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, h := range c.m {
		c.forget(h)
	}
}
