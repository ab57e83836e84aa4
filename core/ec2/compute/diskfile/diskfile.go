package diskfile

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Objects accesses S3: the system bucket, which holds images, and user buckets, for imports.
type Objects interface {
	// Put stores an object of the system's bucket, durably.
	Put(ctx context.Context, key string, body io.Reader, size int64) error
	// Get opens an object of the system's bucket.
	Get(ctx context.Context, key string) (body io.ReadCloser, size int64, err error)
	// Delete removes an object of the system's bucket. It is not an error if there is none.
	Delete(ctx context.Context, key string) error
	// Open opens an object of a user's bucket with the caller's permissions.
	Open(ctx context.Context, who iam.Principal, bucket, key string) (body io.ReadCloser, size int64, err error)
}

// Inspector examines and converts the files of disk images. Package diskimage implements it with the tools of the
// hypervisor.
type Inspector interface {
	// Inspect returns the format and the virtual size of the disk image in a local file. It returns a DiskError if VMs
	// cannot run from the image.
	Inspect(ctx context.Context, path string) (format string, virtual int64, err error)
	// Convert writes the disk image from to the file to, compactly and in a format that VMs can run from. It returns
	// that format.
	Convert(ctx context.Context, from, to string) (format string, err error)
	// Open opens a disk image that VMs can run from, to read the blocks that hold data.
	Open(ctx context.Context, path string) (chunk.Source, error)
	// Pack converts the disk image from, whose format is have, to a file of the format want: qcow2, raw, vmdk or vhd.
	Pack(ctx context.Context, from, have, to, want string) error
}

// Remove removes a file. A file that does not exist is not an error.
func Remove(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// ContextReader returns a reader that fails once ctx is done.
func ContextReader(ctx context.Context, r io.Reader) io.Reader { return &contextReader{ctx, r} }

type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (c *contextReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}
