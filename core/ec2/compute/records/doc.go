// Package records holds the rows of EC2's instances, volumes, snapshots, images and hosts: their keys, their encoding,
// the transitions of their states, and the transaction that changes them together.
//
// # Guarantees
//
//   - A [Tx] fills one batch of the control shard. Writing a record through it also writes the derived data: the
//     counters of quotas and of hosts, the counts of placement groups, and the rows that tell hosts about their work.
//   - The commit fails if a record that was written has changed since it was read, or if a quota or the capacity of a
//     host would be exceeded. [Store.Update] then plans the change again.
//   - [Store.Update] charges the sizes of volumes, snapshots, images and saved memory, and the numbers of images and
//     active tasks, to their accounts, in the commit that changes their records. See usage.go.
//   - Records are MessagePack maps with short keys, and those keys never change. Nodes of the previous version read
//     what this version writes, and the other way round.
//   - The cache of decoded records is keyed by the revision of the row, so it never returns a stale record.
//
// # Out of scope
//
// The package neither handles EC2 requests nor chooses hosts. Its sibling packages decide what to change.
package records
