package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// ErrNotInitialized means that an empty data directory may belong to a node which has lost its disk.
var ErrNotInitialized = errors.New("the data directory is empty")

// checkFounding keeps a node that has lost its directory from starting as a second, empty region under the address and
// the keys of the first. No setting can permit that start, because settings outlive the directory: the permission is in
// the directory itself.
func (n *Node) checkFounding(ctx context.Context) error {
	dir, sign := n.cfg.Dir, "this server is configured as a cluster node"
	if dir.Used() || dir.Initialized() {
		return nil
	}
	if !n.hasNodeSettings() {
		caller := n.awaitCaller(ctx)
		if caller == nil {
			return ctx.Err()
		}
		sign = fmt.Sprintf("a cluster node is contacting this machine from %s", caller)
	}
	return fmt.Errorf("%s: %w, but %s. If its disk is not mounted, mount it. If the node has lost its data, run "+
		`"aureole cluster remove --force NODE" on another node, and start with --join. `+
		`To create a new cluster, run "aureole cluster init --data %[1]s" once`, dir.Path(), ErrNotInitialized, sign)
}

func (n *Node) hasNodeSettings() bool {
	return n.cfg.Address != "" || n.cfg.Name != "" || n.cfg.Zone != ""
}

// mayFoundAgain reports whether a start with the same settings on an empty directory may succeed as a new region.
func (n *Node) mayFoundAgain() bool {
	return !n.hasNodeSettings() && n.cfg.Token == "" && !n.cfg.ComputeOnly
}

// awaitCaller listens for three election timeouts where a node without settings would.
//
// Nodes ping each other twice in an election timeout. But the first ping after a response is skipped, and the second
// fails on the old connection, so a node that has only just stopped gets no new connection for more than one timeout.
// If its machine was unreachable, the caller's TCP also waits a second before it repeats a SYN.
func (n *Node) awaitCaller(ctx context.Context) net.Addr {
	if n.cfg.EndpointIP.IsLoopback() {
		return nil // a server for this machine only starts without the delay
	}
	l, err := n.cfg.Network.Listen(ctx, "tcp", net.JoinHostPort(n.cfg.EndpointIP.String(), defaultPort))
	if err != nil {
		return nil // another process uses the port, so no node can have been listening there
	}
	ctx, cancel := context.WithTimeout(ctx, 3*n.cfg.ElectionTimeout)
	defer cancel()
	return peer.AwaitCaller(ctx, l)
}
