// Package controlstore holds what the packages with rows in the control shard (accounts, keys, networks, instances)
// share: transactions, the encoding of records, the classification of metadata store errors, and in-memory caches that
// a watch keeps current. New kinds of records are encoded by [Schema].
//
// # Guarantees
//
//   - [Update] commits a change at most once, and plans it at most [MaxAttempts] times.
//   - [Schema.Decode] reads the output of [Schema.Encode]. It refuses a record from a newer release with [ErrSchema]
//     instead of reading part of it, and malformed bytes with [ErrMalformed].
//   - A [Follower] applies every commit, in order and without gaps. If it loses the watch, it lists all rows again;
//     until then the old copy stays readable. On a node with a partial replica (kv.Share), it sees only that replica's
//     rows.
//   - [Follower.Await] returns only once the copy includes the given commit, so that a caller reads its own writes.
//   - An [Index] lists every row of a snapshot under its search terms, unless a later commit has removed the term.
//   - [Invalidate] reports every changed row, or that it does not know which rows have changed.
//
// It is independent of its users' data: rows are bytes with a prefix, and records are anything that MessagePack can
// encode.
package controlstore
