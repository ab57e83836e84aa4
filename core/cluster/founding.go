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

// checkBootstrap decides whether an empty data directory may bootstrap a new region. A cluster node that has lost its
// directory must not start a second, empty region with the first one's address and keys. The override is a marker in
// the directory, written by "aureole cluster init". It cannot be a setting, because settings survive the loss of the
// directory.
func (n *Node) checkBootstrap(ctx context.Context) error {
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

// mayBootstrap reports whether this node could bootstrap a new region if it restarted with the same settings and an
// empty data directory.
func (n *Node) mayBootstrap() bool {
	return !n.hasNodeSettings() && n.cfg.Token == "" && !n.cfg.ComputeOnly
}

// awaitCaller detects whether this machine used to be a cluster node. It listens on the default cluster port for three
// election timeouts, and returns the address of a peer that connects, or nil.
//
// One timeout is not enough. Nodes ping each other twice per election timeout. But the first ping after a response is
// skipped, and the second fails on the old connection, so a node that has only just stopped gets no new connection for
// more than one timeout. If its machine was unreachable, the caller's TCP also waits a second before it repeats a SYN.
func (n *Node) awaitCaller(ctx context.Context) net.Addr {
	if n.cfg.EndpointIP.IsLoopback() {
		return nil // skip the delay for a loopback-only server
	}
	l, err := n.cfg.Network.Listen(ctx, "tcp", net.JoinHostPort(n.cfg.EndpointIP.String(), defaultPort))
	if err != nil {
		return nil // another process uses the port, so no node can have been listening there
	}
	ctx, cancel := context.WithTimeout(ctx, 3*n.cfg.ElectionTimeout)
	defer cancel()
	return peer.AwaitCaller(ctx, l)
}
