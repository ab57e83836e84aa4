// Package volumemirror keeps a mirror of a set of files on another node, byte for byte. Together they behave like one
// disk with a write cache: no write is lost once a flush has succeeded after it.
//
// # Guarantees
//
// The caller keeps a record that says whether the mirror is in sync. Only a mirror that is in sync may take over.
//
//   - Changes reach the mirror in order, and a write does not wait for the mirror's response.
//   - While the record may say "in sync", a flush succeeds only if all earlier changes are durable on both nodes.
//   - If the mirror does not respond, changes wait until the record says "stale", and fail if that cannot be recorded.
//     So a node that is cut off, or whose mirror has taken over, completes no flush of new data.
//   - Either copy can be the bad one. If the local copy fails, hangs, is truncated or is older than the mirror, the
//     [Set] closes and leaves the record alone, so that the mirror can take over.
//   - A resynchronization reads only the regions that the write-intent bitmaps of the two copies list. The mirror is
//     recorded as stale before it is changed.
//   - A difference elsewhere is corruption, which [Set.Scrub] finds. A read error or a file's size tells which copy is
//     corrupt. Otherwise both are kept.
//
// bitmap.go explains how the older of two copies is recognized.
//
// # Out of scope
//
// The package does not know what the files hold, where the record is, or who may connect.
package volumemirror
