// Package agent runs the instances of one host. It reads the desired state from package compute, applies it with the
// hypervisor and the host's network, and reports the actual state.
//
// The work is done by the controllers in the packages below this one:
//
//   - instance: the life cycle of VMs, attachments, and migration.
//   - volume: the files of volumes, their snapshots and their mirrors.
//   - imagecache: cached images, fast restores, and warm images.
//   - hostnet: VPCs, firewall rules and the overlay on this host.
//   - space: the free space of the disk, which accounts share.
//   - statuscheck: the status checks of instances.
//
// The Agent composes them, routes the events of the metadata store and of the hypervisor to them, and holds the host
// lease.
//
// # Guarantees
//
//   - Every step can be repeated, and its result can be seen in the metadata store, the hypervisor, the network or the
//     host's files. If the agent is killed at any point and started again, it reads those and continues.
//   - If a VM stops by itself, crashes, or is destroyed by another program, the hypervisor's events report it. The
//     agent passes that on at once, with the reason.
//   - VMs that run when the agent starts keep running. VMs, disks, interfaces and network namespaces of this host that
//     no instance needs are removed at start and then periodically.
//   - Guests that were shut down with their host run again after its boot. That does not count as an instance-initiated
//     shutdown.
//   - Workers and transfers use fair queuing by account, and neither the agent nor a guest fills the disk's reserve.
//   - A guest that another host may take over stops when the host lease expires.
//
// # Out of scope
//
// This package is independent of protocols, permissions and quotas. It never changes the desired state.
package agent
