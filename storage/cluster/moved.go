package cluster

import (
	"slices"
	"sync"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// A node with a new address tells the others, and they change the roster. That needs a majority that can reach each
// other. After several nodes have moved at once there may be none, so the operator lists the new addresses
// (Config.Peers). The list need not say who is where: a node proves its id in the handshake. A discovered address
// overrides the roster's until the roster is updated, which each moved node does once it has started.

// move records that a node was found at an address that differs from its roster entry.
type move struct{ from, to string }

// addressOf returns the address at which a node is called. The caller holds n.refreshing.
func (n *Node) addressOf(m NodeInfo) string {
	if found, ok := n.moved[m.ID]; ok && found.from == m.Address {
		return found.to
	}
	delete(n.moved, m.ID)
	return m.Address
}

// findMoved periodically tries the addresses in Config.Peers to find unresponsive storage nodes, until n is closed.
func (n *Node) findMoved() {
	for peer.Sleep(n.lifetime, n.cfg.Election) {
		lost := slices.DeleteFunc(n.Roster().StorageNodes(), func(m NodeInfo) bool { return n.Node.Up(m.ID) })
		addresses := slices.Clone(n.cfg.Peers)
		n.refreshing.Lock()
		for _, m := range lost {
			if n.addressOf(m) != m.Address { // the node may have moved back
				addresses = append(addresses, m.Address)
			}
		}
		n.refreshing.Unlock()
		var all sync.WaitGroup
		for _, address := range addresses {
			if address != n.cfg.Self.Address {
				all.Go(func() { n.findAt(address, lost) })
			}
		}
		all.Wait()
	}
}

// findAt finds out which of the lost nodes is at an address.
func (n *Node) findAt(address string, lost []NodeInfo) {
	at := slices.IndexFunc(lost, func(m NodeInfo) bool { return n.Reaches(m.ID, address) })
	if at < 0 {
		return
	}
	n.refreshing.Lock()
	defer n.refreshing.Unlock()
	if m := n.Roster().Find(lost[at].ID); m != nil && n.addressOf(*m) != address {
		n.cfg.Logger.Info("a node was found at a new address", "node", m.Name, "address", address)
		n.moved[m.ID] = move{m.Address, address}
		n.adopt(n.Roster())
	}
}
