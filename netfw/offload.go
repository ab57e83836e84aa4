//go:build linux

package netfw

import (
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// offloader samples a NAT gateway's packets to find busy TCP connections, and moves them to a fast path that bypasses
// the gateway's namespace. This is only an optimization, so a failure costs only speed.
type offloader struct {
	network *network
	id      string // ID of the gateway's interface
	samples *link.PacketLog
	// The tracked connections of the network and of the gateway.
	outer, inner *link.FlowTable
	running      sync.WaitGroup
	closed       atomic.Bool
}

// startOffloader starts the offloader of the gateway with the given interface and namespace. The caller closes it.
func (n *network) startOffloader(id string, ns *link.Namespace) (o *offloader, err error) {
	o = &offloader{network: n, id: id}
	if o.outer, err = link.OpenFlows(n.ns); err != nil {
		return nil, err
	}
	if o.inner, err = link.OpenFlows(ns); err == nil {
		err = ns.Do(func() (err error) { o.samples, err = link.OpenPacketLog(nft.SampleGroup); return err })
		if err == nil {
			o.running.Go(o.run)
			return o, nil
		}
		o.inner.Close()
	}
	o.outer.Close()
	return nil, err
}

func (o *offloader) close() {
	o.closed.Store(true)
	_ = o.samples.Close()
	o.running.Wait()
	o.inner.Close()
	o.outer.Close()
}

// run offloads the connections that are sampled twice within a second.
func (o *offloader) run() {
	n, sampled := o.network, map[[2]netip.AddrPort]int{}
	var since, logged time.Time
	err := o.samples.ServeTCP(func(src, dst netip.AddrPort) {
		if time.Since(since) > time.Second {
			clear(sampled)
			since = time.Now()
		}
		key := [2]netip.AddrPort{src, dst}
		// Do not block on the lock: its holder may be waiting for this goroutine in close. A busy connection is soon
		// sampled again.
		if sampled[key]++; sampled[key]%2 != 0 || !n.mu.TryLock() {
			return
		}
		defer n.mu.Unlock()
		err := o.offload(src, dst)
		if err != nil && !errors.Is(err, link.ErrNotEstablished) && time.Since(logged) > time.Hour {
			logged = time.Now()
			n.host.log.Warn("cannot offload a NAT gateway connection", "interface", o.id, "err", err)
		}
	})
	if !o.closed.Load() {
		n.host.log.Warn("cannot offload a NAT gateway's connections", "interface", o.id, "err", err)
	}
}

// offload offloads a connection if that is allowed. The caller holds the network's lock.
func (o *offloader) offload(src, dst netip.AddrPort) error {
	n := o.network
	v, gateway := n.view.Load(), n.plugged[o.id]
	guest, here := n.plugged[v.byAddr[src.Addr()]]
	mark, routed := n.routing.marks[o.id]
	// Offload only from an active local guest to the outside, through a gateway without a bandwidth limit, and while
	// the network needs no repair.
	if !here || guest.Standby || !routed || gateway.Mbps > 0 || v.network.contains(dst.Addr()) ||
		n.damaged || n.staleFlows || !n.linksApplied {
		return nil
	}
	sources, err := o.sources(src, dst)
	// A connection that is translated before it reaches the gateway is not offloaded.
	if err != nil || sources[0] != src {
		return err
	}
	c := nft.NATConnection{GuestTap: TapName(n.host.cfg.Prefix, guest.ID), GatewayTap: TapName(n.host.cfg.Prefix, o.id),
		Mark: mark, Guest: src, Gateway: sources[1], Public: sources[2], Remote: dst}
	// conntrack will not see the offloaded packets, so turn off its TCP window checks in all three entries.
	ignoreWindows := func() error {
		return errors.Join(o.outer.IgnoreWindow(src, dst), o.inner.IgnoreWindow(src, dst),
			o.outer.IgnoreWindow(c.Gateway, dst))
	}
	if done, err := n.table.Offload(c, ignoreWindows); !done {
		return err
	}
	// Repeat both steps: in the meantime, packets may have restored sequence tracking in the conntrack entries, or
	// another connection may have reused the ports.
	if now, err := o.sources(src, dst); errors.Join(err, ignoreWindows()) != nil || now != sources {
		return n.table.EndOffloads()
	}
	return nil
}

// sources returns a connection's source address after each NAT stage: in the network's namespace, in the gateway's, and
// in the network's again.
func (o *offloader) sources(src, dst netip.AddrPort) (after [3]netip.AddrPort, err error) {
	for k, table := range []*link.FlowTable{o.outer, o.inner, o.outer} {
		if src, err = table.TranslatedSource(src, dst); err != nil {
			return after, err
		}
		after[k] = src
	}
	return after, nil
}
