package blob

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Options configures a Device.
type Options struct {
	FS     vfs.FS           // file system of the directory; nil means the real file system
	Dir    string           // directory of the device; created if it does not exist
	Device blobref.DeviceID // must match the ID of an existing device

	SegmentSize int64 // maximum size of a segment file; 0 is DefaultSegmentSize
	SmallLimit  int64 // blobs up to this size are buffered in memory and written at once; 0 is DefaultSmallLimit
	Preallocate int64 // space for segment files is allocated in steps of this size; 0 is DefaultPreallocate
	Reserve     int64 // bytes of the file system to keep free; 0 is DefaultReserve, negative is none
	OpenFiles   int   // maximum number of segment files open for reading, unless more are in use; 0 is DefaultOpenFiles
	IndexCache  int64 // size of Pebble's block cache, of which memtables take 8 MiB; 0 is DefaultIndexCache
	// MaxIndexCache lets that cache grow with the number of blobs, by eight bytes for each. 0 keeps its size fixed.
	MaxIndexCache int64

	// Timeout is the time after which a call to the disk is overdue, and the methods of the device return ErrHung. The
	// disk is probed twice in that time. 0 means no limit and no probes.
	Timeout time.Duration

	Logger *slog.Logger // nil discards all messages
}

// Defaults of Options.
const (
	DefaultSegmentSize = 512 << 20
	DefaultSmallLimit  = 256 << 10
	DefaultPreallocate = 16 << 20
	DefaultReserve     = 256 << 20
	DefaultOpenFiles   = 128
	DefaultIndexCache  = 20 << 20
)

// withDefaults returns o with defaults for all fields that are zero.
func (o Options) withDefaults() Options {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.SegmentSize == 0 {
		o.SegmentSize = DefaultSegmentSize
	}
	if o.SmallLimit == 0 {
		o.SmallLimit = min(DefaultSmallLimit, o.SegmentSize/4)
	}
	if o.Preallocate == 0 {
		o.Preallocate = min(DefaultPreallocate, o.SegmentSize)
	}
	if o.Reserve == 0 {
		o.Reserve = DefaultReserve
	}
	if o.OpenFiles == 0 {
		o.OpenFiles = DefaultOpenFiles
	}
	if o.IndexCache == 0 {
		o.IndexCache = DefaultIndexCache
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// Validate returns an error if the options cannot work.
func (o Options) Validate() error {
	o = o.withDefaults()
	switch {
	case o.Dir == "":
		return errors.New("blob: options: no directory")
	case o.Device == 0:
		return errors.New("blob: options: device ids start at 1")
	case o.SegmentSize < minSegmentSize || o.SegmentSize > maxSegmentSize:
		return fmt.Errorf("blob: options: segment size %d is outside %d to %d", o.SegmentSize, int64(minSegmentSize),
			int64(maxSegmentSize))
	case o.SmallLimit < 0 || o.SmallLimit > maxSmallLimit:
		return fmt.Errorf("blob: options: small limit %d is outside 0 to %d", o.SmallLimit, maxSmallLimit)
	case o.Timeout != 0 && o.Timeout < time.Millisecond:
		return fmt.Errorf("blob: options: timeout %v is below a millisecond", o.Timeout)
	case o.Preallocate < 0, o.OpenFiles < 1, o.IndexCache < 0:
		return errors.New("blob: options: negative preallocation, open files or index cache")
	}
	return nil
}
