// Package metric stores CloudWatch's metrics in the index shards, and computes their statistics and metric math.
//
// Tenants add custom metrics with [Store.Put]. The server's own metrics, whose namespaces begin with "AWS/", come from
// the [Recorder] of each node. A Recorder packs the metrics of all its sources into a few blocks, so the number of rows
// that a region writes depends on its nodes and not on its instances.
//
// # Guarantees
//
//   - Put stores all of its data or none, and the data is durable when Put returns nil.
//   - Reads see only the metadata store. So all nodes give the same result, wherever a value was recorded.
//   - A node that dies loses the metrics that its Recorder has not delivered, normally those of the current period. A
//     report that is delivered twice counts once.
//   - Data is deleted after [Retention]. An account has quotas for the number and the bytes of its custom series.
//
// # Rows
//
// A span is the day of a time, or its hour in the family "ms". Rows that have expired are therefore the first of their
// family. The rows "mb" are in the shard of the node, and all others in the shard of the account.
//
//	mc <account> <namespace> <source> <metric> <unit>   the listing of a custom series
//	mc <account> <namespace> <source> <node>            the listing of what a node records about a source
//	mq <account>                                        the number of custom series
//	mq <account> b                                      the bytes of their data
//	mm <span> <account>, ms <span> <account>            the part of those bytes that expires with a span
//	mm <span> <series> <minute> <unit>                  a Distribution of a custom series
//	ms <span> <series> <second> <unit>                  the same, for data of high resolution
//	mb <span> <node> <lane> <minute> <id>               a block
//
// # Out of scope
//
// The package is independent of wire protocols, authorization, and the meaning of individual metrics.
package metric
