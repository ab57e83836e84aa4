package volumeio

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/hypervisor/nbd"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

const (
	maxExports      = 512 // for one volume: its guest and a tool may each have 200 layers open
	activateTimeout = time.Minute
)

// export is a file of a mirrored volume, as one NBD client sees it. It implements nbd.Writable.
type export struct {
	helper                *helper
	account, volume, name string
	conn                  *net.UnixConn
	done                  chan struct{}

	// set never changes once it is known, so a guest cannot go on after its volume has been elsewhere. For a VM that is
	// migrating here it is nil until the first write, and reads go to file.
	set  atomic.Pointer[volumemirror.Set]
	file *os.File
}

func (h *helper) export(ctx context.Context, m *message, set *volumemirror.Set) error {
	if err := h.awaitGoneClients(ctx, m.Volume); err != nil {
		return err
	}
	file, err := os.Open(filepath.Join(m.Files.Dir, m.Name))
	if err != nil {
		return err
	}
	conn, err := net.FileConn(m.socket)
	if err != nil {
		return errors.Join(err, file.Close())
	}
	e := &export{
		helper: h, account: m.Account, volume: m.Volume, name: m.Name, file: file,
		conn: conn.(*net.UnixConn), done: make(chan struct{}),
	}
	e.set.Store(set)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.exports[e] = true
	go func() {
		defer file.Close()
		defer close(e.done)
		_ = nbd.Transmit(context.Background(), conn, e) // the client reconnects or reports the error
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.exports, e)
	}()
	return nil
}

// awaitGoneClients waits for the last writes of the volume's clients that have died. They would otherwise change a file
// after the next client has read its metadata.
func (h *helper) awaitGoneClients(ctx context.Context, volume string) error {
	var all []*export
	h.mu.Lock()
	for e := range h.exports {
		if e.volume == volume {
			all = append(all, e)
		}
	}
	h.mu.Unlock()
	if len(all) >= maxExports {
		return fmt.Errorf("volumeio: %s has too many connections", volume)
	}
	for _, e := range all {
		if !e.clientGone() {
			continue
		}
		select {
		case <-e.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (e *export) clientGone() bool {
	poll := make([]unix.PollFd, 1)
	raw, err := e.conn.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			poll[0].Fd = int32(fd)
			_, _ = unix.Poll(poll, 0) // is interrupted only if there is no event
		})
	}
	return err != nil || poll[0].Revents&unix.POLLHUP != 0
}

// Size returns a size larger than any layer needs, because an NBD export cannot grow.
func (*export) Size() int64 { return 1 << 47 }

// Extent reports the whole range as data; the file format knows where the holes are.
func (*export) Extent(_ context.Context, _, limit int64) (int64, bool, error) {
	return limit, true, nil
}

func (e *export) Read(_ context.Context, p []byte, offset int64) error {
	if set := e.bound(); set != nil {
		return set.Read(e.name, p, offset)
	}
	n, err := e.file.ReadAt(p, offset)
	clear(p[n:])
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (e *export) Write(ctx context.Context, offsets []int64, buffers [][]byte) error {
	return e.change(ctx, func(set *volumemirror.Set) error { return set.Write(ctx, e.name, offsets, buffers) })
}

// Trim punches a hole.
func (e *export) Trim(ctx context.Context, offset, length int64) error {
	return e.change(ctx, func(set *volumemirror.Set) error { return set.Zero(ctx, e.name, offset, length) })
}

// Flush syncs the volume on both hosts.
func (e *export) Flush(ctx context.Context) error {
	return e.change(ctx, func(set *volumemirror.Set) error { return set.Flush(ctx) })
}

// bound returns the export's set, or nil if the server has not finished opening the volume.
func (e *export) bound() *volumemirror.Set {
	if e.set.Load() == nil {
		if r := e.helper.roleOf(e.volume); r.isOpen() && r.set.Status().Connected {
			e.set.CompareAndSwap(nil, r.set)
		}
	}
	return e.set.Load()
}

func (e *export) change(ctx context.Context, f func(*volumemirror.Set) error) error {
	if set := e.bound(); set != nil {
		return f(set)
	}
	ctx, cancel := context.WithTimeout(ctx, activateTimeout)
	defer cancel()
	if err := e.helper.ask(ctx, opActivate, e.account, e.volume); err != nil {
		return err
	}
	r := e.helper.roleOf(e.volume)
	if !r.isOpen() {
		return volumemirror.ErrClosed
	}
	e.set.CompareAndSwap(nil, r.set)
	return f(e.set.Load())
}
