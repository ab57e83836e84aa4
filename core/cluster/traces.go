package cluster

import (
	"context"
	"time"
)

// traceTimeout limits the wait for the responses of all nodes. It is short because, while one node hangs, the others'
// trace buffers fill up.
const traceTimeout = 2 * time.Second

// Name returns the name of this node in its cluster, or "" for a single server.
func (n *Node) Name() string {
	if p := n.Peer(); p != nil {
		if self := p.Roster().Find(n.ID()); self != nil {
			return self.Name
		}
	}
	return ""
}

// ServeTraces registers serve as the handler for QueryTraces requests.
func (n *Node) ServeTraces(serve func(ctx context.Context, request []byte) ([]byte, error)) {
	n.serveAudit(methodTrace, serve)
}

// QueryTraces asks the other nodes for their latest requests, and calls accept with one response at a time. It returns
// how many nodes have not responded.
func (n *Node) QueryTraces(ctx context.Context, request []byte, accept func(response []byte) error) (missing int) {
	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()
	return n.queryAll(ctx, methodTrace, request, accept)
}
