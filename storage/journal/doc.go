// Package journal keeps an encrypted copy of the metadata store on the ring, so that the data disks and the master key
// are enough to rebuild the store.
//
// The journal is a chain of segments, each a blob. In every round the coordinator takes a snapshot of its replica, and
// appends the rows that have changed since the last round. A checkpoint is a series of rounds that also append
// successive slices of all rows. So replaying the segments from the start of a complete checkpoint to the end of any
// later round gives that round's snapshot, and a checkpoint of any size delays no changes.
//
// # Guarantees
//
//   - No commit waits for the journal.
//   - A round counts once its segments are durable and the head row names them. That commit is conditional, so the
//     rounds of two overlapping coordinators never mix.
//   - Segments are deleted only after a later checkpoint is complete.
//   - A checkpoint begins when the changes since the last one outgrow the store, which bounds the journal's space.
//   - [Find] returns the newest round whose segments are all readable and authentic.
//
// In a cluster, the shards of one snapshot may be some milliseconds apart. The package does not know what rows mean,
// and does not cover an external index database.
package journal
