package server

import (
	"context"
	"fmt"

	"github.com/aureole-cloud/aureole/storage/index"
	"github.com/aureole-cloud/aureole/storage/kv/mysql"
)

// openIndex opens the object index. Only the first start of a new region needs the database, because
// that start moves the empty index there.
func (s *Server) openIndex(ctx context.Context) (err error) {
	if s.node.ComputeOnly() {
		s.index = index.Unused(s.store)
		return nil
	}
	c := index.Config{
		Embedded: s.store, Older: mysql.ErrRolledBack, Partial: mysql.ErrPartial,
		Wrong:  []error{mysql.ErrEmpty, mysql.ErrForeign, mysql.ErrDenied},
		Logger: s.log.With("part", "index"),
	}
	if s.cfg.IndexStore != "" {
		c.Connect = func(id string) (index.Database, error) {
			return mysql.Open(mysql.Config{
				URL: s.cfg.IndexStore, Password: s.cfg.IndexPassword, Cluster: id, Shards: index.Shards,
			})
		}
	}
	if s.index, err = index.Open(ctx, c); err != nil {
		return err
	}
	s.onClose("index", s.index.Close)
	// Started reports whether a server has ever completed a start on this directory.
	if c.Connect != nil && !s.dir.Started() && s.store.Standalone() {
		if err := s.index.Move(ctx); err != nil {
			return fmt.Errorf("index-store: %w", err)
		}
	}
	s.node.OnConnect(s.index.Serve)
	s.background("checks of the index", s.index.Run)
	return nil
}
