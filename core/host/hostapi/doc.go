// Package hostapi implements the RPCs with which a compute-only host reports what it has observed, reads
// images and snapshots, and stores the blocks of snapshots. The host may be hostile, so it does not write these records
// itself. A metadata store node runs the same functions as for its local agent, and accepts only the few values that a
// host may decide.
//
// # Guarantees
//
//   - A report changes only the host's own record, and its instances, volumes, pending snapshots and fast restores.
//   - A report on an instance, a volume or the host takes effect only while that row is unchanged since the host read
//     it. So a call that arrives late changes nothing. After a report, the host's reads include its effect.
//   - A host reads only the files and the blocks that its instances, volumes, fast restores and warm images are created
//     from. Access expires at most a minute after the host stops needing them.
//   - A host writes only the blocks of the pending snapshots of its volumes. The node hashes and encrypts them, so a
//     host cannot change a chunk that another snapshot has.
//
// # Dependencies
//
// The package needs the services of core/ec2/compute. It does not know how a host finds a node.
package hostapi
