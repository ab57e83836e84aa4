package compute

import "context"

// AdoptDisks is part of Open.
func (s *Service) AdoptDisks(ctx context.Context) error { return s.adoptDisks(ctx) }
