package snapshot

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// Management holds the settings that a lifecycle policy adds to the snapshots and images that it creates, in the commit
// that creates them. API requests cannot set them, so they are passed in the context of the policy's calls.
type Management struct {
	Tags     []tags.Tag // may have reserved keys
	LockDays int        // for how long a copy from the paired region is locked once it is complete
}

type managementKey struct{}

// WithManagement returns the context for a call of a lifecycle policy.
func WithManagement(ctx context.Context, m Management) context.Context {
	return context.WithValue(ctx, managementKey{}, m)
}

func managementOf(ctx context.Context) Management {
	m, _ := ctx.Value(managementKey{}).(Management)
	return m
}

// ManagedTags returns the tags of a new snapshot or image, with those of the context's [Management].
func ManagedTags(ctx context.Context, given tags.Set) tags.Set {
	return slices.Clone(given).WithReserved(managementOf(ctx).Tags)
}
