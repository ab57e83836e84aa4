// Package controller runs background work that brings the world in line with stored records. The work is one Reconcile
// function. The function is given a key, reads the current state for that key, takes a step, and says when it wants to
// be called again. Sources, such as a watch of the metadata store or a periodic listing, tell the [Controller] which
// keys need a call.
//
// It guarantees that Reconcile never runs twice at a time for one key; that a key added during a call gets another
// call; that a failed call is repeated with exponential backoff; and that no call or source is running when Run
// returns.
//
// Work for tenants is queued fairly between accounts (Config.Account, [FairSemaphore]), so that neither many nor long
// tasks of one account can starve another. [While] stops long-running work that was cancelled. Such work also passes
// the [Gate], which applies rate limits, revocation and quarantine.
//
// It needs Reconcile functions that are idempotent and that read their state afresh, because a key does not say what
// has changed, and because the queue is kept only in memory.
//
// It must not depend on what the keys identify, or how metrics are exported.
package controller
