package volume

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// scrubCheck is the longest interval between two searches for volumes whose scrub is due.
const scrubCheck = time.Hour

func (c *Controller) listScrubs(ctx context.Context, add func(ID)) error {
	all, err := c.cfg.Compute.Hosting.VolumesWithWork(kv.AllowStale(ctx, true), c.cfg.Host)
	for _, id := range all {
		add(ID(id))
	}
	return err
}

// reconcileScrub compares the two copies of a mirrored volume if that is due.
func (c *Controller) reconcileScrub(ctx context.Context, id string) error {
	v, err := c.withWork(ctx, id)
	if err != nil || v == nil || !v.Protected() || v.Deleting {
		return err
	}
	rate := c.cfg.ScrubRate
	if v.ScrubPending() { // the operator is waiting
		rate = 0
	} else if since := time.Since(time.UnixMilli(max(v.Scrubbed, v.Created))); c.cfg.ScrubInterval == 0 ||
		since.Abs() < c.cfg.ScrubInterval {
		return nil
	}
	return c.scrubbing.Do(controller.ForAccount(ctx, v.Account), func() error {
		return c.cfg.Files.scrub(ctx, v, rate)
	})
}

func (st *Store) scrub(ctx context.Context, v *records.Volume, rate int64) error {
	set, err := st.mirrorOf(ctx, v)
	if err != nil {
		return err
	}
	corrupt, err := set.Scrub(ctx, "", rate)
	if err != nil && (corrupt == 0 || v.Diverged) {
		return fmt.Errorf("scrub %s: %w", v.ID, err)
	}
	return st.reportComparison(ctx, v, corrupt > 0, err == nil)
}

func (n NoFiles) scrub(ctx context.Context, v *records.Volume, _ int64) error {
	return n.reporter.compute.Hosting.MirrorCompared(ctx, v, true)
}

// reportComparison records whether the copies differ. complete indicates that all of the volume was compared.
func (st *Store) reportComparison(ctx context.Context, v *records.Volume, diverged, complete bool) error {
	if diverged {
		st.log.Error("a volume and its mirror differ; both are kept; see aureole status", "volume", v.ID,
			"mirror", v.MirrorHost)
	}
	seen := *v
	seen.Diverged = diverged
	return st.cfg.Compute.Hosting.MirrorCompared(ctx, &seen, complete)
}

var errDiverged = errors.New("the volume differs from its mirror")

// verifyLayer compares the two copies of a layer that is about to be merged. The merge reads only the local copy, and
// would spread its corruption to the mirror.
func (st *Store) verifyLayer(ctx context.Context, s *stack, path string) error {
	switch {
	case s.Diverged:
		return errDiverged
	case !s.Protected():
		return nil
	}
	corrupt, err := s.mirror.Scrub(ctx, filepath.Base(path), 0)
	if corrupt > 0 {
		return errors.Join(errDiverged, st.reportComparison(ctx, s.Volume, true, false))
	}
	return err
}
