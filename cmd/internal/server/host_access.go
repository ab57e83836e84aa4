package server

import (
	"context"

	"github.com/aureole-cloud/aureole/core/ec2/systembucket"
	"github.com/aureole-cloud/aureole/core/host/hostaccess"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv/remote"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

func (s *Server) newHostGuard(store *membership.Store, router *share.Router) remote.Guard {
	return hostaccess.New(hostaccess.Config{
		Store: store, Replica: store.Store, Router: router, Bucket: systembucket.Name,
		Logger: s.log.With("part", "cluster"),
	})
}

func (s *Server) hostNeedsDataKey(ctx context.Context, host, id string) (bool, error) {
	return hostaccess.NeedsDataKey(ctx, s.store, host, id)
}
