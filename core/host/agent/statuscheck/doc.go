// Package statuscheck runs EC2's status checks for the instances of one host.
//
// # Guarantees
//
//   - A guest passes only after it has replied to a probe since its last start or reboot.
//   - A guest fails if it has not replied within records.BootGrace of its start, or for 15 seconds later on.
//   - The volumes and the guest fail while the VM is paused by a disk error, or an attached volume has failed.
//   - If the host cannot make a check for 15 seconds, the result is insufficient-data.
//   - Only changes are committed. A host without running instances does no work.
//
// # Dependencies
//
// The inventory of the host's instances and volumes, the states of its VMs, and a function that probes guests.
//
// # Out of scope
//
// The package is independent of packets and of EC2's protocol, and it does not act on a failure.
package statuscheck
