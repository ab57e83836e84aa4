// Package hosting is the host-facing side of the EC2 control plane. An agent uses it to register its host, renew the
// host lease, read its assignments, and report what it has observed and done. The coordinator uses it to drain hosts
// and to recover the instances of lost hosts.
//
// # Guarantees
//
//   - A report changes the actual state of an instance and never overwrites what its owner has asked for. A report
//     about an earlier start, or from a host that no longer has the instance or volume, changes nothing.
//   - An instance is taken from a host only after the host lease has expired, and only if the guest was fenced or the
//     host was removed. A missed renewal is not enough: an unreachable host may still be running the guest.
//   - A guest may run on one host only, even while it moves.
//
// # Out of scope
//
// The package is independent of hypervisors, packets and disk files: package agent acts on the records.
package hosting
