package server

import (
	"context"
	"errors"
	"log/slog"
	"os"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// OpenAgent opens only what the agent of a compute-only node needs, so that thousands of simulated hosts fit into a few
// processes. The node has no local store, no listener for clients or operators, no objects and no KMS keys; its
// instances must not use snapshots with data, encryption or flow logs. OpenAgent returns when the agent runs. The
// caller must call stop.
func OpenAgent(
	ctx context.Context, cfg config.Config, log *slog.Logger, simulate func(*agent.Config),
) (stop func() error, err error) {
	s := &Server{cfg: cfg, log: log, host: hostParts{simulate: []func(*agent.Config){simulate}}}
	err = runSteps(ctx, s.openDir, s.join, s.openRemoteStore, s.resumeNode, s.openQuotas, s.openIAM, s.openNetwork,
		s.openControlPlane, s.runAgent)
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s.close, nil
}

func (s *Server) openRemoteStore(ctx context.Context) (err error) {
	if s.storage.files, err = datadir.OpenRemoteStore(ctx, s.dir, s.log); err == nil {
		s.store = s.storage.files.KV
	}
	return err
}

func (s *Server) runAgent(ctx context.Context) error {
	s.openRecorder()
	if err := os.MkdirAll(s.instanceDir(), 0o711); err != nil {
		return err
	}
	a, driver, err := s.openAgent(ctx)
	if err != nil {
		return err
	}
	s.onClose("agent", func() error { return errors.Join(a.Close(), driver.Close()) })
	s.background("recorder of metrics", s.cloudWatch.recorder.Run)
	return s.node.Activate(ctx)
}
