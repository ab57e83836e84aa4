package peer

import (
	"context"
	"fmt"
)

// SetResolver sets the function that is called before a call to or from a node that the Trust does not list. The
// function may list that node by calling SetTrust.
func (n *Node) SetResolver(f func(ctx context.Context, id string)) { n.resolver.Store(&f) }

func (n *Node) resolve(ctx context.Context, id string) {
	if _, listed := n.trust.Load().Nodes[id]; !listed && n.resolver.Load() != nil {
		ctx, cancel := context.WithTimeout(ctx, n.cfg.Timeout)
		defer cancel()
		(*n.resolver.Load())(ctx, id)
	}
}

// use returns the link for a new call.
func (n *Node) use(ctx context.Context, id string) (*link, error) {
	n.mu.RLock()
	l := n.links[id]
	if l != nil {
		l.markUsed() // under the lock, for retire
	}
	n.mu.RUnlock()
	if l == nil && id != n.cfg.ID {
		n.resolve(ctx, id)
		l = n.linkOnDemand(id)
	}
	if l == nil || l.down.Load() {
		return nil, fmt.Errorf("%w: %s", ErrUnreachable, id)
	}
	return l, nil
}

// addressOnDemand returns the address of a node that is dialed on demand (see Trusted.OnDemand), or "" for any other
// node.
func (n *Node) addressOnDemand(id string) string {
	if known := n.trust.Load().Nodes[id]; known.OnDemand && !known.Removed {
		return known.Address
	}
	return ""
}

func (n *Node) linkOnDemand(id string) *link {
	n.mu.Lock()
	defer n.mu.Unlock()
	if address := n.addressOnDemand(id); n.links[id] == nil && address != "" && n.lifetime.Err() == nil {
		l := n.idleLink(id, address)
		l.markUsed()
		l.responded.Store(true) // the call stands in for the first ping
		n.links[id] = l
		n.tasks.Go(l.watch)
	}
	return n.links[id]
}

// retire closes an unused link's multiplexed session, and removes the link too if the node is dialed on demand. It does
// nothing if a call has begun.
func (l *link) retire() {
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	if l.used.Load() {
		return
	}
	l.endSession(errUnused)
	if l.n.links[l.id] == l && l.n.addressOnDemand(l.id) != "" {
		l.cancel()
		delete(l.n.links, l.id)
	}
}

// Connected returns the nodes with which this node has a connection, in either direction.
func (n *Node) Connected() map[string]bool {
	n.trusting.Lock()
	defer n.trusting.Unlock()
	ids := make(map[string]bool)
	for _, certs := range n.examined {
		ids[certs[0].Subject.CommonName] = true
	}
	return ids
}

// CallAt is like Call, on a connection to an address that is dialed for this call only. It takes up to Config.Timeout.
func (n *Node) CallAt(ctx context.Context, id, address string, m Method, request []byte) ([]byte, error) {
	l := n.idleLink(id, address)
	defer l.closeAll()
	defer l.cancel()
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timeout)
	defer cancel()
	c, err := l.open(ctx, m, request)
	if err != nil {
		return nil, err
	}
	return c.Finish()
}
