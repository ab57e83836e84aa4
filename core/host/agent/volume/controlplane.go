package volume

import (
	"context"
	"io"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Services are the parts of the control plane that volumes need.
type Services struct {
	Hosting    Hosting
	Snapshots  Snapshots
	Chunks     Chunks
	VolumeKeys Keys
	Pools      Pools
}

// Pools gives a host access to the RBD images of its volumes. *cephpool.Service implements it.
type Pools interface {
	Serve(ctx context.Context, host string, r cephpool.Request) (cephpool.Grant, error)
}

// Hosting reads the records of volumes, and accepts the reports of their host. *hosting.Service implements it.
type Hosting interface {
	ChangeBackend(ctx context.Context, seen *records.Volume, step records.ChangeStep, problem string) error
	FreezeGroup(ctx context.Context, seen *records.Volume) (all []*records.Volume, err error)
	InstanceOn(ctx context.Context, host, id string) (*records.Instance, error)
	LayerAdded(ctx context.Context, seen *records.Volume, n uint32) error
	MarkMirrorInSync(ctx context.Context, seen *records.Volume) error
	MarkMirrorStale(ctx context.Context, seen *records.Volume) error
	MirrorCompared(ctx context.Context, seen *records.Volume, complete bool) error
	NextLayer(ctx context.Context, seen *records.Volume) (n uint32, err error)
	ObsoleteVolumeRemoved(ctx context.Context, host, id string, token kv.Index) error
	ObsoleteVolumes(ctx context.Context, host string) (map[string]kv.Index, error)
	PlaceVolume(ctx context.Context, seen *records.Volume) (*records.Volume, error)
	Report(ctx context.Context, account, id string, o records.Observation) error
	Volume(ctx context.Context, account, id string) (*records.Volume, error)
	VolumeAccount(ctx context.Context, host, id string) (string, error)
	VolumeCreated(ctx context.Context, seen *records.Volume, problem string) error
	VolumeDeleted(ctx context.Context, host, id string) error
	VolumeFilled(ctx context.Context, seen *records.Volume, top, bottom uint32) error
	VolumeFilling(ctx context.Context, seen *records.Volume, percent int, problem string) error
	VolumeMerged(ctx context.Context, seen *records.Volume) error
	VolumeModified(ctx context.Context, seen *records.Volume) error
	VolumeMoved(ctx context.Context, seen *records.Volume) error
	VolumeWithWork(ctx context.Context, host, id string) (d *records.Volume, err error)
	VolumesFrozen(ctx context.Context, host, account string, layers map[string]uint32, quiesced bool) error
	VolumesOn(ctx context.Context, host string) (map[string]*records.Volume, error)
	VolumesWithWork(ctx context.Context, host string) ([]string, error)
}

// Snapshots opens snapshots, and accepts the reports of uploads. *snapshot.Service implements it.
type Snapshots interface {
	BeginUpload(ctx context.Context, id string) (key chunk.Key, pending bool, err error)
	Charged(ctx context.Context, id string, from chunk.Source) chunk.Source
	FailSnapshot(ctx context.Context, id, problem string) error
	FinishUpload(ctx context.Context, id string, err error) error
	OpenContent(ctx context.Context, c *records.Content) (*chunk.Reader, error)
	Restore(ctx context.Context, from *records.Content, disk io.WriterAt) error
	UploadProgress(ctx context.Context, id string) func(percent int) error
}

// Chunks stores the blocks of snapshots. *chunk.Store implements it.
type Chunks interface {
	Upload(
		ctx context.Context, id, parent string, k chunk.Key,
		progress func(percent int) error, open func(changedOnly bool) (chunk.Source, error),
	) error
}

// Keys decrypts the keys of encrypted volumes. *volumekey.Service implements it.
type Keys interface {
	Open(ctx context.Context, k *records.SealedKey) (kms.DataKey, error)
}
