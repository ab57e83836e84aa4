package server

import (
	"context"

	"github.com/aureole-cloud/aureole/cmd/internal/buildinfo"
	"github.com/aureole-cloud/aureole/core/cluster/backups"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

func (s *Server) openBackups(context.Context) error {
	s.storage.backups = backups.New(backups.Config{
		Store: s.store, Sealer: s.identity.sealer, Objects: s.s3.objects, DataDir: s.dir.Path(),
		BinaryVersion: buildinfo.Read().Version, Keys: s.identity.kms, Settings: s.cfg.Changed(),
		Snapshots: &recovery.Snapshotter{
			Store: s.index, Pool: s.storage.devices.Manager.Pool(), Dir: s.storage.files.Snapshots,
			FoldShards: object.FoldShards, Busy: s.storage.repairer.Busy,
			SyncKeys: func(ctx context.Context) ([][]byte, error) { return s.node.Keyring().Sync(ctx) },
		},
		Logger: s.log.With("part", "backup"), Controllers: &s.controllers, Network: s.cfg.Machine.Network,
	})
	if !s.node.ComputeOnly() {
		s.background("backups", s.storage.backups.Run)
	}
	return nil
}

func (s *Server) takeSnapshot(ctx context.Context, place string) (recovery.Snapshot, func(), error) {
	// RequireStore fails on a compute-only node. Its argument completes the error message.
	if err := s.node.RequireStore("make a backup"); err != nil {
		return recovery.Snapshot{}, nil, err
	}
	return s.storage.backups.Snapshot(ctx, place)
}

func (s *Server) backupProblems(ctx context.Context) ([]string, error) {
	if s.node.ComputeOnly() {
		return nil, nil
	}
	return s.storage.backups.Problems(ctx)
}
