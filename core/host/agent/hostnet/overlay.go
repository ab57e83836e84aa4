package hostnet

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/netfw"
)

// hostAddresses returns the addresses of hosts, or nil if no overlay can connect this host.
func (h *Network) hostAddresses() *hosting.HostAddresses {
	if h.locations != nil {
		if all := h.locations.Addresses(); all.ByID[h.cfg.Host].IsValid() {
			return all
		}
	}
	return nil
}

// versions returns numbers that grow with every change of the cloud's network, and of instance placement.
func (h *Network) versions() (ofNetwork, ofLocations uint64) {
	if h.locations != nil {
		ofLocations = h.locations.Version()
	}
	return h.cfg.Network.Version(), ofLocations
}

// takeBaseline returns the state that the last batch computed. flipped are the endpoints that have joined or left since
// then. hosts may be nil. The caller holds h.mu.
func (h *Network) takeBaseline(flipped []network.Key, hosts *hosting.HostAddresses) network.Baseline {
	var addresses map[string]netip.Addr
	if hosts != nil {
		addresses = hosts.ByID
	}
	b, valid := network.Baseline{Version: h.version, Moved: flipped}, h.version != 0
	if h.locations != nil {
		moved, complete := h.locations.TakeMoved()
		b.Moved, valid = append(moved, flipped...), valid && complete
	}
	for host, addr := range h.resolved {
		valid = valid && addresses[host] == addr
	}
	// After a failure, missed moves or a changed host address, an empty baseline recomputes every VPC.
	if !valid {
		b, h.resolved = network.Baseline{}, map[string]netip.Addr{h.cfg.Host: addresses[h.cfg.Host]}
	}
	return b
}

// addressHolders maps each externally routed address of a VPC's local interfaces to its instance id, or to its
// interface id if unattached.
func addressHolders(v *network.DesiredVPC) map[netip.Addr]string {
	holders := map[netip.Addr]string{}
	for _, e := range v.Interfaces {
		for _, addr := range e.RoutedAddresses() {
			holders[addr] = e.ID
			if e.Attachment != nil {
				holders[addr] = e.Attachment.Instance
			}
		}
	}
	return holders
}

// applyCluster connects this host with the others, if there are any, and adds their interfaces to d.
func (h *Network) applyCluster(ctx context.Context, d *network.Desired, hosts *hosting.HostAddresses) error {
	if hosts == nil {
		return nil
	}
	addresses := hosts.ByID
	c := netfw.Cluster{Self: addresses[h.cfg.Host], Closed: hosts.Ranges}
	c.Hosts = slices.DeleteFunc(slices.Clone(hosts.Sorted), func(addr netip.Addr) bool { return addr == c.Self })
	c.Keys = maps.Clone(hosts.Keys)
	delete(c.Keys, c.Self)
	// other returns the zero address for this host. It records each lookup, so that takeBaseline notices changes.
	other := func(host string) netip.Addr {
		h.resolved[host] = addresses[host]
		if addresses[host] == c.Self {
			return netip.Addr{}
		}
		return addresses[host]
	}
	h.cfg.Network.Hosts.AddRemote(d, func(k network.Key) netip.Addr { return other(h.locations.HostOf(k)) }, other)
	holders := map[netip.Addr]string{}
	for _, id := range d.Unchanged {
		maps.Copy(holders, h.applied[id].holders)
	}
	for _, v := range d.VPCs {
		maps.Copy(holders, addressHolders(&v))
		// VNI 0 marks a VXLAN ID collision. Log it only when the VPC first appears here.
		if v.VNI == 0 && h.applied[v.VPC.ID] == nil {
			h.log.Error("a VPC cannot reach other hosts, because the ID of an older VPC ends in the same six digits",
				"vpc", v.VPC.ID)
		}
	}
	c.Public, c.Relays = d.Public, hosts.Relays
	if !h.hasShare { // this host knows where all public addresses are, so it uses no other relay
		c.Relays = maps.Clone(c.Relays)
		maps.DeleteFunc(c.Relays, func(_ netip.Prefix, relay netip.Addr) bool { return relay != c.Self })
	}
	c.MayHaveMoved = func(public netip.Addr, claimed time.Time) bool {
		// A partitioned host learns only from ARP that an address has moved. It trusts that claim until it reaches the
		// metadata store again.
		reached := h.reached.Load()
		return holders[public] == "" || h.cfg.Frozen(holders[public]) || reached != nil && claimed.After(*reached)
	}
	return h.driver.ApplyCluster(ctx, c)
}

// awaitLocations waits until the instance locations are as recent as the caller's instance record. Otherwise a guest
// that has migrated would seem gone for a moment, and its connections with guests of this host would be dropped. A host
// without a quorum continues with its cached locations.
func (h *Network) awaitLocations(ctx context.Context) {
	if h.hostAddresses() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if err := h.locations.CatchUp(ctx); err != nil {
		h.log.Debug("the locations of instances may be stale", "err", err)
	}
}
