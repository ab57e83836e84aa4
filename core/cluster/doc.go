// Package cluster operates a cluster: it lets a server join one, plans and performs changes of its nodes, reports their
// state, and carries calls to the host of an instance. Package storage/cluster below it keeps the roster (the member
// list) and the metadata store.
//
//	Node         this server's membership: its role, its listener for other nodes, and its connection to them
//	Service      the operator's commands (status, drain, remove, promote, cordon) and the reports of the nodes
//	Monitor      observes the server and the cluster, for the verdict of package health
//	coordinator  background work on the leader of the control shard, which finishes what those commands began
//	HostCalls    consoles, screenshots, volume mirrors and migrations between hosts
//
// # Guarantees
//
//   - A single server runs no goroutine and keeps no listener here until the operator asks for a token.
//   - An empty directory with the settings of a node creates no region unless datadir.Init was called for it.
//   - A change of a node is decided by one commit of the roster and the ring. If the server that took the command dies
//     after it, the coordinator drains or removes the node's host.
//   - Without force, a node is removed only when it has no Raft votes, blobs, instances or volumes left.
//   - The status needs no majority. A compute-only node gets it from a storage node, and changes nothing.
//
// The JSON names and method numbers in this package are part of the wire format between nodes of different versions.
//
// # Dependencies
//
// The package needs the data directory, the metadata store, the ring and the host records. It knows no AWS protocol and
// no hypervisor.
package cluster

import "github.com/aureole-cloud/aureole/storage/peer"

// The calls between nodes that this package serves. The numbers are part of the protocol.
const (
	methodReport     peer.Method = 6
	methodConsole    peer.Method = 7
	methodScreenshot peer.Method = 8
	methodStatus     peer.Method = 13
	methodAudit      peer.Method = 30
	methodAuditCopy  peer.Method = 31
	methodDenial     peer.Method = 32
	methodTrace      peer.Method = 34
)
