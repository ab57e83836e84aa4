package hosting

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// scrubPoll is the interval at which ScrubMirrors checks for the hosts' results.
const scrubPoll = 250 * time.Millisecond

// MirrorCompared records observed.Diverged. complete indicates that all of the volume was compared, by a scrub that
// began after observed was read.
func (s *Service) MirrorCompared(ctx context.Context, observed *records.Volume, complete bool) error {
	return s.reportVolume(ctx, observed, func(tx *records.Tx, d *records.Volume) error {
		if d.PlacementEpoch != observed.PlacementEpoch || !d.Mirrored {
			return records.HostsChangedError(d)
		}
		d.Diverged = observed.Diverged
		if complete {
			d.Scrubbed, d.ScrubsDone = records.Millis(tx.Now), observed.ScrubsRequested
		}
		return nil
	})
}

// ScrubCounts are numbers of mirrored volumes.
type ScrubCounts struct {
	Scrubbed int64
	Diverged int64 // the copies differ
	Skipped  int64 // a copy is stale or unreachable; the volume is scrubbed once both are in sync
}

// ScrubMirrors has the hosts compare the copies of all mirrored volumes, and waits for the results.
func (s *Service) ScrubMirrors(ctx context.Context) (counts ScrubCounts, _ error) {
	var all []*records.Volume
	if err := s.store.View(ctx, func(v kv.View) error {
		return records.Scan(v, records.VolumePrefix, func(_ []byte, d *records.Volume) error {
			if d.Mirrored && !d.Deleting {
				all = append(all, &records.Volume{Account: d.Account, ID: d.ID})
			}
			return nil
		})
	}); err != nil {
		return counts, err
	}
	for _, d := range all {
		if err := s.reportVolumes(ctx, d.Account, []string{d.ID}, func(_ *records.Tx, d *records.Volume) error {
			d.ScrubsRequested++
			return nil
		}); err != nil {
			return counts, err
		}
	}
	for _, d := range all {
		d, err := s.awaitScrub(ctx, d)
		switch {
		case errors.Is(err, kv.ErrNotFound):
			continue
		case err != nil:
			return counts, err
		case d.ScrubPending():
			counts.Skipped++
		default:
			counts.Scrubbed++
		}
		if d.Diverged {
			counts.Diverged++
		}
	}
	return counts, nil
}

// awaitScrub returns a volume's record once it was scrubbed, or cannot be.
func (s *Service) awaitScrub(ctx context.Context, d *records.Volume) (*records.Volume, error) {
	for {
		var hosts placement.HostsByID
		err := s.store.View(ctx, func(v kv.View) (err error) {
			if d, _, err = records.GetVolume(v, d.Account, d.ID); err == nil {
				hosts, err = placement.ReadHosts(v, d.Host, d.MirrorHost)
			}
			return err
		})
		if err != nil || !d.ScrubPending() || !d.Protected() || d.Deleting || hosts[d.MirrorHost].Disk.Full ||
			hosts[d.Host].State != records.HostUp || hosts[d.MirrorHost].State != records.HostUp {
			return d, err
		}
		if !controller.Sleep(ctx, scrubPoll) {
			return nil, ctx.Err()
		}
	}
}
