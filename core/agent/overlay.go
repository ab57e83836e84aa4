package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/network"
	"github.com/aureole-cloud/aureole/netfw"
)

// hostAddresses returns the addresses of the hosts that overlays can connect, or nil if this host is not among them.
// Members at loopback addresses share one machine.
func (a *Agent) hostAddresses() map[string]netip.Addr {
	if a.network.locations == nil {
		return nil
	}
	all := map[string]netip.Addr{}
	for id, list := range a.network.locations.Addresses() {
		if addr, err := netip.ParseAddr(list[0]); err == nil && addr.Is4() && !addr.IsLoopback() {
			all[id] = addr
		}
	}
	if !all[a.cfg.Host].IsValid() {
		return nil
	}
	return all
}

// maxFurther is how many addresses a host tells the others besides that of the cluster.
const maxFurther = 1024

// storeAddresses brings the addresses in the record of this host up to date.
func (a *Agent) storeAddresses(ctx context.Context, h compute.Host) error {
	address, further := a.cfg.Address(), a.furtherAddresses()
	if h.Address == address && slices.Equal(h.Further, further) {
		return nil
	}
	h.Address, h.Further = address, further
	_, err := a.cfg.Compute.SetHost(ctx, h)
	return err
}

// furtherAddresses returns the IPv4 addresses of a member besides that of the cluster.
func (a *Agent) furtherAddresses() (all []string) {
	self := net.ParseIP(a.cfg.Address())
	if !self.IsGlobalUnicast() {
		return nil
	}
	found, err := net.InterfaceAddrs()
	if err != nil {
		a.log.Warn("the addresses of the host cannot be read, and are open to the guests of other hosts", "err", err)
	}
	for _, f := range found {
		if n, ok := f.(*net.IPNet); ok && n.IP.To4() != nil && n.IP.IsGlobalUnicast() && !n.IP.Equal(self) {
			all = append(all, n.IP.String())
		}
	}
	all = all[:min(len(all), maxFurther)]
	slices.Sort(all)
	return all
}

// closedAddresses returns the further addresses of the other hosts.
func (a *Agent) closedAddresses() (all []netip.Addr) {
	for id, list := range a.network.locations.Addresses() {
		for _, text := range list[1:] {
			if addr, err := netip.ParseAddr(text); err == nil && id != a.cfg.Host {
				all = append(all, addr)
			}
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// networkVersion returns a number that grows with every change of the cloud's network and of the places of instances.
func (a *Agent) networkVersion() uint64 {
	if a.network.locations == nil {
		return a.cfg.Network.Version()
	}
	return a.cfg.Network.Version() + a.network.locations.Version()
}

// applyCluster connects this host with the others, if there are any, and adds their interfaces to d.
func (a *Agent) applyCluster(ctx context.Context, d *network.Desired) error {
	addresses := a.hostAddresses()
	if addresses == nil {
		return nil
	}
	c := netfw.Cluster{Self: addresses[a.cfg.Host], Closed: a.closedAddresses()}
	for _, addr := range addresses {
		if addr != c.Self {
			c.Hosts = append(c.Hosts, addr)
		}
	}
	slices.SortFunc(c.Hosts, netip.Addr.Compare)
	elsewhere := map[string]netip.Addr{}
	for instance, host := range a.network.locations.Hosts() {
		if addr, ok := addresses[host]; ok && addr != c.Self {
			elsewhere[instance] = addr
		}
	}
	a.cfg.Network.AddRemote(d, elsewhere)
	holders := map[netip.Addr]string{}
	for _, v := range d.VPCs {
		for _, e := range v.Interfaces {
			for _, ad := range e.Addresses {
				holders[ad.Public] = e.Attachment.Instance
			}
		}
		if v.VNI == 0 && a.network.applied[v.VPC.ID] == nil {
			a.log.Error("a VPC does not reach other hosts, because the id of an older one ends in the same six digits", "vpc", v.VPC.ID)
		}
	}
	c.Public = d.Public
	c.Silent = func(public netip.Addr, claimed time.Time) bool {
		// A host that is cut off hears only by ARP that an address has moved. It believes that until it reaches the store.
		reached := a.network.reached.Load()
		return holders[public] == "" || a.frozen(holders[public]) || reached != nil && claimed.After(*reached)
	}
	return a.net.ApplyCluster(ctx, c)
}

// translateRemote adds the interfaces on other hosts to n. Those that are on this host too are moving, and their packets
// go to the host that the store names.
func (a *Agent) translateRemote(n *netfw.Network, d *network.DesiredVPC, old *appliedVPC, internet map[string]bool) {
	if n.VNI = d.VNI; n.VNI == 0 {
		return
	}
	said := map[*network.Interface][]netfw.Address{}
	if old != nil && old.desired.SameShape(d) {
		for k, r := range old.desired.Remote {
			said[r.Interface] = old.network.Remote[k].Addresses
		}
	}
	local := make(map[string]*netfw.Interface, len(n.Interfaces))
	for k := range n.Interfaces {
		n.Interfaces[k].Away = false
		local[n.Interfaces[k].ID] = &n.Interfaces[k]
	}
	for _, r := range d.Remote {
		e := r.Interface
		addresses, ok := said[e]
		if !ok {
			addresses = a.translateInterface(e, d.VPC, internet[e.Subnet]).Addresses
		}
		n.Remote = append(n.Remote, netfw.Remote{ID: e.ID, Host: r.Host, Addresses: addresses, AnySource: !e.SourceDestCheck})
		if i := local[e.ID]; i != nil {
			i.Away = true
		} else {
			addResourceName(n, e)
		}
	}
}

// awaitLocations lets the locations catch up with what the caller has read of an instance. Otherwise a guest that has
// moved away would seem gone for a moment, and its connections with guests of this host would end. A host without a quorum
// goes on with what it knows.
func (a *Agent) awaitLocations(ctx context.Context) {
	if a.hostAddresses() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if err := a.network.locations.CatchUp(ctx); err != nil {
		a.log.Debug("the locations of instances may be stale", "err", err)
	}
}

// maxFlows is how many tracked connections move with an instance; they take less than 8 MiB. The others go on only when a
// side sends that the groups allow to begin a connection.
const maxFlows = 40_000

// exportFlows returns the tracked connections of an instance, for importFlows on the host that it moves to.
func (a *Agent) exportFlows(ctx context.Context, id string) ([]byte, error) {
	if a.net == nil {
		return nil, nil
	}
	var all []netfw.Connection
	for _, e := range a.cfg.Network.InterfacesOf(id) {
		found, err := a.net.Connections(ctx, e.VPC, e.ID)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errNetwork, err)
		}
		all = append(all, found...)
	}
	return json.Marshal(all[:min(len(all), maxFlows)])
}

// importFlows continues the connections of an instance that is moving here. Its guest must still be paused.
func (a *Agent) importFlows(ctx context.Context, id string, data []byte) (err error) {
	if a.net == nil {
		return nil
	}
	var all []netfw.Connection
	if err := json.Unmarshal(data, &all); err != nil {
		return fmt.Errorf("connections of %s: %w", id, err)
	}
	for _, e := range a.cfg.Network.InterfacesOf(id) {
		err = errors.Join(err, a.net.Track(ctx, e.VPC, e.ID, all))
	}
	return err
}
