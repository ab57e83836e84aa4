package blob

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ballastSize is the size of a file that the device removes when another program has filled the file system. Then the
// index, and a store on the same disk, can still record deletions.
const ballastSize = 16 << 20

// probe finds out whether the disk works, even while no request uses it.
func (d *Device) probe() {
	// enter fails once the device is closed.
	if d.enter() != nil {
		return
	}
	defer d.leave()
	d.adjustBallast()
	err := d.writeAndRead()
	if isNoSpace(err) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		err = nil // says nothing about the disk
	} else if err != nil {
		err = fmt.Errorf("the write and read probe failed: %w", err)
	}
	d.probed.Store(&err)
}

// writeAndRead writes, syncs and reads back a probe file. It opens the file by name each time, and so notices a
// directory that was unmounted or removed.
func (d *Device) writeAndRead() error {
	f, err := d.fs.OpenReadWrite(d.fs.PathJoin(d.opts.Dir, "probe"), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	defer f.Close()
	want, got := make([]byte, pageSize), make([]byte, pageSize)
	binary.LittleEndian.PutUint64(want, d.nonce())
	if _, err := f.WriteAt(want, 0); err != nil {
		return err
	}
	if err := f.SyncData(); err != nil {
		return err
	}
	dropCache(f, 0, pageSize)
	if _, err := f.ReadAt(got, 0); err != nil || !bytes.Equal(got, want) {
		return cmp.Or(err, errors.New("the disk returned different data from what was written"))
	}
	return nil
}

func (d *Device) ballastPath() string { return d.fs.PathJoin(d.opts.Dir, "ballast") }

// adjustBallast removes the ballast from a full file system, and creates it if there is space. The next probe retries
// after a failure.
func (d *Device) adjustBallast() {
	if errors.Is(d.checkSpace(1<<20, 0), ErrNoSpace) {
		_ = d.fs.Remove(d.ballastPath())
	}
	// Create the ballast only if it is missing, fits within the reserve, and the whole reserve is free.
	if _, err := d.fs.Stat(d.ballastPath()); err == nil || d.opts.Reserve < ballastSize ||
		d.checkSpace(0, d.opts.Reserve) != nil {
		return
	}
	if f, err := d.fs.Create(d.ballastPath(), vfs.WriteCategoryUnspecified); err == nil {
		if isNoSpace(errors.Join(f.Preallocate(0, ballastSize), f.Close())) {
			_ = d.fs.Remove(d.ballastPath())
		}
	}
}

// freesBallast removes the ballast file if err means that the file system is full, and reports whether it did.
func (d *Device) freesBallast(err error) bool {
	return isNoSpace(err) && d.fs.Remove(d.ballastPath()) == nil
}
