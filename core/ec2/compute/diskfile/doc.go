// Package diskfile holds what images and snapshots share to handle disk images as files: the interfaces to the object
// store and to the tools that convert disk images, and the directory for temporary files.
//
// Temporary files count against their account's quota, and stay out of the disk's reserve (package diskspace).
//
// A temporary file has holes where its content is zeros. The text of a [DiskError] names no file of the node, so the
// owner of the disk image may read it. The package knows no format of disk images and no record.
package diskfile
