// Package throttle limits the calls of each account on one node, for all services together.
//
// # Guarantees
//
//   - An account never exceeds the [Limits] that the operator has set for it.
//   - Without such limits, an account is slowed down only while accounts compete: at least two accounts have made calls
//     in the last seconds, and the CPUs are saturated. Each account then gets a number of concurrency slots ("turns" in
//     identifiers), chosen to leave some CPU time idle. Further calls wait for a slot in FIFO order, and are rejected
//     after five seconds. An account with much less demand than the busiest one gets extra slots.
//   - A flood in one S3 bucket does not take all slots of its account. Calls to the account's much less busy buckets,
//     and to other services, may use a quarter more.
//   - A call holds no slot while it waits for its client, so slow transfers keep no other call waiting. A call that has
//     begun is refused only by [Call.Reserve].
//   - Callers without a valid signature share the account [Anonymous]. They are throttled in favor of real accounts,
//     but never cause a real account to be throttled: otherwise a health check would count as a second tenant.
//   - At most [MaxBuffered] calls of an account's root, and as many of its other principals, build a response or
//     hold a large one in memory at once. Responses that escaping can inflate also share [MaxResponseBytes].
//   - A call that is subject to none of these limits allocates nothing, and writes no memory that other calls share.
//
// The package knows no protocol and no action. Package httpd ties a [Call] to each connection, and the front ends turn
// a refusal into their throttling errors.
package throttle
