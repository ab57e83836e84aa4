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

// checkFounding guards the creation of a new region. A node that has lost its data directory must not start as a
// second, empty region with the address and keys of the first. No setting can override this, because settings survive
// the loss of the directory. Instead, "aureole cluster init" marks the directory itself.
func (n *Node) checkFounding(ctx context.Context) error {
	dir, sign := n.cfg.Dir, "this server has settings of a node"
	if dir.Used() || dir.Initialized() {
		return nil
	}
	if !n.hasNodeSettings() {
		caller := n.awaitCaller(ctx)
		if caller == nil {
			return ctx.Err()
		}
		sign = fmt.Sprintf("a node of a cluster calls this machine from %s", caller)
	}
	return fmt.Errorf("%s: %w, but %s. If its disk is not mounted, mount it. If the node has lost its data, run "+
		`"aureole cluster remove --force NODE" on another node, and start with --join. `+
		`To found a new cluster, run "aureole cluster init --data %[1]s" once`, dir.Path(), ErrNotInitialized, sign)
}

func (n *Node) hasNodeSettings() bool {
	return n.cfg.Address != "" || n.cfg.Name != "" || n.cfg.Zone != ""
}

// mayFoundAgain reports whether a start with the same settings on an empty directory may succeed as a new region.
func (n *Node) mayFoundAgain() bool {
	return !n.hasNodeSettings() && n.cfg.Token == "" && !n.cfg.ComputeOnly
}

// awaitCaller listens on the default cluster port for three election timeouts, and returns the address of any node that
// connects. Such a connection shows that this machine was a cluster node.
//
// Nodes ping each other twice in an election timeout. But the first ping after a response is skipped, and the second
// fails on the old connection, so a node that has only just stopped gets no new connection for more than one timeout.
// If its machine was unreachable, the caller's TCP also waits a second before it repeats a SYN.
func (n *Node) awaitCaller(ctx context.Context) net.Addr {
	if n.cfg.EndpointIP.IsLoopback() {
		return nil // a loopback-only server skips this delay
	}
	l, err := n.cfg.Network.Listen(ctx, "tcp", net.JoinHostPort(n.cfg.EndpointIP.String(), defaultPort))
	if err != nil {
		return nil // another process uses the port, so no node can have been listening there
	}
	ctx, cancel := context.WithTimeout(ctx, 3*n.cfg.ElectionTimeout)
	defer cancel()
	return peer.AwaitCaller(ctx, l)
}
