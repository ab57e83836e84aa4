// Package hypervisor defines the interface between the agent of a host and a hypervisor: the description of a VM
// ([Spec]), the operations of a driver ([Driver]), and what the driver reports ([VM], [Event]).
//
// # Guarantees of a driver
//
//   - Every call is idempotent. If the VM already has the requested state, the call succeeds and changes nothing.
//     A call that a crash or its context interrupted can be repeated.
//   - No call takes longer than its context allows, even if the virtualisation daemon hangs. The result is then
//     unknown; call [Driver.Get].
//   - A driver uses only VMs that are marked with its owner. It never lists, stops or removes others on the same
//     host, and returns [ErrForeign] for their names.
//   - [Driver.Start] starts a VM paused. It executes no instruction and sends no packet before [Driver.Resume]. In
//     between, the agent moves its network interfaces behind the firewall.
//   - VMs keep running when the process that started them ends. A new driver lists them with their current state.
//   - Watchers receive every change of a VM's state, whatever caused it. If events may have been lost, because the
//     connection to the daemon broke or the watcher was too slow, they receive one [EventResync], which tells them to
//     list the VMs again.
//
// # Out of scope
//
// This package is independent of accounts, subnets, images, volumes and the control plane. A disk is a file or an NBD
// export, and a network interface is the name of a tap device, whatever made them.
//
// Package libvirt implements the interface with libvirt and QEMU, and package memory with VMs that run no guests.
// Package hypertest contains the tests that every driver must pass. Package image checks and creates disk files.
package hypervisor
