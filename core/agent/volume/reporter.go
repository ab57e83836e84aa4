package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/errs"
)

// ErrElsewhere is the error for a volume that this host does not have yet, or no longer.
var ErrElsewhere = errors.New("agent: the volume is on another host")

// ErrBusy means that a migration has to wait for a volume.
var ErrBusy = errors.New("agent: a volume has other work")

// errLost is the error for a volume whose files are missing.
var errLost = errs.New(errs.Invalid, "", "The host has lost the files of the volume")

// reporter reads the records of a host's volumes, and reports what was found in their files.
type reporter struct {
	host    string
	compute *compute.Service
	log     *slog.Logger
}

// own reads a volume of this host.
func (r reporter) own(ctx context.Context, account, id string) (*compute.Volume, error) {
	v, err := r.compute.Volume(ctx, account, id)
	if err == nil && v.Host != r.host {
		return nil, fmt.Errorf("%w: %s", ErrElsewhere, id)
	}
	return v, err
}

// reportOpened records the result err of opening a volume, if that changes the volume's state. It returns the error for
// the caller that opened the volume.
func (r reporter) reportOpened(ctx context.Context, v *compute.Volume, err error) error {
	switch problem := compute.Problem(err); {
	case err == nil && (v.Creating || v.Error != "" || !v.Made):
		err = r.compute.VolumeMade(ctx, v, "")
	case problem != "" && v.Error == "" && (v.Creating || errors.Is(err, errLost)):
		r.log.Error("a volume cannot be used", "volume", v.ID, "err", err)
		if v.Protected() { // the mirror takes over, and sends it back
			err = ErrElsewhere
		}
		err = cmp.Or(r.compute.VolumeMade(ctx, v, problem), err)
	}
	return err
}

// reportStall records an error that will keep a volume from being filled. It returns err.
func (r reporter) reportStall(ctx context.Context, v *compute.Volume, err error) error {
	if problem := compute.Problem(err); problem != "" {
		r.log.Error("a volume cannot read its snapshot", "volume", v.ID, "err", err)
		return errors.Join(err, r.compute.VolumeFilling(ctx, v, 0, problem))
	}
	return err
}
