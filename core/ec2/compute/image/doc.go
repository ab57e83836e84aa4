// Package image manages machine images: registering, creating, copying, sharing and deregistering them, fast launch,
// and the tasks that import and export disk images.
//
// # Guarantees
//
//   - An image becomes available only after all of its objects or snapshots are durable.
//   - A task reads and writes a user's bucket with the permissions that its principal has when the task runs. A task
//     that a crash interrupted starts again.
//   - A cancelled task stops its work. The object of an import is charged to the account before it is stored.
//   - The objects of a deregistered image are deleted only when no instance, volume, image or pending copy needs them.
//   - A stored image has no kernel, initrd or command line of another account.
//
// # Out of scope
//
// The package does not parse disk images: it passes them to a [diskfile.Inspector].
package image
