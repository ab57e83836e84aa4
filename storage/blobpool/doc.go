// Package blobpool stores blobs on several devices. A [Pool] writes a blob to the devices that the ring assigns
// to its partition, and reads it from any device with a good replica.
//
// # Guarantees
//
//   - [Writer.Commit] returns nil only after a majority of the replicas (ring.Ring.Quorum) is durable. The others are
//     completed in the background. If one of them fails, it is reported as damage.
//   - If the ring has an erasure code, a large blob is encoded while it arrives. Commit then needs one fragment more
//     than a read does, each in another failure domain. If there are too few devices for that, the blob is replicated
//     instead.
//   - A read finds a blob in whichever form the devices have it, even while the blob is moved or converted.
//   - If the devices of several nodes accept data, that majority is on at least two nodes.
//   - If a device fails during a write, the write continues as long as a majority is possible. Devices that are known
//     to be failed, suspect or full when the write begins are replaced by handoffs: fallback devices that stand in for
//     the partition's assigned devices, its primaries.
//   - If a replica is missing or damaged, or its device has an I/O error, a read continues with the next replica at the
//     same offset. Before it returns an error, it has tried all devices: first the primaries, and last the failed
//     devices. It never returns data that was not verified.
//   - With a single replica there is no overhead: no additional goroutine, copy or allocation except for the Writer and
//     the Reader.
//   - The memory per write is limited; see chunkSize and queueLen.
//
// # Requirements
//
// The caller opens and closes the devices. After [Pool.RemoveDevice] has returned, a device is no longer used and can
// be closed.
//
// # Dependencies
//
// The package does not know how a ring is built, how damaged replicas are repaired (see package repair), or what a blob
// is for.
//
// # Locks
//
// The ring and the set of devices are one immutable value behind an atomic pointer. Pool.mu only serializes changes of
// it. Whoever uses a device calls device.acquire, and RemoveDevice waits until all uses have ended.
package blobpool
