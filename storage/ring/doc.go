// Package ring decides on which devices blobs are stored. A [Ring] is an immutable value that maps each of 2^P
// partitions to R devices. A [Builder] builds the next ring from the previous ring, a list of changes, a time and a
// seed.
//
// # Guarantees
//
//   - A lookup is a slice index: it needs no I/O, lock or allocation, and no database query.
//   - A ring is consistent: every partition has exactly [Ring.Width] = min(R, devices that accept data) replicas, all
//     on different devices. The decoder checks this too.
//   - Dispersion: the replicas of a partition are in as many different zones, and then nodes, as the weights allow. The
//     overload setting lets devices take more than their weight's share to improve dispersion.
//   - Balance: after the last step of a change, each device holds its weight's share to within one replica, unless
//     dispersion (see overload) requires otherwise.
//   - Minimal movement: a step moves only the replicas that weights or dispersion require, and at most one replica of a
//     partition. A partition is not moved again within Config.Window, unless a device that held it failed or was
//     removed. Neither limit applies to a device that returns with the blobs of a partition; see [Builder.Return].
//   - Fragments: a second table places the fragments of an erasure code. No failure domain has two fragments of a
//     partition, and if there are several zones, no zone has more than the parity. Weights never override that.
//   - Classes: with both SSDs and HDDs, there are further partitions on the SSDs, and the others avoid SSDs. That never
//     costs a replica or a failure domain.
//   - Determinism: the same ring, changes, time and seed give the same bytes.
//
// # How a step works
//
// The weights give a real-valued share for each device, and the ideal dispersion gives another set of shares; the
// overload chooses a point between the two (targets.go). The shares are rounded to whole numbers for zones, nodes and
// devices, from the top down (targets.go). Then the table is changed in three phases (layout.go, balance.go): the
// replicas of failed and removed devices are reassigned, replicas in too few zones or nodes are moved apart, and
// devices above their target give replicas to devices below their target. For each partition, the sets of devices that
// respect the bounds of every tier are the bases of a laminar matroid. That is why a chain of single exchanges (found
// by breadth-first search) can always reach the targets when no partition is frozen.
//
// # Dependencies
//
// The package does no I/O, reads no clock, has no source of randomness and knows nothing about blobs. Times and seeds
// are arguments.
package ring
