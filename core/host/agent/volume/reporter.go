package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// ErrNotOnHost is the error for a volume that this host does not have yet, or no longer.
var ErrNotOnHost = errors.New("agent: the volume is on another host")

// ErrBusy means that a migration has to wait for a volume.
var ErrBusy = errors.New("agent: the volume is busy with another operation")

// errLost is the error for a volume whose files are missing.
var errLost = errs.New(errs.Invalid, "", "The host has lost the files of the volume")

// reporter reads the records of a host's volumes, and reports what was found in their files.
type reporter struct {
	host    string
	compute Services
	log     *slog.Logger
}

// localVolume reads a volume's record. It returns ErrNotOnHost unless the volume is on this host.
func (r reporter) localVolume(ctx context.Context, account, id string) (*records.Volume, error) {
	v, err := r.compute.Hosting.Volume(ctx, account, id)
	if err == nil && v.Host != r.host {
		return nil, fmt.Errorf("%w: %s", ErrNotOnHost, id)
	}
	return v, err
}

// reportOpened records the result err of opening a volume, if that changes the volume's state. It returns the error for
// the caller that opened the volume.
func (r reporter) reportOpened(ctx context.Context, v *records.Volume, err error) error {
	// problem is the message for the owner, and empty unless the error is permanent.
	switch problem := records.Problem(err); {
	case err == nil && (v.Creating || v.Error != "" || !v.HasFiles):
		err = r.compute.Hosting.VolumeCreated(ctx, v, "")
	case problem != "" && v.Error == "" && (v.Creating || errors.Is(err, errLost)):
		r.log.Error("a volume cannot be used", "volume", v.ID, "err", err)
		if v.Protected() { // the mirror takes over and copies the volume back
			err = ErrNotOnHost
		}
		err = cmp.Or(r.compute.Hosting.VolumeCreated(ctx, v, problem), err)
	}
	return err
}

// reportStall records an error that will keep a volume from being initialized from its snapshot. It returns err.
func (r reporter) reportStall(ctx context.Context, v *records.Volume, err error) error {
	if problem := records.Problem(err); problem != "" {
		r.log.Error("a volume cannot read its snapshot", "volume", v.ID, "err", err)
		return errors.Join(err, r.compute.Hosting.VolumeFilling(ctx, v, 0, problem))
	}
	return err
}

// uploadSnapshot writes the blocks of a pending snapshot to the chunk store, and reports the result. See
// [chunk.Store.Upload] for parent and open.
func (r reporter) uploadSnapshot(ctx context.Context, id, parent string, open func(bool) (chunk.Source, error)) error {
	snapshots := r.compute.Snapshots
	key, pending, err := snapshots.BeginUpload(ctx, id)
	if !pending {
		return err
	}
	err = r.compute.Chunks.Upload(ctx, id, parent, key, snapshots.UploadProgress(ctx, id), open)
	return snapshots.FinishUpload(ctx, id, err)
}
