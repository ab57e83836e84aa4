package cluster

import (
	"context"
	"time"
)

// denialTimeout limits the wait for all nodes' responses. They only read from memory.
const denialTimeout = 5 * time.Second

// ServeDenials registers serve as the handler for QueryDenials requests.
func (n *Node) ServeDenials(serve func(ctx context.Context, request []byte) ([]byte, error)) {
	n.serveAudit(methodDenial, serve)
}

// QueryDenials asks the other nodes why they have denied a request, and calls accept with one response at a time. It
// returns how many nodes have not responded.
func (n *Node) QueryDenials(ctx context.Context, request []byte, accept func(response []byte) error) (missing int) {
	ctx, cancel := context.WithTimeout(ctx, denialTimeout)
	defer cancel()
	return n.queryAll(ctx, methodDenial, request, accept)
}
