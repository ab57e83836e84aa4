package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	auditTimeout = 20 * time.Second // timeout for the responses of all nodes
	auditCalls   = 16               // concurrent calls, which bounds the memory of the responses
)

// ServeAudit implements audit.Nodes.
func (n *Node) ServeAudit(serve func(ctx context.Context, request []byte) ([]byte, error)) {
	n.serveAudit(methodAudit, serve)
}

// ServeAuditCopies implements audit.Cluster.
func (n *Node) ServeAuditCopies(serve func(ctx context.Context, request []byte) ([]byte, error)) {
	n.serveAudit(methodAuditCopy, serve)
}

func (n *Node) serveAudit(m peer.Method, serve func(ctx context.Context, request []byte) ([]byte, error)) {
	n.OnConnect(func(p *membership.Node) {
		p.Handle(m, func(ctx context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
			ctx, cancel := context.WithTimeout(ctx, auditTimeout)
			defer cancel()
			return serve(ctx, request)
		})
	})
}

// QueryAuditLogs implements audit.Nodes. It queries the audit logs of all other storage nodes.
func (n *Node) QueryAuditLogs(ctx context.Context, request []byte, accept func(response []byte) error) (missing int) {
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	return n.queryAll(ctx, methodAudit, request, accept)
}

// queryAll calls a method of all other storage nodes. A compute-only node serves no API calls, so it must neither learn
// the query nor add to the results.
func (n *Node) queryAll(
	ctx context.Context, method peer.Method, request []byte, accept func(response []byte) error,
) (missing int) {
	p := n.Peer()
	// A standalone server has no peers.
	if p == nil {
		return 0
	}
	var mu sync.Mutex
	var calls sync.WaitGroup
	slots := make(chan struct{}, auditCalls)
	for _, m := range p.Roster().StorageNodes() {
		if m.ID == n.ID() {
			continue
		}
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			response, err := p.Call(ctx, m.ID, method, request)
			mu.Lock()
			defer mu.Unlock()
			// A node that is still joining has served no calls.
			if (err != nil || accept(response) != nil) && m.State != membership.Joining {
				missing++
			}
		})
	}
	calls.Wait()
	return missing
}

// CallAudit implements audit.Cluster.
func (n *Node) CallAudit(ctx context.Context, node string, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	return n.Peer().Call(ctx, node, methodAuditCopy, request)
}

// AuditHolders implements audit.Cluster. It returns the nodes that may hold a copy of this node's audit log, in order
// of preference: active nodes in other zones, active nodes in this zone, then draining nodes. Each node begins with its
// successor in the roster, so that the copies are spread.
func (n *Node) AuditHolders() (ids []string) {
	p := n.Peer()
	if p == nil {
		return nil
	}
	all := p.Roster().StorageNodes()
	self := slices.IndexFunc(all, func(m membership.NodeInfo) bool { return m.ID == n.ID() })
	if self < 0 {
		return nil
	}
	var otherZone, sameZone, draining []string
	for _, m := range slices.Concat(all[self+1:], all[:self]) {
		switch {
		case m.State == membership.Joining:
		case m.State == membership.Draining:
			draining = append(draining, m.ID)
		case m.Zone != "" && m.Zone == all[self].Zone:
			sameZone = append(sameZone, m.ID)
		default:
			otherZone = append(otherZone, m.ID)
		}
	}
	return slices.Concat(otherZone, sameZone, draining)
}

// Membership implements audit.Cluster. A single server, as after a recovery, has no other members.
func (n *Node) Membership(node string) (member, up bool) {
	p := n.Peer()
	if p == nil || p.Roster().Find(node) == nil {
		return false, false
	}
	return true, p.Up(node)
}
