// Package blob stores immutable blobs on one device: a directory with large append-only segment files, and an index
// from blobs to their locations. The segments have a checksum for every 64 KiB. The index is small and can be rebuilt
// from them.
//
// # Guarantees
//
//   - [Writer.Commit] returns nil only after the blob and everything that is needed to find it are durable. Concurrent
//     writers share the syncs of a segment.
//   - A blob is either completely visible or not at all, even after a crash.
//   - All returned data was verified with its checksum. A read of damaged data returns a [CorruptError] instead of the
//     data.
//   - [Device.Delete] and [Device.Quarantine] are durable when they return.
//   - Memory use does not depend on the number of blobs.
//   - With [Options.Timeout], no method waits for a disk that hangs, and an idle disk that fails is noticed.
//   - After a failed write or sync the device refuses writes (ErrFailed), but can still be read.
//
// # Requirements
//
// The files of the [vfs.FS] must allow concurrent calls of WriteAt, ReadAt and SyncData. Nothing else may use the
// directory. A blob ID must never be reused for other content.
//
// # Dependencies
//
// The package does not depend on placement, replicas, or what a blob is for. Back references are opaque bytes.
package blob
