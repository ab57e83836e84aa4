package blob

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	crand "crypto/rand"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/lock"
)

const (
	minSegmentSize = 64 << 10
	maxSegmentSize = 1 << 40
	maxSmallLimit  = 4 * blockSize
)

// Device is a directory with segments of blobs and their index. All methods are safe for concurrent use.
//
// Lock order: fence, compactMu, closeMu, reclaimMu, removals, lane.mu, index.mu, growing.mu. No other lock is acquired
// while one of the remaining locks is held.
type Device struct {
	opts Options
	fs   vfs.FS
	log  *slog.Logger

	lock    io.Closer // lock of the device's directory
	dir     vfs.File  // the directory segments/, which is synced when files are created or removed
	handles *handles
	bufs    buffers
	pipes   pipes
	lanes   [classes]lane

	opaqueIndex any // see indexOf

	compactMu lock.Mutex    // held during a compaction
	reclaimMu lock.Mutex    // held while a segment gets holes or is removed
	reclaims  atomic.Uint64 // counts hole-punching passes, so that find can detect a race with one
	noHoles   atomic.Bool   // the file system cannot punch holes

	// removals is read-locked to delete blobs or segment files, and locked by a Hold.
	removals lock.RWMutex

	// closeMu is read-locked during all writes, and locked by Close.
	closeMu struct {
		sync.RWMutex
		closed bool
	}
	segs struct {
		sync.RWMutex
		m    map[uint32]*segment
		next uint32
	}
	writing struct {
		sync.Mutex
		names map[name]struct{}
	}
	fence struct { // see Fence
		lock.RWMutex
		ringVersion uint64
	}
	failure atomic.Pointer[error] // the error after which the device refuses writes

	refused atomic.Int64 // size of the last allocation refused for lack of space; 0 once that much is free

	progress sync.Map   // Progress by Task
	sweeping sync.Mutex // held by Prefetch

	reads, writes *watchdog // nil without Options.Timeout
	onlyDevice    atomic.Bool
	probed        atomic.Pointer[error] // result of the last probe
	released      chan struct{}         // closed when the device has let go of its directory
	measured      measured
	abandoned     atomic.Bool // Open or Close has returned ErrHung
	home          os.FileInfo // file info of the directory when it was opened; nil in memory

	syncs   atomic.Uint64
	corrupt atomic.Uint64
}

// Open opens the device in o.Dir, and recovers it after a crash. If the directory is new, Open creates the device. The
// caller must call Close.
func Open(ctx context.Context, o Options) (*Device, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	d := &Device{opts: o, fs: o.FS, log: o.Logger.With("device", uint16(o.Device))}
	for c := range d.lanes {
		d.lanes[c].class = class(c)
	}
	d.segs.m = make(map[uint32]*segment)
	d.segs.next = 1
	d.writing.names = make(map[name]struct{})
	d.handles = newHandles(o.OpenFiles, d.openSegment)

	start := time.Now()
	if o.Timeout > 0 {
		d.reads, d.writes = newWatchdog("a read", o.Timeout), newWatchdog("a write", o.Timeout)
		d.fs, d.released = watchedFS{o.FS, d}, make(chan struct{})
		d.opts.FS = d.fs
		go d.watch()
	}
	d.closeMu.Lock() // keeps the probes out
	discard := func() {
		d.closeMu.closed = true
		d.release()
		d.closeMu.Unlock()
	}
	// If the disk hangs, run returns ErrHung, and calls discard once open has returned.
	if err := d.run(changing, func() error { return d.open(ctx) }, discard); err != nil {
		if errors.Is(err, ErrHung) {
			d.abandoned.Store(true)
		} else {
			discard()
		}
		return nil, fmt.Errorf("blob: open device %d in %s: %w", o.Device, o.Dir, err)
	}
	d.closeMu.Unlock()
	u := d.Usage()
	d.log.Info("blob device open", "dir", o.Dir, "blobs", u.Blobs, "segments", u.Segments, "missing", u.Missing, "took",
		time.Since(start))
	return d, nil
}

func (d *Device) open(ctx context.Context) error {
	if err := d.fs.MkdirAll(d.opts.Dir, 0o700); err != nil {
		return fmt.Errorf("create directory: %w", err)
	}
	// os.Stat bypasses d.fs, so register the call with the watchdog by hand.
	call := d.reads.begin()
	d.home, _ = os.Stat(d.opts.Dir)
	call.end()
	var err error
	if d.lock, err = lockDir(d.fs, d.fs.PathJoin(d.opts.Dir, "LOCK")); err != nil {
		return err
	}
	if err := claimDir(d.fs, d.opts.Dir, d.opts.Device); err != nil {
		return err
	}
	if err := d.fs.RemoveAll(d.snapshotDir()); err != nil {
		return fmt.Errorf("remove old snapshots: %w", err)
	}
	if d.dir, err = d.fs.OpenDir(d.segmentDir()); err != nil {
		return fmt.Errorf("open directory: %w", err)
	}
	// Opening the index flushes its WAL to an sstable, and Pebble retries a failed flush forever. So make sure that
	// there is space, by removing the ballast file if necessary.
	const indexTable = 4 << 20
	if err := d.checkSpace(indexTable, 0); errors.Is(err, ErrNoSpace) && d.fs.Remove(d.ballastPath()) != nil {
		return err
	}
	return d.restore(ctx)
}

// ID returns the ID of the device.
func (d *Device) ID() blobref.DeviceID { return d.opts.Device }

func (d *Device) segmentDir() string { return d.fs.PathJoin(d.opts.Dir, "segments") }
func (d *Device) indexDir() string   { return d.fs.PathJoin(d.opts.Dir, "index") }
func (d *Device) segmentPath(n uint32) string {
	return d.fs.PathJoin(d.segmentDir(), segmentName(n))
}

func (d *Device) openSegment(n uint32) (vfs.File, error) { return d.fs.Open(d.segmentPath(n)) }

// segment returns the segment with the given number; nil if there is none.
func (d *Device) segment(n uint32) *segment {
	d.segs.RLock()
	defer d.segs.RUnlock()
	return d.segs.m[n]
}

// segments returns a copy of the list of segments. No other lock may be acquired while segs is held, so callers use the
// copy.
func (d *Device) segments() []*segment {
	d.segs.RLock()
	defer d.segs.RUnlock()
	return slices.Collect(maps.Values(d.segs.m))
}

// nonce returns a random nonce for a new segment. Clients that store blobs cannot know it.
func (d *Device) nonce() uint64 {
	var b [8]byte
	if _, err := crand.Read(b[:]); err != nil {
		return rand.Uint64()
	}
	return binary.LittleEndian.Uint64(b[:])
}

// enter must be called before every write. Unless it returns an error, the caller must call leave.
func (d *Device) enter() error {
	d.closeMu.RLock()
	if d.closeMu.closed {
		d.closeMu.RUnlock()
		return ErrClosed
	}
	return nil
}

func (d *Device) leave() { d.closeMu.RUnlock() }

// failed returns the error after which the device refuses writes; nil if it accepts them.
func (d *Device) failed() error {
	if p := d.failure.Load(); p != nil {
		return *p
	}
	return nil
}

// fail makes the device refuse writes from now on, because the state of the data on disk is unknown. It returns the
// error for the caller.
func (d *Device) fail(op string, err error) error {
	err = fmt.Errorf("%w: %s: %w", ErrFailed, op, err)
	if d.failure.CompareAndSwap(nil, &err) {
		d.log.Error("blob device no longer accepts writes", "err", err)
	}
	return err
}

// writeError returns the error for a failed write. Unless the disk is full, it makes the device fail.
func (d *Device) writeError(op string, err error) error {
	if isNoSpace(err) {
		return fmt.Errorf("%w: %s: %w", ErrNoSpace, op, err)
	}
	return d.fail(op, err)
}

// syncDir makes the creation and removal of segment files durable.
func (d *Device) syncDir() error {
	if err := d.dir.Sync(); err != nil {
		return d.fail("sync directory", err)
	}
	return nil
}

// Sync makes the index durable, so that the next start does not have to scan segments. Blobs are durable without it.
func (d *Device) Sync() error { return d.run(changing, d.sync, nil) }

func (d *Device) sync() error {
	if err := d.enter(); err != nil {
		return err
	}
	defer d.leave()
	if err := d.failed(); err != nil {
		return err
	}
	return indexOf(d).sync()
}

// Close waits for running calls, makes the index durable and unlocks the directory. Afterwards writers return errors,
// but open readers can be used until they are closed. After ErrHung, the device is closed when its disk responds.
func (d *Device) Close() error {
	// Make sure that Close does not wait for a hung disk, even if this is the only device.
	d.SetOnlyDevice(false)
	err := d.run(changing, d.close, func() { _ = d.close() }) // there is no caller left to report the error to
	if errors.Is(err, ErrHung) {
		d.abandoned.Store(true)
	}
	return err
}

func (d *Device) close() error {
	d.closeMu.Lock()
	defer d.closeMu.Unlock()
	if d.closeMu.closed {
		return nil
	}
	d.closeMu.closed = true
	var err error
	if d.failed() == nil {
		err = indexOf(d).sync()
	}
	rerr := d.release()
	if err == nil {
		err = rerr
	}
	if err != nil {
		return fmt.Errorf("blob: close device %d: %w", d.opts.Device, err)
	}
	return nil
}

// release releases everything that Open has acquired. Open also calls it after an error.
func (d *Device) release() (first error) {
	note := func(err error) {
		if first == nil {
			first = err
		}
	}
	d.handles.close()
	d.pipes.close()
	for _, s := range d.segs.m {
		// grow is the write state of a segment. takeClose ensures that its file is closed once.
		if s.grow != nil && s.grow.takeClose() {
			note(s.grow.file.Close())
		}
	}
	if indexOf(d) != nil {
		note(indexOf(d).close())
	}
	if d.dir != nil {
		note(d.dir.Close())
	}
	if d.lock != nil {
		note(d.lock.Close())
	}
	if d.released != nil {
		close(d.released)
	}
	return first
}
