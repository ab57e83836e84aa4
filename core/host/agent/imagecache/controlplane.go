package imagecache

import (
	"context"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// Images reads the records of images, and accepts the reports about warm images. *image.Service implements it.
type Images interface {
	ImagesWith(ctx context.Context, traits ...string) ([]*records.Image, error)
	ImageWarmed(ctx context.Context, seen *records.Image, problem string) error
	WarmImage(ctx context.Context, id string) (img *records.Image, root *records.Volume, err error)
}

// FastRestores reads and changes the fast restores of snapshots. *snapshot.Service implements it.
type FastRestores interface {
	FastRestoreEnabled(ctx context.Context, f records.FastRestore) error
	FastRestores(ctx context.Context, account string) (all []*records.FastRestore, err error)
	DisableFastRestore(ctx context.Context, f *records.FastRestore) error
}

// Volumes reads the volume records. *hosting.Service implements it.
type Volumes interface {
	Volume(ctx context.Context, account, id string) (*records.Volume, error)
}
