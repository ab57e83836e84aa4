// Package snapshot manages the snapshots of volumes: creating, copying, sharing, locking, archiving and deleting them,
// fast restore, and the access to single blocks for the EBS direct APIs.
//
// # Guarantees
//
//   - A snapshot of a volume holds the volume's content at one instant before the call returned. If the host does not
//     freeze the volume in time, the snapshot fails.
//   - A snapshot is completed only after all of its blocks are durable in the chunk store. A host writes the blocks
//     there itself; this package records the progress and the result.
//   - A block is charged to the account's quotas before it is stored. See allowance.go.
//   - The paired region can only read, and only what the caller of a copy may read. What that region sends changes
//     no existing snapshot. See region_transfer.go.
//   - Chunks are freed only when no snapshot, pending copy or unfilled volume needs them.
//
// # Out of scope
//
// The package is independent of the layers and files of a volume on its host.
package snapshot
