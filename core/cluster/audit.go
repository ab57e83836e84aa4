package cluster

import (
	"context"
	"sync"
	"time"

	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	auditTimeout = 20 * time.Second // for the responses of all nodes
	auditCalls   = 16               // at a time, which bounds the memory of the responses
)

// ServeAudit implements audit.Nodes.
func (n *Node) ServeAudit(serve func(ctx context.Context, request []byte) ([]byte, error)) {
	n.OnConnect(func(p *membership.Node) {
		p.Handle(methodAudit, func(ctx context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
			ctx, cancel := context.WithTimeout(ctx, auditTimeout)
			defer cancel()
			return serve(ctx, request)
		})
	})
}

// AskAudits implements audit.Nodes. It asks no node before the cluster has its third version.
func (n *Node) AskAudits(ctx context.Context, request []byte, accept func(response []byte) error) (missing int) {
	p := n.Peer()
	if p == nil || !kv.Reached(n.store.KV, kv.ThirdVersion) {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	var mu sync.Mutex
	var calls sync.WaitGroup
	slots := make(chan struct{}, auditCalls)
	for _, m := range p.Roster().Current() {
		if m.ID == n.ID() {
			continue
		}
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			response, err := p.Call(ctx, m.ID, methodAudit, request)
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
