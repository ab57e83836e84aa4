package cluster

import (
	"context"
	"time"
)

// denialTimeout is for the responses of all nodes, which look only into their memory.
const denialTimeout = 5 * time.Second

// ServeDenials makes serve respond to the requests of AskDenials.
func (n *Node) ServeDenials(serve func(ctx context.Context, request []byte) ([]byte, error)) {
	n.serveAudit(methodDenial, serve)
}

// AskDenials asks the other nodes why they have denied a request, and calls accept with one response at a time. It
// returns how many nodes have not responded. It asks no node before the cluster has its fifth version.
func (n *Node) AskDenials(ctx context.Context, request []byte, accept func(response []byte) error) (missing int) {
	ctx, cancel := context.WithTimeout(ctx, denialTimeout)
	defer cancel()
	return n.askAll(ctx, methodDenial, request, accept)
}
