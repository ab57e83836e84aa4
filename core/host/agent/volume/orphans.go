package volume

import (
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
)

// Orphans returns the ids of the volumes that had files on this host at the last sweep, but no record. Only the
// operator removes such files, because the metadata store may have lost records, or may have been restored from a
// backup.
func (c *Controller) Orphans() []string {
	if ids := c.orphans.Load(); ids != nil {
		return *ids
	}
	return nil
}

// findOrphans returns the volumes that have files but no record. It reads the metadata store only if it finds files of
// volumes outside known.
func (c *Controller) findOrphans(ctx context.Context, known map[string]*records.Volume) ([]string, error) {
	before, err := c.withFilesExcept(known)
	if err != nil || len(before) == 0 {
		return nil, err
	}
	if known, err = c.cfg.Compute.Hosting.VolumesOn(ctx, c.cfg.Host); err != nil {
		return nil, err
	}
	departed, err := c.cfg.Compute.Hosting.ObsoleteVolumes(ctx, c.cfg.Host)
	if err != nil {
		return nil, err
	}
	// A volume that was created or deleted meanwhile is in only one of the two listings.
	after, err := c.withFilesExcept(known)
	return slices.DeleteFunc(after, func(id string) bool {
		return departed[id] != 0 || !slices.Contains(before, id)
	}), err
}

// withFilesExcept returns the ids of the volumes that have files and are not known.
func (c *Controller) withFilesExcept(known map[string]*records.Volume) (ids []string, _ error) {
	files, err := c.cfg.Files.list()
	for _, name := range files {
		if id, _, _ := strings.Cut(name, "."); known[id] == nil && hostfs.IsVolumeID(id) {
			ids = append(ids, id)
		}
	}
	return slices.Compact(ids), err
}
