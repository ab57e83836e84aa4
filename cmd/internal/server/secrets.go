package server

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/services/secret"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// startSecretSweeper deletes the secrets whose recovery windows have ended.
func (s *Server) startSecretSweeper(context.Context) error {
	secrets := secret.Service{Tables: s.tables()}
	sweeper := controller.New(controller.Config[controller.Singleton]{
		Name: "secrets", Logger: s.log.With("part", "secret"), Metrics: &s.controllers,
		Sources: []controller.Source[controller.Singleton]{controller.Every(time.Hour)},
		Reconcile: controller.TimedJob(s.store, func(ctx context.Context, now time.Time) error {
			return secrets.Sweep(ctx, now, s.accounts.closed.Closed, s.cloudWatch.recorder)
		}),
	})
	// Only the cluster's coordinator node runs the sweeper.
	s.background("deleted secrets", func(ctx context.Context) { kv.Coordinate(ctx, s.store, sweeper.Run) })
	return nil
}
