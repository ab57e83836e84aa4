package controller

import "context"

// Gate is the entry point of background work on behalf of tenants. It admits that work, as the listener admits
// requests. Each call of a controller with Config.Account passes these checks, in this order:
//
//  1. The call waits for its account's rate limit, without a worker slot.
//  2. The call is skipped while its account is paused. It is cancelled when the account is paused or recovered from a
//     compromise.
//  3. The call is omitted while its key is quarantined.
//  4. The call waits for its account's memory budget where it calls [Reserve].
//
// None of the checks fails a call. Work without an account, such as repair and fencing, passes no check. Each field may
// be nil.
type Gate struct {
	Rates      *Rates
	Pauses     *Pauses
	Quarantine *Quarantine
	Memory     *Memory
}

type gateKey struct{}

// WithGate returns a context for Run.
func WithGate(ctx context.Context, g Gate) context.Context {
	return context.WithValue(ctx, gateKey{}, g)
}

func gateOf(ctx context.Context) Gate {
	g, _ := ctx.Value(gateKey{}).(Gate)
	return g
}
