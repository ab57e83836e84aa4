// Package lifecycle runs the policies of Data Lifecycle Manager. A policy makes backups, which are snapshots or
// images, of its targets, which are volumes or instances. It has them copied to the paired region, and deletes them
// when their retention ends.
//
// # Guarantees
//
//   - Every change is an EC2 call by the policy's role, which is authorized and audited like any other.
//   - A backup gets reserved tags in the commit that creates it. These tags are the only list of a policy's backups, so
//     a crash neither loses a backup nor makes it twice, and nobody can pass a snapshot off as a backup.
//   - Only complete backups count toward retention. The newest complete backup of a target stays, unless the policy has
//     ExtendDeletion. Nothing is deleted while clock skew is suspected.
//   - The destination region expires its copies independently, and always keeps the newest copy of each target. The
//     paired region can ask for further copies, and for nothing else.
//
// # Out of scope
//
// The API's request and response formats, and how blocks are stored or sent.
package lifecycle
