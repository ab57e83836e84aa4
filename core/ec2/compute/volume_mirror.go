package compute

import (
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// A volume has its files on its Host, and may have a mirror on a MirrorHost, either permanently or because it is moving
// there. Host changes only by PromoteMirror, and only while the mirror is InSync. A host that no longer has either role
// gets a row that tells it to remove its files.

// ApplyMirrorTag enables mirroring for the volumes among resources if the tags request it. It rejects tags that
// contradict a volume's actual state. If dry is set, it only validates.
func (s *Service) ApplyMirrorTag(
	ctx context.Context, account string, resources []string, list []tags.Tag, dry bool,
) error {
	n := slices.IndexFunc(list, func(t tags.Tag) bool { return t.Key == MirrorTag })
	for _, id := range resources {
		if n < 0 || !strings.HasPrefix(id, "vol-") {
			continue
		}
		observed, err := s.Volume(ctx, account, id)
		if err != nil {
			return err
		}
		_, err = s.store.UpdateVolumeOnHost(ctx, observed, func(tx *records.Tx, d *records.Volume) (bool, error) {
			was := d.Mirrored
			switch err := chooseBackend(tx, d, list[n:n+1]); {
			case err != nil, d.Mirrored == was:
				return false, err
			case was:
				return false,
					records.Unsupportedf("A mirror cannot be removed. Create another volume from a snapshot of '%s'.",
						id)
			case d.State() != "available" || d.MirrorHost != "" || d.Modifying(),
				d.LayerState() != records.LayersIdle, d.FillState() != records.FillNone:
				// A VM that has the volume's files open would bypass the mirror with its writes.
				return false, errs.New(errs.Conflict, records.WrongState,
					"The volume '%s' must be detached and idle before it can be mirrored.", id).On(id)
			}
			return !dry, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
