// Package throttle limits the calls of each account on one node, for all services together.
//
// # Guarantees
//
//   - An account never exceeds the [Limits] that the operator has set for it.
//   - Without such limits, an account is slowed down only while accounts compete: at least two accounts have made calls
//     in the last seconds, and the processors are saturated. The server then works on only so many calls of each
//     account at once that processor time is left. Further calls wait for a turn in the order of their arrival, and are
//     refused after five seconds. An account that asks for much less than the busiest account may exceed the number.
//   - A call has no turn while it waits for its client, so slow transfers keep no other call waiting. A call that has
//     begun is refused only by [Call.Reserve].
//   - Callers without a valid signature share the account [Anonymous]. They are slowed down for the sake of accounts,
//     but no account is slowed down for their sake: otherwise a health check would count as a second tenant.
//   - At most [MaxBuffered] calls of an account's root, and as many of its other principals, build a response or
//     hold a large one in memory at once. Responses that escaping can inflate also share [MaxResponseBytes].
//   - A call that is subject to none of these limits allocates nothing, and writes no memory that other calls share.
//
// The package knows no protocol and no action. Package httpd ties a [Call] to each connection, and the front ends turn
// a refusal into their throttling errors.
package throttle
