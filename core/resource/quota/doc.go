// Package quota holds the account quotas: their names, their defaults, what the operator has set for single accounts,
// and how much of each quota an account uses.
//
// A service enforces a quota in one of three ways:
//
//   - [Service.Charge] keeps the usage in a counter of the control shard, in the commit that changes the counted rows.
//   - [Service.Reserve] is for usage that no single commit can check, such as the bytes of buckets in several shards.
//   - A service that knows the usage itself compares it with [Service.Limit], and reports it through
//     [Service.AddMeter].
//
// # Guarantees
//
//   - Charge is exact, among all nodes and after a crash. Reserve is exact on one node; a node sees what other nodes
//     have admitted within two seconds.
//   - Only growth is refused. A lower quota removes nothing, and never blocks a deletion.
//   - A counter of a quota from [Common] is enforced only after [Service.Recount] has corrected it.
//   - Limit takes no lock, allocates nothing and does not read the metadata store, while at most Config.Cached accounts
//     have limits of their own. Startup loads at most that many. Beyond that number, the limits of an account are read
//     from the node's replica at their first use, and cached.
//
// # Rows
//
//	s3.q<account>             the limits that the operator has set, as a MessagePack map by name
//	quota.u<name>/<account>   the counter of Charge
//	quota.n<account><name>    the same for a quota from Define, unless its Spec names another row
//	quota.r<name>             written by each Recount that corrects the counters
//
// # Out of scope
//
// The package does not know the rows whose sizes are counted, or whether an account exists.
package quota
