// Package meter lets services report resource usage. It writes the reports to an inbox in the metadata store, from
// which core/services/usage/ledger computes hourly usage. A level is a gauge, such as the size of a volume.
//
// # Three ways to measure
//
//   - A [Meter] reads levels from a control shard row: this instance runs, this volume has 8 GiB. The [Journal] adds
//     the reading to every commit that changes such a row, so the service has no further code.
//   - [AddDelta] changes a level that is the sum of many rows in an index shard, such as the bytes of a bucket. The
//     service calls AddDelta in the commit that changes those rows.
//   - A [Tally] counts requests and traffic in memory, and is stored once a minute.
//
// # Guarantees
//
// A level changes in the same commit as its cause, so no failure can separate the two, and no further sync is needed.
// Times are whole seconds of kv.Time.Steady, which ignores jumps of the clock. A Tally loses what it has not stored
// when its process dies, and never counts anything twice.
//
// # Rows
//
//	meter.i <name>                                        a Record that waits for the ledger, in any shard
//	meter.d <second> <account> <service> <id> <type>      the sum of the deltas of a second, in an index shard
//
// # Out of scope
//
// The package knows no individual service and no prices.
package meter
