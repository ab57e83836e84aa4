// Package nft configures the firewall and the address translation of one namespace with nftables.
//
// # Guarantees
//
//   - The cost of a packet does not depend on the number of interfaces. Maps lead from an interface's name to the
//     chains of its groups, the rules of a group exist only once, and its members are elements of a set.
//   - Either the old rules or the new ones apply to a packet, never neither. An atomic transaction flushes the changed
//     chains and fills them again. A chain in use is never deleted, because deleting and adding it in one transaction
//     would let packets pass in between.
//   - Existing rules in the kernel are kept if they are right. Each rule has a comment that describes it, and only
//     chains whose comments differ are filled again. In sets, only missing and superfluous elements are changed.
//   - If the kernel refuses a change, the old rules stay in effect. One invalid interface does not prevent changes for
//     the others.
//
// # Dependencies
//
// A file descriptor of the namespace, and CAP_NET_ADMIN there. A Table is safe for concurrent use. It keeps a socket
// open, but closes it after a failed transaction, so that nothing of that transaction remains.
//
// # Out of scope
//
// This package is independent of links and routes, and does not decide on rules: package netfw does.
package nft
