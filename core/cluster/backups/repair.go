package backups

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/s3/object"
)

// EachScheduled implements object.Backups for the backups at the schedule's destination, newest first. It skips those
// that this server has not signed. The signature covers the hashes of all data, which every read verifies.
func (s *Service) EachScheduled(ctx context.Context, use func(object.SavedBlobs) bool) error {
	st, err := load(ctx, s.cfg.Store)
	if err != nil || st.Schedule == nil {
		return err
	}
	from, err := s.openSource(ctx, Destination{})
	if err != nil {
		return err
	}
	all, err := from.own(ctx)
	for _, m := range slices.Backward(all) {
		if !use(selection{from.repo.NewSelection(m, nil)}) {
			break
		}
	}
	return err
}
