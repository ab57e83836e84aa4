package kv

import "context"

// Shared is a store that other processes may use too.
type Shared interface {
	Store
	// Standalone reports whether no other process uses it so far.
	Standalone() bool
	// Coordinate and Coordinates implement the package-level functions of the same names.
	Coordinate(ctx context.Context, work func(context.Context))
	Coordinates(ctx context.Context) bool
	// Version returns the cluster version. See Reached.
	Version() Version
	// Track adds or removes a cache that must be current before this process serves a request.
	Track(s *Subscription, on bool)
}

// Standalone reports whether this process is the only one that uses a store.
func Standalone(s Store) bool {
	shared, ok := s.(Shared)
	return !ok || shared.Standalone()
}

// Coordinate is for background work that one process, the coordinator, does for all. Until ctx is done, Coordinate
// calls work whenever this process becomes the coordinator, and cancels work when the process no longer is. Two
// coordinators may overlap for a moment, so commits still need their conditions.
func Coordinate(ctx context.Context, s Store, work func(context.Context)) {
	if shared, ok := s.(Shared); ok {
		shared.Coordinate(ctx, work)
		return
	}
	work(ctx)
}

// Coordinates reports whether a majority accepts this process as the coordinator now.
func Coordinates(ctx context.Context, s Store) bool {
	shared, ok := s.(Shared)
	return !ok || shared.Coordinates(ctx)
}

// Assigned returns the index shards whose background work this process does now, in ascending order. A job asks again
// before each step. Two processes may overlap for a step, so commits still need their conditions.
func Assigned(ctx context.Context, s Store) ([]Shard, error) {
	if spread, ok := s.(interface {
		Assigned(context.Context, Store) ([]Shard, error)
	}); ok {
		return spread.Assigned(ctx, s)
	}
	return IndexShards(s), nil
}
