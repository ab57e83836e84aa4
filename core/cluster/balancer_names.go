package cluster

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// balancerNameCall returns the RPC that resolves a load balancer's DNS name. The request is the client's zone, a space,
// and the name.
func balancerNameCall() peer.Endpoint[string, []netip.Addr] {
	return peer.Endpoint[string, []netip.Addr]{Method: 27, Callers: peer.AllNodes,
		Rule: peer.Rule{Name: "load balancer name", MaxRequest: 2 << 10, Rate: 1000, Parallel: 8}}
}

// Limits of a nameCache.
const (
	maxCachedNames = 4096
	nameLifetime   = 5 * time.Second
	nameTimeout    = 2 * time.Second
)

var errTooManyLookups = errors.New("cluster: too many load balancer lookups")

// ServeBalancerNames resolves the names of load balancers for compute-only nodes, if this is a storage node.
func (n *Node) ServeBalancerNames(resolve func(ctx context.Context, name, zone string) ([]netip.Addr, error)) {
	if n.computeOnly {
		return
	}
	n.OnConnect(func(p *membership.Node) {
		balancerNameCall().Serve(p.Node, func(ctx context.Context, _ peer.Caller, key *string) ([]netip.Addr, error) {
			zone, name, _ := strings.Cut(*key, " ")
			return resolve(ctx, name, zone)
		})
	})
}

// ResolveBalancer returns the addresses of the load balancer with a DNS name, or none. Unless it has a result cached
// within the last five seconds, it asks a storage node. For an unknown name, mayAsk must allow that. If it cannot
// ask, it returns the last known addresses, or else an error.
func (n *Node) ResolveBalancer(ctx context.Context, name, zone string, mayAsk func() bool) ([]netip.Addr, error) {
	key := zone + " " + name
	return n.balancerNames.resolve(key, mayAsk, func() ([]netip.Addr, error) {
		ctx, cancel := context.WithTimeout(ctx, nameTimeout)
		defer cancel()
		return balancerNameCall().Call(ctx, n.Peer().CallStorageNode, &key)
	})
}

// nameCache caches load balancer addresses. It stores only names that exist, so that lookups of made-up names evict
// nothing. The zero value is empty.
type nameCache struct {
	mu    sync.Mutex
	names map[string]cachedName
}

type cachedName struct {
	addrs   []netip.Addr
	queried time.Time
}

func (c *nameCache) resolve(name string, mayAsk func() bool, ask func() ([]netip.Addr, error)) ([]netip.Addr, error) {
	c.mu.Lock()
	last, known := c.names[name]
	// lookups of made-up names must not block refreshing known ones
	due := time.Since(last.queried) >= nameLifetime && (known || mayAsk())
	if due && known { // concurrent callers use the cached addresses during the refresh
		c.names[name] = cachedName{last.addrs, time.Now()}
	}
	c.mu.Unlock()
	// Without a lookup this error stands, and a known name is served from the cache below.
	addrs, err := last.addrs, errTooManyLookups
	if due {
		addrs, err = ask()
	}
	if err == nil {
		c.put(name, slices.Clone(addrs))
	} else if known {
		return slices.Clone(last.addrs), nil
	}
	return addrs, err
}

func (c *nameCache) put(name string, addrs []netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.names, name)
	if len(addrs) == 0 {
		return
	}
	if c.names == nil {
		c.names = map[string]cachedName{}
	}
	for other := range c.names { // evict random entries
		if len(c.names) < maxCachedNames {
			break
		}
		delete(c.names, other)
	}
	c.names[name] = cachedName{addrs, time.Now()}
}
