package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/network"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/netfw"
)

// hostNetwork records which instances are on the host's network, and what was applied for each VPC.
type hostNetwork struct {
	locations *compute.Locations        // nil if machines have no network
	reached   atomic.Pointer[time.Time] // when the lease was last renewed

	mu      sync.Mutex // held while changes are applied
	on      map[string]bool
	applied map[string]*appliedVPC
	version uint64 // version of the cloud's network that was last applied; 0 after a failure
	swept   bool   // the networks that an earlier process left have been removed

	next struct {
		sync.Mutex
		turn *applyBatch // the batch that is applied next; nil if nobody waits for one
	}
}

// errNetwork is wrapped by errors that keep an instance from being connected to its network.
var errNetwork = errors.New("agent: network")

// applyError holds the errors of an application of the network, by VPC.
type applyError map[string]error

func (e applyError) Error() string { return errors.Join(e.Unwrap()...).Error() }

// Unwrap returns the errors, for errors.Is and errors.As.
func (e applyError) Unwrap() []error { return slices.Collect(maps.Values(e)) }

// applyBatch is one application of the network, for all callers that came while the previous one ran. It runs in the
// context of the agent, so that a caller that stops waiting does not cancel it for the others.
type applyBatch struct {
	membershipChanges []map[string]bool // instance -> whether it is to be on the network
	done              chan struct{}     // closed when the batch has been applied
	err               error             // valid once done is closed
}

// appliedVPC holds what was applied for a VPC and the records that it was made from. Records are never changed, only
// replaced, so equal pointers mean an unchanged network.
type appliedVPC struct {
	desired network.DesiredVPC
	network netfw.Network
	// public lists the public addresses that the kernel may have for the VPC. After a failure, the other fields are empty
	// and public also has the addresses from before the failure.
	public map[netip.Addr]bool
}

// claimTimeout bounds a commit of claims, so that a store without a quorum does not hold up other changes for long.
const claimTimeout = 5 * time.Second

// gather is the minimum time between two applications of network changes, so that changes in quick succession are applied
// together.
const gather = 10 * time.Millisecond

// followNetwork applies changes of the cloud's network, such as those of security group rules, to the host.
func (a *Agent) followNetwork(ctx context.Context) {
	if a.net == nil {
		return
	}
	var moved <-chan struct{}
	if a.network.locations != nil {
		moved = a.network.locations.Changed()
	}
	for {
		changed := a.cfg.Network.Changed()
		if err := a.apply(ctx, nil); err != nil && ctx.Err() == nil {
			a.log.Error("the network is not yet as it should be; trying again", "err", err)
			if !sleep(ctx, time.Second) {
				return
			}
			continue
		}
		applied := time.Now()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-moved:
		}
		if wait := gather - time.Since(applied); wait > 0 && !sleep(ctx, wait) {
			return
		}
	}
}

// apply adds instances to the host's network or removes them, as flip says, and applies all other changes of the network
// as well. Calls that come at the same time share one application, since its cost hardly depends on their number. If ctx
// is done, apply returns early, but the changes are still made.
func (a *Agent) apply(ctx context.Context, flip map[string]bool) error {
	if a.net == nil {
		return nil
	}
	w := &a.network
	w.next.Lock()
	t := w.next.turn
	if t == nil {
		t = &applyBatch{done: make(chan struct{})}
		w.next.turn = t
		a.work.Go(func() { a.joinBatch(t) })
	}
	t.membershipChanges = append(t.membershipChanges, flip)
	w.next.Unlock()

	select {
	case <-t.done:
		return t.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// joinBatch waits until the previous batch has been applied, then applies t. Only closing the agent cancels it.
func (a *Agent) joinBatch(t *applyBatch) {
	w := &a.network
	w.mu.Lock()
	defer w.mu.Unlock()
	w.next.Lock()
	w.next.turn = nil // later callers join the next batch
	w.next.Unlock()
	t.err = a.runBatch(a.life, t)
	close(t.done)
}

// runBatch applies what has changed since the last batch. The caller holds network.mu.
func (a *Agent) runBatch(ctx context.Context, t *applyBatch) error {
	w := &a.network
	same := true
	for _, flip := range t.membershipChanges {
		for id, on := range flip {
			same = same && w.on[id] == on
			if on {
				w.on[id] = true
			} else {
				delete(w.on, id)
			}
		}
	}
	version := a.networkVersion()
	if same && w.version == version {
		return nil
	}
	w.version = 0
	failed := applyError{}
	claiming, cancel := context.WithTimeout(ctx, claimTimeout)
	desired, err := a.cfg.Network.DesiredFor(claiming, a.cfg.Host, maps.Keys(w.on))
	cancel()
	if err != nil {
		failed["claims"] = err
	}
	if err := a.applyCluster(ctx, &desired); err != nil {
		failed["hosts"] = err
	}
	present := map[string]bool{}
	for i := range desired.VPCs {
		d := &desired.VPCs[i]
		id := d.VPC.ID
		present[id] = true
		old := w.applied[id]
		if old != nil && old.desired.Same(d) {
			continue
		}
		n := a.translate(d, old)
		if err := a.net.Apply(ctx, n); err != nil {
			failed[id] = err
			w.applied[id] = a.failedVPC(d, old)
			continue
		}
		w.applied[id] = &appliedVPC{*d, n, publicAddresses(d)}
	}
	for id := range maps.Clone(w.applied) {
		if present[id] {
			continue
		}
		if err := a.net.Remove(ctx, id); err != nil {
			failed[id] = err
			continue
		}
		delete(w.applied, id)
		if len(w.applied) == 0 { // remove what all networks share along with the last one
			if _, err := a.net.Sweep(ctx); err != nil {
				failed[""] = err
			}
		}
	}
	if err := a.dropClaims(ctx); err != nil {
		failed["claims"] = errors.Join(failed["claims"], err)
	}
	if len(failed) > 0 {
		return failed
	}
	w.version = version
	return nil
}

// publicAddresses returns the public addresses of a VPC's interfaces on this host.
func publicAddresses(d *network.DesiredVPC) map[netip.Addr]bool {
	all := map[netip.Addr]bool{}
	for _, e := range d.Interfaces {
		for _, ad := range e.Addresses {
			if ad.Public.IsValid() {
				all[ad.Public] = true
			}
		}
	}
	return all
}

// failedVPC returns the record of a VPC that could not be applied. The record makes the next batch apply the VPC again,
// or remove it. The caller holds network.mu.
func (a *Agent) failedVPC(d *network.DesiredVPC, old *appliedVPC) *appliedVPC {
	public := publicAddresses(d)
	if old != nil {
		maps.Copy(public, old.public)
	} else if !a.network.swept { // an earlier process may have given the VPC any address that this host claims
		for _, addr := range a.cfg.Network.Claims(a.cfg.Host) {
			public[addr] = true
		}
	}
	return &appliedVPC{public: public}
}

// dropClaims tells the store which public addresses have left the kernel, so that they can get new owners. The caller
// holds network.mu.
func (a *Agent) dropClaims(ctx context.Context) error {
	if !a.network.swept {
		return nil
	}
	held := map[netip.Addr]bool{}
	for _, v := range a.network.applied {
		maps.Copy(held, v.public)
	}
	gone := slices.DeleteFunc(a.cfg.Network.Claims(a.cfg.Host), func(addr netip.Addr) bool { return held[addr] })
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	return a.cfg.Network.DropClaims(ctx, a.cfg.Host, gone)
}

// prepareTaps adds the interfaces of an instance to the network and makes their tap devices, which the machine opens.
func (a *Agent) prepareTaps(ctx context.Context, id string, spec *hypervisor.Spec) error {
	// Errors of other VPCs do not matter here. If the network of this instance failed, PrepareTap fails.
	applied := a.apply(ctx, map[string]bool{id: true})
	for _, e := range a.cfg.Network.InterfacesOf(id) {
		tap, err := a.net.PrepareTap(ctx, e.VPC, e.ID)
		if err != nil {
			return fmt.Errorf("%w: %w", errNetwork, errors.Join(err, applied))
		}
		spec.NICs = append(spec.NICs, hypervisor.NIC{Tap: tap, MAC: e.MAC})
	}
	return nil
}

// plug moves the taps of a paused machine behind their firewall.
func (a *Agent) plug(ctx context.Context, id string) error {
	if a.net == nil {
		return nil
	}
	a.awaitLocations(ctx)
	applied := a.apply(ctx, map[string]bool{id: true})
	for _, e := range a.cfg.Network.InterfacesOf(id) {
		if err := a.net.Plug(ctx, e.VPC, e.ID); err != nil {
			return fmt.Errorf("%w: %w", errNetwork, errors.Join(err, applied))
		}
	}
	return nil
}

// unplug removes the interfaces of an instance from the network, with their taps and rules. Errors of VPCs that the
// instance is not in are ignored, so that they do not keep it from being stopped or terminated.
func (a *Agent) unplug(ctx context.Context, id string) error {
	a.awaitLocations(ctx)
	err := a.apply(ctx, map[string]bool{id: false})
	var failed applyError
	if !errors.As(err, &failed) {
		return err
	}
	err = nil
	for _, e := range a.cfg.Network.InterfacesOf(id) {
		err = errors.Join(err, failed[e.VPC])
	}
	return err
}

// translate converts the desired network of a VPC to a netfw.Network. For unchanged records it uses the results in old
// again.
func (a *Agent) translate(d *network.DesiredVPC, old *appliedVPC) netfw.Network {
	n := netfw.Network{ID: d.VPC.ID, Domain: a.cfg.Network.PrivateDomain(), NoDNS: !d.VPC.DNSSupport, ACLs: map[string]netfw.ACL{}}
	n.CIDRs = d.VPC.Blocks()
	internet := map[string]bool{}
	for _, s := range d.Subnets {
		n.Subnets = append(n.Subnets, netfw.Subnet{ID: s.Subnet.ID, CIDR: s.Subnet.CIDR})
		internet[s.Subnet.ID] = s.Internet
		if s.ACL != nil && !s.ACL.AllowsAll() {
			n.ACLs[s.Subnet.ID] = translateACL(s.ACL)
		}
	}
	saidInterfaces, saidGroups := old.lastApplied(d)
	local := make(map[netip.Addr]bool, len(d.Interfaces))
	n.Interfaces = make([]netfw.Interface, 0, len(d.Interfaces))
	for _, e := range d.Interfaces {
		i, ok := saidInterfaces[e]
		if !ok {
			i = new(a.translateInterface(e, d.VPC, internet[e.Subnet]))
		}
		for _, ad := range i.Addresses {
			local[ad.IP] = true
		}
		addResourceName(&n, e)
		n.Interfaces = append(n.Interfaces, *i)
	}
	a.translateRemote(&n, d, old, internet)
	for _, g := range d.Groups {
		out := netfw.Group{ID: g.Group.ID}
		if said, ok := saidGroups[g.Group]; ok {
			out.Ingress, out.Egress = said.Ingress, said.Egress
		} else {
			for _, r := range g.Group.Rules {
				rule := netfw.Rule{Protocol: r.Protocol, From: r.From, To: r.To, CIDR: r.CIDR, Group: r.Group}
				if r.Egress {
					out.Egress = append(out.Egress, rule)
				} else {
					out.Ingress = append(out.Ingress, rule)
				}
			}
		}
		for _, m := range g.Members {
			if !local[m] {
				out.Remote = append(out.Remote, m)
			}
		}
		n.Groups = append(n.Groups, out)
	}
	return n
}

func translateACL(acl *network.ACL) (out netfw.ACL) {
	for _, e := range acl.Entries {
		if !e.CIDR.Addr().Is4() {
			continue
		}
		entry := netfw.ACLEntry{Allow: e.Allow, Rule: netfw.Rule{Protocol: e.Protocol, From: e.From, To: e.To, CIDR: e.CIDR}}
		if e.Protocol == network.ICMP || e.Protocol == network.ICMPv6 {
			entry.From, entry.To = e.ICMPType, e.ICMPCode
		}
		if e.Egress {
			out.Egress = append(out.Egress, entry)
		} else {
			out.Ingress = append(out.Ingress, entry)
		}
	}
	return out
}

// addResourceName tells the resolver the name with the id of an interface's instance, if it is to know it.
func addResourceName(n *netfw.Network, e *network.Interface) {
	if e.Attachment.ResourceNameA {
		n.Records = append(n.Records, netfw.Record{Name: e.Attachment.Instance + "." + n.Domain, Addresses: []netip.Addr{e.Addresses[0].Private}})
	}
}

// lastApplied returns what translate made of the records in v. It leaves out the interfaces if the VPC or one of its
// subnets has changed, because interfaces depend on them.
func (v *appliedVPC) lastApplied(d *network.DesiredVPC) (map[*network.Interface]*netfw.Interface, map[*network.Group]*netfw.Group) {
	if v == nil {
		return nil, nil
	}
	var interfaces map[*network.Interface]*netfw.Interface
	if v.desired.SameShape(d) {
		interfaces = make(map[*network.Interface]*netfw.Interface, len(v.desired.Interfaces))
		for k, e := range v.desired.Interfaces {
			interfaces[e] = &v.network.Interfaces[k]
		}
	}
	groups := make(map[*network.Group]*netfw.Group, len(v.desired.Groups))
	for k := range v.desired.Groups {
		groups[v.desired.Groups[k].Group] = &v.network.Groups[k]
	}
	return interfaces, groups
}

func (a *Agent) translateInterface(e *network.Interface, v *network.VPC, internet bool) netfw.Interface {
	mac, err := net.ParseMAC(e.MAC)
	if err != nil {
		a.log.Error("an interface has a bad MAC", "interface", e.ID, "mac", e.MAC) // Apply refuses it
	}
	i := netfw.Interface{ID: e.ID, MAC: mac, Subnet: e.Subnet, Groups: e.Groups, AnySource: !e.SourceDestCheck}
	if e.Attachment.ResourceName {
		i.Hostname = e.Attachment.Instance
	}
	for _, ad := range e.Addresses {
		out := netfw.Address{IP: ad.Private, Name: a.cfg.Network.PrivateName(ad.Private)}
		if internet && ad.Public.IsValid() {
			out.Public = ad.Public
			if v.DNSHostnames {
				out.PublicName = a.cfg.Network.PublicName(ad.Public)
			}
		}
		i.Addresses = append(i.Addresses, out)
	}
	return i
}
