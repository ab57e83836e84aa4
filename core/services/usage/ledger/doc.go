// Package ledger aggregates the records in package meter's inbox into hourly usage per resource, and stores it.
//
// # Example
//
// An instance starts at 10:20. The ledger notes its level and the time in the instance's state, and writes nothing more
// while the instance runs: a reader adds the time since then. The instance stops two days later. The ledger now writes
// that time to sheets, as five lines: the rest of the first hour, the rest of the first day, the whole day, the hours
// of the last day, and the last minutes. So work and storage grow with the number of changes, not with the number of
// resources.
//
// # Guarantees
//
//   - Each inbox record is counted exactly once. A commit lists the records that it consumed in the [Head] row, and the
//     next step deletes them before it reads more. Every commit is conditional on that row, so only one of two
//     competing coordinators succeeds.
//   - The changes of the control shard apply in the order of their commits, whatever the clocks of the nodes say.
//   - No amount before [Head.Closed] changes. Late usage is counted from that time on.
//   - Once a day, the states are reconciled with the resources' own rows. That adds the resources which are older than
//     the ledger, and corrects what a restore or a repair has changed.
//
// # Rows
//
// All rows are in one index shard. Times are Unix seconds, and days and months are those of UTC.
//
//	uh                                 the Head
//	ur <key>                           the last reading of a row of the control shard
//	us <resource>                      a state
//	ud <month> <resource> <day>        a sheet
//	ub <month> <account>               the bytes that count for Quota
//	uo <host>                          the times in which a host was lost
//	ui <node>                          the ids of a node's last records with counts
//
// # Out of scope
//
// The meaning of usage types, prices, and authorization.
package ledger
