package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/remote"
	"github.com/aureole-cloud/aureole/storage/kv/share"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// A restricted node is a compute-only node without the master key. It may call only the methods that are meant for it
// (see peer.Node.HandleRestricted), and may not write the roster or Config.ProtectedRows.
//
// A compute-only node is restricted from its admission. A node that an older release has admitted becomes restricted at
// its next start. The restriction is never lifted.

// RowPrefix is the key prefix of the roster and master key rows.
const RowPrefix = "cluster."

// NewGuard returns the guard with which a storage node limits the reads and writes of restricted nodes.
type NewGuard func(*Store, *share.Router) remote.Guard

// Servers returns the storage nodes that respond, in random order.
func (n *Node) Servers() []NodeInfo {
	all := slices.DeleteFunc(n.Roster().StorageNodes(), func(m NodeInfo) bool { return !n.Up(m.ID) })
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// CallStorageNode calls the storage nodes until one responds without an error. The call must be safe to
// repeat. If no node responds for as long as a commit would wait, the error is kv.ErrUnavailable.
func (n *Node) CallStorageNode(ctx context.Context, m peer.Method, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, n.timeout())
	defer cancel()
	return n.tryServers(ctx, func(server string, alone bool) ([]byte, error) {
		limit := n.timeout()
		if !alone { // a server that is cut off from the others must not use up all the time
			limit /= 4
		}
		attempt, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return n.CallMultiplexed(attempt, server, m, request)
	})
}

// bulkTimeout is how long an attempt of CallStorageNodeBulk may take.
const bulkTimeout = 10 * time.Minute

// CallStorageNodeBulk is like CallStorageNode, for a call that is large or slow. The call has a connection to itself,
// so that it does not delay the renewal of a lease. An attempt that has begun may outlast CallStorageNode's timeout.
func (n *Node) CallStorageNodeBulk(ctx context.Context, m peer.Method, request []byte) ([]byte, error) {
	trying, cancel := context.WithTimeout(ctx, n.timeout())
	defer cancel()
	return n.tryServers(trying, func(server string, _ bool) ([]byte, error) {
		attempt, cancel := context.WithTimeout(ctx, bulkTimeout)
		defer cancel()
		return n.Call(attempt, server, m, request)
	})
}

// tryServers calls try for the storage nodes, until a call succeeds or ctx is done.
func (n *Node) tryServers(ctx context.Context, try func(server string, alone bool) ([]byte, error)) ([]byte, error) {
	for last, pause := peer.ErrUnreachable, 200*time.Millisecond; ; pause = min(2*pause, time.Second) {
		servers := n.Servers()
		if r := n.store.remote.Load(); r != nil { // first the server to which this node has a connection
			if at := slices.IndexFunc(servers, func(m NodeInfo) bool { return m.ID == r.Server() }); at > 0 {
				servers[0], servers[at] = servers[at], servers[0]
			} else if len(n.Roster().Nodes) == 0 {
				servers = []NodeInfo{{ID: r.Server()}}
			}
		}
		for _, server := range servers {
			response, err := try(server.ID, len(servers) == 1)
			if err == nil || errors.Is(err, peer.ErrRemoved) {
				return response, err
			} else if ctx.Err() == nil {
				last = err
			}
		}
		if !peer.Sleep(ctx, pause) {
			return nil, fmt.Errorf("%w: %s", kv.ErrUnavailable, last.Error())
		}
	}
}

// activateRestricted is Activate for a node that may not write the roster.
func (n *Node) activateRestricted(ctx context.Context) error {
	self := n.cfg.Self
	// Skip the call if the roster is already up to date.
	if m := n.Roster().Find(self.ID); m != nil && m.State != Joining && m.Restricted && m.Host == self.Host &&
		m.Address == self.Address {
		return nil
	}
	if _, err := n.CallStorageNode(ctx, peer.Join, joinRequest{Node: self, Started: true}.encode()); err != nil {
		return err
	}
	return n.copyRoster(ctx)
}

// activate records that a node has started.
func (r *Roster) activate(self NodeInfo, alone bool) error {
	if err := r.update(self, alone); err != nil {
		return err
	}
	m := r.Find(self.ID)
	if m.State == Joining {
		m.State = Active
	}
	m.Restricted = m.Restricted || self.Restricted && m.ComputeOnly
	return nil
}
