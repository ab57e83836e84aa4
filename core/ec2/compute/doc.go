// Package compute handles tenants' requests for instances, volumes and placement groups.
//
// # Guarantees
//
//   - Every change is one durable commit of the control shard. RunInstances writes the instances, their volumes,
//     interfaces, addresses and tags, the quota and the capacity of the hosts in one commit, so an instance never
//     exists in part.
//   - States change as EC2's do: pending, running, stopping, stopped, shutting-down, terminated, each with the reason
//     that EC2 would give. A terminated instance stays visible for an hour.
//   - No host is given more instances than it has capacity for, and no account exceeds its quotas, even if requests
//     race: the commit checks both.
//   - The desired and the actual state of an instance are in one row. Requests change the desired state. The host reads
//     it, acts on it, and reports what it observes through package hosting, which changes the actual state. Neither
//     overwrites what the other wrote.
//   - Each read uses one snapshot, which includes every commit that returned before.
//
// # Instances and hosts
//
// The commit that creates an instance also chooses its host: package placement ranks the hosts of the same snapshot,
// and the commit fails if the chosen host has no capacity left. So there is no instance without a host, and the request
// itself reports a lack of capacity, as with EC2. Every change of the desired state also writes the row
// compute.b<host>/<instance>, the assignment, and the host watches those rows. The commit that makes the instance
// terminated removes the assignment; this happens only after the host has removed everything that belonged to the
// instance.
//
// # The packages below this directory
//
//   - records: the rows, their states and the transaction. All others build on it.
//   - placement, volumekey, diskfile: the choice of hosts, data keys, and temporary files.
//   - snapshot, image, recyclebin: the requests about those resources.
//   - hosting: what agents read and report, host leases, drains and recovery.
//   - controlplane: opens all of the above and runs their controllers.
//
// # Out of scope
//
// This package is independent of hypervisors, packets, disk files and protocols: package agent runs the instances, and
// front ends speak EC2.
package compute
