// Package diskfile holds what images and snapshots share to handle disk images as files: the interfaces to the object
// store and to the tools that convert disk images, and the directory for temporary files.
//
// Temporary files count against their account's quota, and stay out of the disk's reserve (package diskspace).
//
// A temporary file is sparse. The text of a [DiskError] contains no local paths, so the owner of the disk image may
// read it. The package does not depend on disk image formats or EC2 records.
package diskfile
