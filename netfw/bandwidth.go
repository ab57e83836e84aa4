//go:build linux

package netfw

import (
	"errors"
	"maps"

	"github.com/vishvananda/netlink"

	"github.com/aureole-cloud/aureole/netfw/link"
)

// limiter returns the rate limiter that an instance's interfaces share, named after the end of its ID.
func (i Interface) limiter() link.Limiter { return link.Limiter(tail(i.instance(), 12)) }

// isLimited reports whether the tap of an interface is to have a limiter.
func (n *network) isLimited(i Interface) bool { return i.Mbps > 0 && !n.host.noLimiters.Load() }

// limit applies an interface's bandwidth limit to its tap. If the kernel lacks support, guests run without limits.
func (n *network) limit(tap netlink.Link, i Interface) error {
	if n.isLimited(i) {
		// limiters is nil until pruneLimiters has read the existing ones from the kernel.
		if n.limiters != nil {
			n.limiters[i.limiter()] = true
		}
		err := n.ns.Limit(tap, i.limiter(), i.Mbps)
		if !errors.Is(err, link.ErrNoLimiters) {
			return err
		}
		if !n.host.noLimiters.Swap(true) {
			n.host.log.Warn("guest bandwidth is not limited; install the kernel modules and restart the server",
				"err", err)
		}
	}
	return n.ns.Unlimit(tap)
}

// pruneLimiters removes the limiters that no interface needs, including those that an earlier process left.
func (n *network) pruneLimiters() (err error) {
	if n.limiters == nil {
		if n.limiters, err = n.ns.Limiters(); err != nil {
			return err
		}
	}
	unused := maps.Clone(n.limiters)
	for _, i := range n.desired {
		if i.Mbps > 0 {
			delete(unused, i.limiter())
		}
	}
	for l := range unused {
		if err := n.ns.RemoveLimiter(l); err != nil {
			return err
		}
		delete(n.limiters, l)
	}
	return nil
}
