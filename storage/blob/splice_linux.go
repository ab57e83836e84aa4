//go:build !portable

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
// First, a run of blocks is spliced into a pipe. The pipe then refers to the pages in the page cache. As long as it
// does, they cannot be evicted and read again from disk, and nothing writes to the pages of committed blobs. Then the
// same pages are verified through a mapping of the file. Only after that the pipe is sent to the socket. So the data
// that is sent is the data that was verified, whatever happens on the disk. But if another program overwrites a
// segment, it also changes the pages that a socket has not sent yet.

// pipeSize is the most that Linux allows unprivileged users by default.
const pipeSize = 1 << 20

// pipeRun returns the number of blocks that fit into a pipe. A block needs one page more than its size, because it does
// not begin at the start of a page.
func pipeRun() int64 { return pipeSize / (blockSize + int64(unix.Getpagesize())) }

// maxPipes is the maximum number of pipes of a device. A reader keeps its pipe until the client has received the data.
// Further readers copy the data.
const maxPipes = 32

// maxResident is the maximum number of readers that keep a part of their mapping resident while they wait for their
// clients.
const maxResident = 4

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

// pipes holds the pipes of a device, for reuse.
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

func (s *pipes) inUse() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count - len(s.free)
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

// splice sends a range through a pipe, and returns how many bytes were written. If the error is errNoSplice, the caller
// must copy the rest. Corruption also yields errNoSplice; the copy then detects and reports it.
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
	m, err := mapRange(int(fd), r.place.body(), blocksLen(r.place.size))
	if err != nil {
		r.d.pipes.put(pipe, true)
		return 0, errNoSplice
	}
	empty, hung := true, false
	release := func() {
		m.close()
		r.d.pipes.put(pipe, empty)
	}
	defer func() {
		// A hung read still uses the pipe and the mapping. run calls release when that read returns.
		if !hung {
			release()
		}
	}()
	for sent < n {
		if err := ctx.Err(); err != nil {
			return sent, err
		}
		from := off + sent
		length := min(pipeRun()*blockSize-from%blockSize, n-sent)
		empty = false
		if err := r.d.run(reading, func() error { return r.fill(pipe, m, from, length) }, release); err != nil {
			hung = errors.Is(err, ErrHung)
			return sent, err
		}
		k, err := w.WritePipe(pipe.r, int(length))
		sent += int64(k)
		if err != nil {
			return sent, err
		}
		empty = true
	}
	return sent, nil
}

// fill puts length bytes of the blob data into the empty pipe, from offset off on, and verifies them. The error is
// errNoSplice.
func (r *Reader) fill(pipe *pipe, m *mapping, off, length int64) error {
	// Register the call with the hung-disk watchdog.
	defer r.d.reads.begin().end()
	block, skip := off/blockSize, off%blockSize
	count := blocksOf(skip + length)
	start, end := block*stride, min((block+count)*stride, int64(len(m.data)))
	run := m.data[start:end]
	var ok bool
	cached := m.cached(end - 1)
	if cached {
		ok = pipe.fillFromMemory(run, skip, length)
	} else { // splice from the file, so that the run does not count toward RSS during the disk wait
		ok = pipe.fillFromFile(int(r.h.file.Fd()), r.place.body()+start, skip, length)
	}
	if !cached || length < count*blockSize { // the pipe may lack pages of the first and the last block
		m.load(start, end)
	}
	ok = ok && m.guard(func() bool { return intact(run, r.seed, block) == count })
	m.release(end, r.d.pipes.inUse() > maxResident)
	if !ok {
		return errNoSplice
	}
	return nil
}

// fillFromMemory puts n bytes of the data in a run of blocks into the empty pipe, beginning at skip. It reports whether
// all are there.
func (p *pipe) fillFromMemory(run []byte, skip, n int64) bool {
	pieces := make([]unix.Iovec, 0, pipeSize/blockSize)
	for at, left := int64(0), n; left > 0; at, skip = at+stride, 0 {
		k := min(blockSize-skip, left)
		piece := unix.Iovec{Base: &run[at+skip]}
		piece.SetLen(int(k))
		pieces = append(pieces, piece)
		left -= k
	}
	k, err := unix.Vmsplice(p.w, pieces, unix.SPLICE_F_NONBLOCK)
	return err == nil && int64(k) == n
}

// fillFromFile is fillFromMemory for the run at an offset of a file. It takes a call for each block.
func (p *pipe) fillFromFile(fd int, run, skip, n int64) bool {
	for done := skip; done < skip+n; {
		at := run + done/blockSize*stride + done%blockSize
		k, err := unix.Splice(fd, &at, p.w, nil, int(min(blockSize-done%blockSize, skip+n-done)),
			unix.SPLICE_F_NONBLOCK)
		if err != nil || k <= 0 {
			return false
		}
		done += int64(k) // an int on 32-bit CPUs
	}
	return true
}
