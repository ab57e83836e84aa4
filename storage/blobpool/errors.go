package blobpool

import (
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// The errors of this package. Use errors.Is to test for them.
var (
	// ErrNotFound means that there is neither a replica nor enough fragments. All devices were asked.
	ErrNotFound = errors.New("blobpool: not found")
	// ErrCorrupt means that all replicas of the blob are damaged, or too many of its fragments.
	ErrCorrupt = errors.New("blobpool: too few undamaged replicas or fragments")
	// ErrUnavailable means that too few devices are available to write a majority of the replicas, or to know that a
	// blob does not exist.
	ErrUnavailable = errors.New("blobpool: too few devices available")
	// ErrNoSpace means that the devices are full. Reads and deletes still work.
	ErrNoSpace = errors.New("blobpool: no space left")
	// ErrTooLarge means that the blob is larger than MaxBlob.
	ErrTooLarge = errors.New("blobpool: blob too large")
	// ErrSize means that the number of bytes written differs from the announced size.
	ErrSize = errors.New("blobpool: size differs from the announced one")
	// ErrClosed means that the pool, reader or writer was closed.
	ErrClosed = errors.New("blobpool: closed")
	// ErrHandoff is the Damage.Err for an assigned device that a write skipped in favor of a handoff (fallback) device.
	ErrHandoff = errors.New("blobpool: written to a handoff")
)

// DeleteError holds the blobs that may still have a replica on a device that is down. Delete must be called again for
// them later.
type DeleteError struct {
	Refs []blobref.Ref
	Err  error // the reason for one of them
}

func (e *DeleteError) Error() string {
	return fmt.Sprintf("blobpool: %d blobs not fully deleted: %v", len(e.Refs), e.Err)
}

func (e *DeleteError) Unwrap() error { return e.Err }
