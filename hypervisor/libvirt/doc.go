// Package libvirt implements hypervisor.Driver with libvirt, through the local socket of its daemon. It runs QEMU
// VMs (qemu:///system), with KVM or without.
//
// The process needs access to libvirtd's socket. To give the emulator's user access to directories, it must run as
// root. The package never starts, stops or configures the daemon.
//
// # Design
//
//   - The functions of the libvirt library have neither a context nor a time-out. So each call runs in a goroutine of
//     its own, on one of a few connections. A connection has only a few calls at a time, since the daemon processes at
//     most five per client. A caller stops waiting when its context is done. A connection on which a call takes longer
//     than Config.CallLimit is closed.
//   - Events have a connection of their own. When it breaks, it is made again, and the watchers get an EventResync.
//   - The serial console is opened as a pseudo-terminal. As a stream of the libvirt protocol, a slow reader would block
//     the connection.
//   - The owner of a VM is in the metadata of its domain. The driver caches it by UUID.
//
// Lock order: Driver.mu, then connection.mu. No lock is held during a libvirt call, except connection.mu while a
// connection is made.
package libvirt
