package kv

import "context"

// Reserve says how much of a store's reserved disk space a commit may use.
//
// A store that is low on space rejects batches that add data, and keeps the remaining space for getting out of that
// state. A batch does not show whether it helps: terminating an instance and disabling an access key only rewrite
// rows. So the caller declares it.
type Reserve uint8

// The levels. Their numbers are part of the peer protocol.
const (
	// ReserveNone is the default. A store that is low on space accepts the batch only if it mainly deletes.
	ReserveNone Reserve = iota
	// ReserveHalf is for cleanup operations that add rows, such as delete markers. A client can repeat those without
	// end, so they must leave space for ReserveAll.
	ReserveHalf
	// ReserveAll is for changes whose total size is bounded by the resources that exist, such as states and leases.
	ReserveAll
)

type reserveKey struct{}

// WithReserve returns a context whose commits may use the reserved space up to a level. It never lowers the level.
func WithReserve(ctx context.Context, level Reserve) context.Context {
	if level == ReserveNone || level <= ReserveOf(ctx) {
		return ctx
	}
	return context.WithValue(ctx, reserveKey{}, level)
}

// ReserveOf returns the level of a context.
func ReserveOf(ctx context.Context) Reserve {
	level, _ := ctx.Value(reserveKey{}).(Reserve)
	return level
}
