// Package image inspects, converts and creates disk files.
//
// # Guarantees
//
//   - Files of unknown origin are checked by reading their headers in this package, before any other program opens
//     them. The emulator never has to guess the format. An image that refers to another file (a backing file, an
//     external data file, a parent or an extent) is refused with [ErrReference], because it could name any file of the
//     host. So is an image whose disk would be larger than the limit.
//   - New files are written under a temporary name, synced and renamed, so a file with its final name is complete. An
//     existing overlay is never replaced, because it holds a VM's data.
//   - The header check is not trusted. Every run of a QEMU tool is confined to the files of its disk, without privilege
//     or network (package confine), and opens no backing file that a header names. Without confinement no tool runs.
//
// # Dependencies
//
// qemu-img and qemu-nbd in the PATH, and what package confine needs. The supported formats are raw, qcow2, vmdk, vhd
// and vhdx.
//
// # Out of scope
//
// This package does not know what the disks are for or which VMs use them. To grow a file that a VM has open,
// use the driver.
package image
