package compute

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// A volume has its files on its Host, and may have a mirror on a MirrorHost, either permanently or because it is moving
// there. Host changes only by PromoteMirror, and only while the mirror is InSync. A host that no longer has either role
// gets a row that tells it to remove its files.

// ApplyMirrorTag begins to add or to remove the mirrors of the volumes among resources if the tags request it. If dry
// is set, it only validates. allow can refuse each volume that would change.
func (s *Service) ApplyMirrorTag(
	ctx context.Context, account string, resources []string, list []tags.Tag, dry bool, allow func(id string) error,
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
			to := records.BackendLocal
			if list[n].Value == "true" {
				to = records.BackendMirror
			}
			planned := *d
			planned.SetBackend(cmp.Or(d.Change.To, d.Backend()))
			switch err := checkMirrorTag(&planned, list[n:n+1]); {
			case err != nil, planned.Pool != "", planned.Backend() == to:
				return false, err
			case d.Deleting || d.Error != "":
				return false, records.VolumeStateError(d)
			}
			if err := allow(id); err != nil {
				return false, err
			}
			if err := beginModification(tx, d); err != nil {
				return false, err
			}
			return !dry, changeBackend(tx, d, to)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
