// Package repair keeps all replicas of blobs complete, undamaged and on the right devices, and deletes blobs that are
// no longer needed. A [Repairer] works in the background. A [Manager] manages the ring and changes it while the server
// is running.
//
// # Guarantees
//
//   - Moving blobs loses nothing. The replicator writes the replicas or fragments that the ring wants. It deletes
//     others only after all of these are durable, and never below the write quorum. The same holds for a conversion
//     between replicas and erasure codes.
//   - Every node repairs its own partitions, the least redundant blobs first, and yields to clients. A partition is
//     listed only if the digests of its devices differ or show work.
//   - A device that was marked as failed because it did not respond becomes active again when it works. It keeps its
//     replicas. Those of blobs that were deleted meanwhile are not copied, but deleted; see obsolete.go.
//   - A damaged replica is quarantined only after a good one was read completely, and is then replaced by a copy of
//     that. It is never modified. The last replica is always kept, even if it is damaged, and is reported.
//   - Garbage collection deletes only queued blobs, and blobs that are still unreferenced after the grace period.
//     After an error it deletes nothing. Pinned blobs are deleted later.
//   - A ring change is a commit that is conditioned on the ring it is based on. A device is removed only if it is
//     empty, unless it has failed or the removal is forced. A drain that leaves no write quorum is refused.
//   - [Repairer.Stop] and [Manager.Close] end all goroutines. Every kind of work can also be run once, synchronously.
//
// # Requirements
//
// The package needs a kv.Store for the ring, a function that opens devices, and the interfaces [Source] and [Liveness]
// for garbage collection.
//
// # Dependencies
//
// The package does not know what blobs and back references mean.
//
// # Locks
//
// Work on a blob locks that blob (Repairer.lock), so that different kinds of work never change its replicas at the
// same time. No other lock is acquired after that. Repairer.passes allows one run of each kind of work at a time, and
// is locked first.
package repair
