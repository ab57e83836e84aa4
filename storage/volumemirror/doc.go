// Package volumemirror keeps a mirror of a set of files on another node, byte for byte.
//
// # Guarantees
//
// The caller keeps a record that says whether the mirror is in sync. Only a mirror that is in sync may replace the
// files.
//
//   - While the record may say "in sync", a change succeeds only if the mirror has it, and a flush succeeds only if the
//     data is durable on the mirror.
//   - If the mirror does not respond, the change waits until the record says "stale", and fails if that cannot be
//     recorded. So a node that is cut off, or whose mirror has taken over, completes no change.
//   - A mirror is compared in full on each new connection. It is recorded as stale before it is repaired.
//   - A local disk failure closes the set and leaves the record alone, so that the mirror can take over.
//   - Once a mirror with a write-intent log (see [Set.Track]) has been in sync, a repair copies only the blocks that
//     were written since. Any other difference is corruption of one copy. Nothing tells which, so both are kept and the
//     caller is told.
//
// # Out of scope
//
// The package does not know what the files hold, where the record is, or who may connect.
package volumemirror
