package image

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// Device provides random access to a disk's content, as a guest would see it. qemu-nbd reads and writes the files;
// Device is its client (https://github.com/NetworkBlockDevice/nbd/blob/master/doc/proto.md). It is not safe for
// concurrent use.
type Device struct {
	conn  net.Conn
	size  int64
	done  chan error // receives the result of qemu-nbd
	abort func()     // kills qemu-nbd after rbdTimeout; nil for files
}

// NBD protocol constants.
const (
	nbdFixedNoZeroes = 3
	nbdOptExportName = 1
	nbdRequestMagic  = 0x25609513
	nbdReplyMagic    = 0x67446698

	nbdRead       = 0
	nbdWrite      = 1
	nbdDisconnect = 2
	nbdFlush      = 3
)

// Open opens a disk, for writing unless it is ReadOnly. It fails if a VM writes to one of its files. The device
// fails once ctx is done.
func Open(ctx context.Context, d *hypervisor.Disk) (*Device, error) {
	dir, err := os.MkdirTemp("", "nbd") // not beside the disk: the path of a socket has at most 107 bytes
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, "s")})
	if err != nil {
		return nil, err
	}
	dev := &Device{done: make(chan error, 1)}
	// The connection waits in the listen backlog until qemu-nbd accepts it.
	if dev.conn, err = net.Dial("unix", listener.Addr().String()); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	ctx, stop := context.WithCancel(ctx)
	serve := serveFiles
	if d.RBD != nil {
		serve, dev.abort = serveRBD, stop
	}
	go func() {
		defer stop()
		dev.done <- serve(ctx, d, listener)
	}()
	if err := dev.handshake(); err != nil {
		defer time.AfterFunc(time.Second, stop).Stop() // qemu-nbd has this long to report the reason
		return nil, fmt.Errorf("open %s: %w", d.Path, errors.Join(err, dev.conn.Close(), <-dev.done))
	}
	return dev, nil
}

func serveFiles(ctx context.Context, d *hypervisor.Disk, listener *net.UnixListener) error {
	t := newTool(d.Key)
	t.command.Listener = listener
	args := []string{"--cache=writeback"}
	if d.ReadOnly {
		args = append(args, "--read-only", t.readOnlyDisk(d))
	} else {
		args = append(args, t.disk(d, d.Path))
	}
	return t.run(ctx, "qemu-nbd", args...)
}

// limit starts the timeout of a step, and returns the function that stops it.
func (d *Device) limit() (stop func() bool) {
	if d.abort == nil {
		return func() bool { return true }
	}
	return time.AfterFunc(rbdTimeout, d.abort).Stop
}

// Size returns the size of the disk in bytes.
func (d *Device) Size() int64 { return d.size }

func (d *Device) handshake() error {
	defer d.limit()()
	be := binary.BigEndian
	var greeting [18]byte
	if _, err := io.ReadFull(d.conn, greeting[:]); err != nil {
		return err
	}
	option := append(be.AppendUint32(nil, nbdFixedNoZeroes), "IHAVEOPT"...)
	// A name of length 0 selects the default export.
	if _, err := d.conn.Write(be.AppendUint32(be.AppendUint32(option, nbdOptExportName), 0)); err != nil {
		return err
	}
	// The reply is the export's size and two bytes of flags.
	var export [10]byte
	_, err := io.ReadFull(d.conn, export[:])
	d.size = int64(be.Uint64(export[:]))
	return err
}

// request sends a command and reads its reply. p holds the data to write, or receives the data read.
func (d *Device) request(command uint16, p []byte, offset int64) error {
	defer d.limit()()
	be := binary.BigEndian
	var head [28]byte
	be.PutUint32(head[0:], nbdRequestMagic)
	be.PutUint16(head[6:], command)
	be.PutUint64(head[16:], uint64(offset))
	be.PutUint32(head[24:], uint32(len(p)))
	out := net.Buffers{head[:]}
	if command == nbdWrite {
		out = append(out, p)
	}
	if _, err := out.WriteTo(d.conn); err != nil || command == nbdDisconnect {
		return err
	}
	var reply [16]byte
	_, err := io.ReadFull(d.conn, reply[:])
	switch code := be.Uint32(reply[4:]); {
	case err != nil:
	case be.Uint32(reply[:]) != nbdReplyMagic:
		err = errors.New("not an NBD reply")
	case code != 0:
		err = syscall.Errno(code)
	case command == nbdRead:
		_, err = io.ReadFull(d.conn, p)
	}
	if errors.Is(err, io.EOF) { // the connection closed; callers must not mistake this for the end of the disk
		return io.ErrUnexpectedEOF
	}
	return err
}

// ReadAt implements io.ReaderAt, for at most 32 MiB.
func (d *Device) ReadAt(p []byte, offset int64) (int, error) {
	n := int(min(int64(len(p)), max(d.size-offset, 0)))
	if n > 0 {
		if err := d.request(nbdRead, p[:n], offset); err != nil {
			return 0, fmt.Errorf("read a disk at %d: %w", offset, err)
		}
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt implements io.WriterAt, for at most 32 MiB.
func (d *Device) WriteAt(p []byte, offset int64) (int, error) {
	if err := d.request(nbdWrite, p, offset); err != nil {
		return 0, fmt.Errorf("write a disk at %d: %w", offset, err)
	}
	return len(p), nil
}

// Sync syncs what was written.
func (d *Device) Sync() error { return d.request(nbdFlush, nil, 0) }

// Close syncs what was written and waits until the files are closed.
func (d *Device) Close() error {
	defer d.limit()()
	return errors.Join(d.Sync(), d.request(nbdDisconnect, nil, 0), d.conn.Close(), <-d.done)
}
