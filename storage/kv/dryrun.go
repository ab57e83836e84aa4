package kv

import (
	"context"
	"errors"
)

// ErrDryRun means that a valid batch was not committed because it is part of a dry run.
var ErrDryRun = errors.New("kv: dry run")

type dryRunKey struct{}

// WithDryRun returns a context under which every commit, to any store, changes nothing and returns ErrDryRun.
func WithDryRun(ctx context.Context) context.Context {
	return context.WithValue(ctx, dryRunKey{}, true)
}

// CheckCommit returns an error if b is invalid or ctx belongs to a dry run. Engines call it first in Commit.
func CheckCommit(ctx context.Context, b *Batch) error {
	err := b.Validate()
	if err == nil && ctx.Value(dryRunKey{}) != nil {
		return ErrDryRun
	}
	return err
}
