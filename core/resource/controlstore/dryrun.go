package controlstore

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// WithDryRun returns a context under which changes are checked, but not committed.
func WithDryRun(ctx context.Context) context.Context { return kv.WithDryRun(ctx) }

// IsDryRun reports whether err means that a dry run has reached its commit.
func IsDryRun(err error) bool { return errors.Is(err, kv.ErrDryRun) }
