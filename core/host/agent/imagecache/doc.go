// Package imagecache keeps on one host the files that many instances and volumes share: the files of images, copies of
// snapshots that serve as backing files, and warm images (saved, pre-booted VMs for fast launch).
//
// It guarantees that a file is fetched once however many callers want it; that a downloaded file has the hash in its
// record; that a file has its final name only when it is complete; and that a warm image is used only while it matches
// its checksums.
//
// It needs the system bucket, the records of images and fast restores, and a hypervisor to boot the images that it
// warms. It must not depend on the layers of volumes or the life cycle of instances.
package imagecache
