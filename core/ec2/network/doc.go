// Package network manages the virtual networks of the cloud: VPCs, subnets, route tables, internet gateways, network
// ACLs, DHCP options, security groups and their rules, network interfaces, and private and public addresses.
//
// # Guarantees
//
//   - All state is in the control shard of the metadata store, and every change is one commit. So an interface never
//     exists without its addresses, nor an address without its interface.
//   - No address is assigned twice, even if requests race: each address is a row, and the commit requires that the row
//     is absent.
//   - A public address gets a new owner only after every host that had it has removed it, or was removed from the
//     cluster.
//   - A request is rejected if hosts could not apply its result. Both sides use the checks in netfw/constraint.
//   - Nothing can be deleted while it is in use, even if requests race: the same commits count the users of each
//     resource.
//   - The default VPC (172.31.0.0/16) of an account is created once, on the account's first request.
//   - Reads use only memory. A watch keeps that cache up to date, and it includes a change made through this Service by
//     the time the call returns. The returned records are shared and must not be changed. Interfaces are kept in a
//     compact form, so two reads return the same pointer only for an interface that [Service.DesiredFor] has returned.
//   - With Config.CachedRecords, the cache holds only the recently used accounts, and the addresses from the pools. A
//     call for another account first loads that account, and gives the same result; [Service.Account] fails if it
//     cannot. A look-up by id, a cleanup sweep and a host assignment read single rows and load no account. A call loads
//     a further account only across a peering that this account has requested or accepted.
//   - Quotas ([Limits]) are checked before a change, and by its commit if concurrent requests could exceed them.
//
// # For core/ec2/compute: interfaces in the commit of an instance
//
// Package compute adds changes of the network to its own batch with a [Tx]:
//
//	err := controlstore.Update(ctx, store, op, func(b *kv.Batch) error {
//		tx := nets.Begin(b, account)
//		eni, err := tx.CreateInterface(network.InterfaceSpec{…, Attach: &network.Attach{Instance: id, …}})
//		// … add the rows of the instance to b …
//		tx.Flush() // once, last: adds all conditions and rows of the network to b
//		return err
//	}, nets) // nets catches up after a conflict, and includes the commit when Update returns
//
// To launch an instance, use [Tx.CreateInterface], or [Tx.Attach] for an existing interface. [Tx.StopInstance] releases
// an automatic public address, and [Tx.StartInstance] takes a new one. When an instance is terminated,
// [Tx.ReleaseInstance] deletes its interfaces or detaches them, depending on DeleteOnTermination, and releases the
// addresses.
//
// # For core/host/agent: the network of a host
//
// [Service.DesiredFor] returns the network that the interfaces on a host need: VPCs, subnets, routes, public addresses,
// and the security groups with their rules and members. [Service.Changed] tells when to call it again. The host calls
// [Service.DropClaims] for the public addresses that it has removed. [Service.DesiredSince] derives only the VPCs that
// have changed. [HostView] has the other reads of a host.
//
// # Out of scope
//
// This package knows nothing of hypervisors, packets and protocols, and of hosts only their ids. It does not check
// permissions: callers pass the account that makes the request, and only resources of that account are found.
package network
