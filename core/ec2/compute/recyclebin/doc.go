// Package recyclebin manages the retention rules of the Recycle Bin, and lists, restores and finally deletes the
// volumes, snapshots and images that the rules have retained.
//
// # Guarantees
//
//   - A retained resource keeps its row, and with the row its files, chunks, tags and its share of the quota. Only this
//     package shows such a resource to clients.
//   - A resource is either restored or deleted, in one commit, even if both are attempted at once.
//
// The commit that deletes a resource enters it into the Recycle Bin: see [records.Tx.Recycle]. This package is
// independent of hosts and files.
package recyclebin
