package main

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"

	"github.com/valyala/fasthttp"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/wire"
)

// The ceiling is a server that does less than any S3 server that syncs its writes. It computes the SHA-256 of a body,
// writes the body over old blocks of one file, and shares each sync among all waiting requests. It checks no signature,
// computes no ETag and stores no keys. Its speed is an upper bound for S3 upload performance on the benchmark host.

const (
	ceilingFlag = "serve-ceiling"
	logSize     = 512 * mib
	batchSize   = 4 * mib // large enough for one request from each of 32 clients
	blockSize   = 4 * kib
)

// startCeiling starts the server selected by flag (ceilingFlag or relayFlag) in a separate process, so that its CPU
// time can be measured apart from the clients'.
func startCeiling(flag, dir string) (t *target, stop func(), err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	cmd := exec.Command(self, "-"+flag, dir)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, nil, err
	}
	stop = func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
	address, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		stop()
		return nil, nil, fmt.Errorf("reading its address: %w", err)
	}
	to := wire.Target{
		Endpoint: "http://" + strings.TrimSpace(address), Access: "none", Secret: "none", Region: "us-east-1",
	}
	return &target{name: "ceiling", wire: to, peer: cmd.Process.Pid, bucket: "bench"}, stop, nil
}

// serveCeiling prints its address and serves until the process is killed.
func serveCeiling(dir string) error {
	log, err := newRingLog(dir)
	if err != nil {
		return err
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(ln.Addr())
	return fasthttp.Serve(ln, func(c *fasthttp.RequestCtx) {
		if len(c.PostBody()) == 0 { // the request that creates the bucket
			return
		}
		if sum := sha256.Sum256(c.PostBody()); hex.EncodeToString(sum[:]) !=
			string(c.Request.Header.Peek("X-Amz-Content-Sha256")) {
			c.Error("wrong hash", fasthttp.StatusBadRequest)
		} else if err := log.append(c.PostBody()); err != nil {
			c.Error(err.Error(), fasthttp.StatusInternalServerError)
		}
	})
}

// ringLog is a circular log file, written with direct I/O and group commit.
type ringLog struct {
	file *os.File

	writing sync.Mutex // held by the leader of a batch; guards offset
	offset  int64

	mu      sync.Mutex
	buffers [2][]byte // the first is being filled, the second written
	open    *logBatch
}

type logBatch struct {
	size int
	err  error
	done chan struct{}
}

func newRingLog(dir string) (*ringLog, error) {
	f, err := os.CreateTemp(dir, "ceiling")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, err
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_DIRECT); err != nil {
		return nil, fmt.Errorf("direct writes: %w", err)
	}
	// Direct I/O needs aligned buffers, which mmap provides.
	memory, err := unix.Mmap(-1, 0, 2*batchSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	// Write the whole file now, so that later syncs need not allocate blocks.
	for at := 0; err == nil && at < logSize; at += len(memory) {
		_, err = f.Write(memory)
	}
	if err != nil {
		return nil, err
	}
	return &ringLog{file: f, buffers: [2][]byte{memory[:batchSize], memory[batchSize:]}}, f.Sync()
}

// append returns when p is synced. The first caller of a batch writes it.
func (l *ringLog) append(p []byte) error {
	l.mu.Lock()
	lead := l.open == nil
	if lead {
		l.open = &logBatch{done: make(chan struct{})}
	}
	b := l.open
	if b.size+len(p) > batchSize {
		b.err = fmt.Errorf("more than %d bytes at a time", batchSize)
	} else {
		b.size += copy(l.buffers[0][b.size:], p)
	}
	l.mu.Unlock()
	if lead {
		l.write(b)
	}
	<-b.done
	return b.err
}

func (l *ringLog) write(b *logBatch) {
	defer close(b.done)
	l.writing.Lock()
	defer l.writing.Unlock()
	l.mu.Lock()
	data := l.buffers[0][:(b.size+blockSize-1)/blockSize*blockSize]
	l.open, l.buffers[0], l.buffers[1] = nil, l.buffers[1], l.buffers[0]
	l.mu.Unlock()
	if b.err != nil {
		return
	}
	if l.offset+int64(len(data)) > logSize {
		l.offset = 0
	}
	if _, b.err = l.file.WriteAt(data, l.offset); b.err == nil {
		b.err = unix.Fdatasync(int(l.file.Fd()))
	}
	l.offset += int64(len(data))
}
