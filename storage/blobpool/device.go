package blobpool

import (
	"context"
	"io"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Device stores replicas of blobs, on this node or on another node. Its methods and errors have the same meaning as
// those of [blob.Device], and the methods are safe for concurrent use. Every implementation must pass the tests of
// package devicetest. Open of a fragment may leave its errors to the first read.
type Device interface {
	ID() blobref.DeviceID
	Create(ctx context.Context, ref blobref.Ref, back blobref.BackRef) (DeviceWriter, error)
	Open(ctx context.Context, ref blobref.Ref) (DeviceReader, error)
	Delete(ctx context.Context, refs ...blobref.Ref) error
	DeleteSurplus(ctx context.Context, ringVersion uint64, refs ...blobref.Ref) error
	Digests(ctx context.Context, ringVersion uint64) (blob.Digests, error)
	Find(ctx context.Context, ref blobref.Ref) ([]blob.Info, error)
	Stat(ctx context.Context, ref blobref.Ref) (blob.Info, error)
	Each(ctx context.Context, from, to blobref.Partition, fn func(blob.Info) error) error
	EachOf(ctx context.Context, s blob.Slice, fn func(blob.Info) error) error
	Verify(ctx context.Context, ref blobref.Ref, limit func(ctx context.Context, n int) error) error
	Prefetch(ctx context.Context, refs ...blobref.Ref) error
	Quarantine(ctx context.Context, ref blobref.Ref) error
	Usage() blob.Usage // must not block; the metrics may be some seconds old
	Close() error
}

// Remote is a device of another node.
type Remote interface {
	Device
	// Up reports whether the device's node has responded recently and the device accepts writes. It must not block.
	Up() bool
}

// IsLocal reports whether d is a device of this node.
func IsLocal(d Device) bool {
	_, remote := d.(Remote)
	return d != nil && !remote
}

// DeviceWriter writes one replica, like [blob.Writer]. It outlives the context of Create.
type DeviceWriter interface {
	io.Writer
	Commit(ctx context.Context) error
	Abort()
}

// DeviceReader reads one replica, like [blob.Reader]. It outlives the context of Open.
type DeviceReader interface {
	io.ReaderAt
	io.Closer
	WriteRange(ctx context.Context, w io.Writer, off, n int64) (int64, error)
}

// Local is a device of this node. Only such a device can be compacted or have a snapshot taken.
type Local struct{ *blob.Device }

// OpenLocal opens a device of this node.
func OpenLocal(ctx context.Context, o blob.Options) (Device, error) {
	d, err := blob.Open(ctx, o)
	if err != nil {
		return nil, err
	}
	return Local{d}, nil
}

// Create implements Device.
func (l Local) Create(ctx context.Context, ref blobref.Ref, back blobref.BackRef) (DeviceWriter, error) {
	return l.Device.Create(ctx, ref, back)
}

// Open implements Device.
func (l Local) Open(ctx context.Context, ref blobref.Ref) (DeviceReader, error) {
	return l.Device.Open(ctx, ref)
}
