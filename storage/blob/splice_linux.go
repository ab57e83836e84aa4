package blob

import (
	"context"
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// This file sends blobs to sockets without copying them, but still verifies them.
//
// First, a run of blocks is spliced from the segment file into a pipe. The pipe then refers to the pages in the page cache.
// As long as it does, they cannot be evicted and read again from disk, and nothing writes to the pages of committed blobs.
// Then the same range is read and verified, which uses the same pages. Only after that the pipe is sent to the socket. So
// the data that is sent is the data that was verified, whatever happens on the disk. But if another program overwrites a
// segment, it also changes the pages that a socket has not sent yet.

// pipeSize is enough for a run of blocks. A block may need one page more than its size, because it does not begin at the
// start of a page.
const pipeSize = 1 << 20

// maxPipes is the maximum number of pipes of a device. A reader keeps its pipe until the client has received the data.
// Further readers copy the data.
const maxPipes = 32

// pipe is a pipe of pipeSize bytes.
type pipe struct{ r, w int }

func newPipe() (*pipe, error) {
	var fd [2]int
	if err := unix.Pipe2(fd[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return nil, err
	}
	p := &pipe{r: fd[0], w: fd[1]}
	size, err := unix.FcntlInt(uintptr(p.w), unix.F_SETPIPE_SZ, pipeSize)
	if err == nil && size < pipeSize {
		err = errNoSplice
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *pipe) close() {
	_ = unix.Close(p.r)
	_ = unix.Close(p.w)
}

// pipes has the pipes of a device, for reuse.
type pipes struct {
	mu     sync.Mutex
	free   []*pipe // empty pipes
	count  int     // number of pipes, free and in use
	closed bool
}

// get returns an empty pipe, or nil if none is available.
func (s *pipes) get() *pipe {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.free); n > 0 {
		p := s.free[n-1]
		s.free = s.free[:n-1]
		return p
	}
	if s.closed || s.count >= maxPipes {
		return nil
	}
	p, err := newPipe()
	if err != nil { // no more file descriptors, or the limit for pipes of unprivileged users is reached
		return nil
	}
	s.count++
	return p
}

// put returns a pipe for reuse. If the pipe is not empty, it is closed.
func (s *pipes) put(p *pipe, empty bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if empty && !s.closed && len(s.free) < maxIdlePipes {
		s.free = append(s.free, p)
		return
	}
	s.count--
	p.close()
}

// maxIdlePipes is the maximum number of unused pipes to keep.
const maxIdlePipes = 8

func (s *pipes) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, p := range s.free {
		p.close()
	}
	s.count -= len(s.free)
	s.free = nil
}

// splice sends a range through a pipe, and returns how many bytes were written. If the error is errNoSplice, the caller must
// copy the rest.
func (r *Reader) splice(ctx context.Context, w PipeWriter, off, n int64) (sent int64, err error) {
	if r.closed.Load() {
		return 0, ErrClosed
	}
	fd := r.h.file.Fd()
	if fd == vfs.InvalidFd {
		return 0, errNoSplice
	}
	pipe := r.d.pipes.get()
	if pipe == nil {
		return 0, errNoSplice
	}
	empty := true
	defer func() { r.d.pipes.put(pipe, empty) }()
	for n > 0 {
		if err := ctx.Err(); err != nil {
			return sent, err
		}
		block := off / blockSize
		length := min((block+maxRun)*blockSize-off, n)
		empty = false
		if err := r.fill(pipe, int(fd), off, length); err != nil {
			return sent, err
		}
		good, damage := r.inspect(off, length)
		if good > 0 {
			k, err := w.WritePipe(pipe.r, int(good))
			sent += int64(k)
			if err != nil {
				return sent, err
			}
		}
		if damage != nil {
			return sent, damage
		}
		empty = true
		off += length
		n -= length
	}
	return sent, nil
}

// fill splices the data of a range into the pipe, block by block.
func (r *Reader) fill(p *pipe, fd int, off, n int64) error {
	for n > 0 {
		block, in := off/blockSize, off%blockSize
		at := r.place.body() + block*stride + in
		k, err := unix.Splice(fd, &at, p.w, nil, int(min(blockSize-in, n)), unix.SPLICE_F_NONBLOCK)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil || k <= 0 {
			return errNoSplice // the copy will return the right error for the file
		}
		off += k
		n -= k
	}
	return nil
}

// inspectedBlocks is the number of blocks that inspect reads at once. The copy is not sent, so it should take little of the
// processor's cache.
const inspectedBlocks = 2

// inspect reads and verifies a run of blocks at most. It returns how many bytes of the range come before the first damage,
// and the damage.
func (r *Reader) inspect(off, n int64) (int64, error) {
	buf := r.d.bufs.getRun(wholeRun)
	defer r.d.bufs.put(buf)
	first, last := off/blockSize, (off+n-1)/blockSize
	for block := first; block <= last; {
		count := min(inspectedBlocks, int64(len(buf.p)/stride), last-block+1)
		length := min(count*stride, blocksLen(r.place.size)-block*stride)
		got, rerr := r.h.file.ReadAt(buf.p[:length], r.place.body()+block*stride)
		for i := range count {
			if _, err := r.verifyBlock(buf.p[:got], i, block+i, rerr); err != nil {
				return max((block+i)*blockSize-off, 0), err
			}
		}
		block += count
	}
	return n, nil
}
