// Package closure suspends, reopens and deletes accounts in all services.
//
// # Example
//
// The operator closes an account. IAM writes the account's [Record] in the commit that invalidates the account's keys.
// Each node caches these rows in a [Set]. IAM then denies other accounts access to the account's resources, and every
// account-aware controller skips its work. The coordinator then calls the [Hooks] of the services whose resources run
// by themselves: instances stop, and load balancers leave their hosts.
//
// Later the operator deletes the account. The row gets the state [Deleting]. The coordinator calls the hooks that free
// data outside the control shard, such as objects and disks. Then it deletes all rows that the services'
// table.Declaration values assign to the account, and finally the Record. Each step finds its work in the metadata
// store, so the next coordinator continues after a crash.
//
// Locked data survives a deletion. So do KMS keys that other accounts may use, for a waiting period, because those
// accounts' data may depend on them. Everything else is still deleted; otherwise one locked byte would let a tenant
// occupy any amount of storage. The account is then [Retained], and the deletion is repeated daily until nothing is
// left.
//
// A service that has only tables and controllers needs no code for any of this.
//
// After a compromise, [Service.SuspendWork] suspends an account's stored background work, which it finds through the
// same declarations.
//
// # Out of scope
//
// The package knows no individual service, and does not decide who may close or delete an account.
package closure
