// Package volumemirror keeps a copy of a set of files on another member, byte for byte.
//
// # Guarantees
//
// The caller keeps a record that says whether the copy is in sync. Only a copy in sync may take the place of the files.
//
//   - While the record may say "in sync", a change succeeds only if the copy has it, and a flush only if it is durable there.
//   - If the copy does not answer, the change waits until the record says "stale", and fails if that cannot be recorded. So a
//     member that is cut off, or whose copy has taken over, completes no change.
//   - A copy is compared in full on each new connection. It is recorded as stale before it is mended.
//
// # What it may not know
//
// The package does not know what the files hold, where the record is, or who may connect.
package volumemirror
