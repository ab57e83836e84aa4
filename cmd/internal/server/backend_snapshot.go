package server

import (
	"context"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/recovery"
	"github.com/aureole-cloud/aureole/core/errs"
)

// mostSnapshots is the maximum number of snapshots at a time. Each one keeps the data that was deleted since it was taken.
const mostSnapshots = 4

// Snapshot implements adminapi.SnapshotBackend.
func (b *backend) Snapshot(ctx context.Context) (adminapi.Snapshot, func(), error) {
	if err := (*Server)(b).needStore("make a backup"); err != nil {
		return adminapi.Snapshot{}, nil, err
	}
	if b.snapshots.Add(1) > mostSnapshots {
		b.snapshots.Add(-1)
		return adminapi.Snapshot{}, nil, errs.New(errs.Limit, "", "%d snapshots are being read already", mostSnapshots)
	}
	s, release, err := recovery.Take(ctx, b.store, b.manager.Pool(), b.dir.Snapshots())
	if err != nil {
		b.snapshots.Add(-1)
		return s, nil, err
	}
	return s, func() { release(); b.snapshots.Add(-1) }, nil
}
