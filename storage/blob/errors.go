package blob

import (
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// The errors of this package. Use errors.Is to test for them, and errors.As for *CorruptError.
var (
	// ErrNotFound means that the device does not have the blob.
	ErrNotFound = errors.New("blob: not found")
	// ErrExists means that the device already has the blob.
	ErrExists = errors.New("blob: exists")
	// ErrBusy means that another writer is writing the blob.
	ErrBusy = errors.New("blob: being written")
	// ErrNoSpace means that the file system is full, except for the reserve. Reads and deletes still work.
	ErrNoSpace = errors.New("blob: no space left on device")
	// ErrTooLarge means that the blob does not fit into a segment.
	ErrTooLarge = errors.New("blob: larger than a segment")
	// ErrSize means that the number of bytes written differs from the size in the reference.
	ErrSize = errors.New("blob: size differs from the reference")
	// ErrFailed means that an earlier write or sync failed. The device refuses writes until it is opened again.
	ErrFailed = errors.New("blob: device failed")
	// ErrHung means that a call to the disk is overdue; see Options.Timeout. A change may still take effect later.
	ErrHung = errors.New("the disk hangs")
	// ErrFenced means that a deletion was decided with an outdated ring version.
	ErrFenced = errors.New("blob: the ring has changed")
	// ErrClosed means that the device, reader or writer was closed.
	ErrClosed = errors.New("blob: closed")
	// ErrLocked means that the directory is open, in this process or in another one.
	ErrLocked = errors.New("blob: device directory is locked")
	// ErrNewerFormat means that a newer release has written the directory.
	ErrNewerFormat = errors.New("blob: device directory has a newer format")
	// ErrWrongDevice means that the directory belongs to another device.
	ErrWrongDevice = errors.New("blob: device directory belongs to another device")
)

// CorruptError means that a replica of a blob is damaged: the index has the blob, but its checksums do not match, or
// data or the segment file is missing. No damaged data was returned.
type CorruptError struct {
	Ref    blobref.Ref
	Device blobref.DeviceID
	// Offset is the first byte of the blob data that cannot be read: 0 if the header is damaged, Ref.Size if the
	// trailer is.
	Offset int64
	Reason string
	Err    error // error of the file system; may be nil
}

func (e *CorruptError) Error() string {
	s := fmt.Sprintf("blob: corrupt: %s on device %d at %d: %s", e.Ref.ID, e.Device, e.Offset, e.Reason)
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

func (e *CorruptError) Unwrap() error { return e.Err }
