// Package memory implements hypervisor.Driver with VMs that are only records. No guest runs, and no disk or tap device
// is opened. It lets everything above the hypervisor run without libvirtd, QEMU or root.
//
// # Guarantees
//
// The driver passes package hypertest. A simulated guest obeys every request at once: it shuts down, reboots and
// releases devices. A [Host] plays the part of the hypervisor's daemon, so its VMs outlive a driver, and drivers of
// several owners can share it. A host from [OpenHost] also outlives the process, though not a power failure. There is
// no console and no display, and the driver keeps no disk's key.
//
// # Dependencies
//
// Nothing, or a directory for OpenHost.
//
// # Out of scope
//
// What the VMs are for, and whether their files exist.
package memory
