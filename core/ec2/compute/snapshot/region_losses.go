package snapshot

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// copiesCall returns, for each volume of the caller, when its newest completed copy was started, or 0.
var copiesCall = region.Endpoint[[]string, map[string]int64]{Name: "snapshot-copies"}

const volumesPerCall = 1000

func (s *Service) serveNewestCopies(
	ctx context.Context, account string, volumes *[]string, _ io.Reader,
) (*map[string]int64, io.ReadCloser, error) {
	if len(*volumes) > volumesPerCall {
		return nil, nil, region.Malformed("list of volumes")
	}
	newest := map[string]int64{}
	return &newest, nil, s.store.View(ctx, func(v kv.View) error {
		for _, id := range *volumes {
			copies, err := s.store.RemoteCopies(v, account, id)
			if err != nil {
				return err
			}
			for _, p := range copies {
				if p.State == records.SnapshotCompleted && !p.Recycled {
					newest[id] = max(newest[id], p.Started)
				}
			}
		}
		return nil
	})
}

// losses is the region.Survey of volumes.
func (s *Service) losses(ctx context.Context, account string, found func(resource, reason string)) error {
	var all []string
	err := s.store.EachVolume(ctx, records.Selection{Account: account},
		func(_ kv.View, d *records.Volume, _ tags.Set) (bool, error) {
			all = append(all, d.ID)
			return true, nil
		})
	if err != nil {
		return err
	}
	for volumes := range slices.Chunk(all, volumesPerCall) {
		newest, err := copiesCall.Call(ctx, s.regions, account, &volumes, nil)
		if err != nil {
			return err
		}
		for _, id := range volumes {
			reason := "has no snapshot copy in the other region"
			if at := (*newest)[id]; at != 0 {
				reason = "changes since the snapshot that was copied at " +
					time.UnixMilli(at).UTC().Format(time.RFC3339)
			}
			found("volume "+id, reason)
		}
	}
	return nil
}
