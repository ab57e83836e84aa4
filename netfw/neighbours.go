//go:build linux

package netfw

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/netfw/hostfw"
	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// firewalls returns the firewalls that other programs keep on the host.
func (c *Config) firewalls() hostfw.Firewalls {
	f := hostfw.Firewalls{Prefix: c.Prefix}
	for _, s := range c.Services {
		p := hostfw.Port{Protocol: "tcp", Number: s.Port}
		if s.Protocol == UDP {
			p.Protocol = "udp"
		}
		if !slices.Contains(f.Ports, p) {
			f.Ports = append(f.Ports, p)
		}
	}
	return f
}

// eventPause limits how often the host's table is read while another program keeps changing its own rules.
const eventPause = 20 * time.Millisecond

// watchRules restores the host's table as soon as another program has changed it, until the host is closed.
func (h *Host) watchRules(events *nft.Events) {
	defer events.Close()
	for {
		if err := events.Wait(h.done); err != nil {
			if h.done.Err() == nil {
				h.log.Error("changes to the host's rules are now detected only by polling", "err", err)
			}
			return
		}
		h.restoreOutside()
		h.firewalls.Changed()
		time.Sleep(eventPause)
	}
}

// restoreOutside reinstalls the host's nftables table if another program has changed it. The next Verify reports the
// change, and any error that persists.
func (h *Host) restoreOutside() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.mu.prepared {
		return
	}
	if changed, _ := h.outside.Verify(); changed {
		h.mu.lostRules = true
		_ = h.ensureOutside()
	}
}

// Purge removes all that servers with a prefix have left on the host: namespaces, links, tables, routes, routing rules,
// proxy ARP, IP forwarding that was enabled only for guests, and rules added to third-party firewalls. It fails as Open
// does if the prefix is in use by another server than owner. It is idempotent.
func Purge(ctx context.Context, prefix, owner string) error {
	h, err := Open(ctx, Config{Prefix: prefix, Owner: owner})
	if err != nil {
		return err
	}
	err = link.EnsureProxies(nil, func(a netip.Addr) bool {
		// Remove proxy ARP for the addresses that are routed to this prefix's uplinks.
		return strings.HasPrefix(h.inherited[a], h.cfg.Prefix+"u")
	})
	_, sweepErr := h.Sweep(ctx) // no network is applied, so everything is a leftover
	// Sweep disables forwarding only if it finds the nftables table, and removes the routing rule only if it finds the
	// tunnel. Either may already be gone.
	err = errors.Join(err, sweepErr, link.ReturnForwarding())
	if used, usedErr := link.HasUplinks(); usedErr == nil && !used {
		err = errors.Join(err, link.DeleteTunnel(tunnelName(h.cfg.Prefix), OverlayPort))
	}
	return errors.Join(err, h.cfg.firewalls().Remove(ctx), h.Close())
}
