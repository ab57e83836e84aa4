package network

import (
	"context"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/netfw/constraint"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A host learns of a change some time after the commit, and it may be unreachable or fail to apply the change. Until
// then its kernel delivers a released public address to the previous owner. So the address must not get a new owner
// yet.
//
// Invariant: while a host may have a public address in its kernel, the row of the address names that host (a claim),
// and an address whose row exists is not given out.
//
//  1. A host claims an address before it configures the address (DesiredFor).
//  2. Releasing a claimed address only clears the owner in the row (Tx.releasePublic).
//  3. The host drops its claim after the address has left its kernel (DropClaims). The row of a released address is
//     deleted with the last claim. The coordinator drops the claims of a host that was removed from the cluster.
//
// The claims are in the row of the address so that nodes of versions without claims see the address as taken, too. Such
// nodes make no claims and delete the row when they release an address, so the invariant holds once all are upgraded.

// claimsPerCommit bounds the size of a batch.
const claimsPerCommit = 100

// releaseWait is how long an allocation from an exhausted pool waits for hosts to drop their claims.
const releaseWait = 5 * time.Second

// DesiredFor returns the network that a host needs for its NAT gateways, its load balancers and the given endpoints,
// and claims their public addresses for the host. An endpoint is the id of an instance, or of an interface without an
// instance. The result is valid even with an error: it lacks the addresses that could not be claimed.
func (s *Service) DesiredFor(ctx context.Context, host string, endpoints iter.Seq[string]) (Desired, error) {
	return s.DesiredSince(ctx, host, endpoints, Baseline{})
}

// DesiredSince is like DesiredFor, but derives only the VPCs that may have changed since the successful call described
// by since.
func (s *Service) DesiredSince(
	ctx context.Context, host string, endpoints iter.Seq[string], since Baseline,
) (Desired, error) {
	d, unclaimed := s.desiredFor(host, endpoints, since)
	if len(unclaimed) == 0 {
		return d, nil
	}
	err := s.editClaims(ctx, "network.ClaimAddresses", unclaimed, func(h *holderRecord) {
		// An empty ID means that the address has been released.
		if h.ID != "" && !slices.Contains(h.Hosts, host) {
			h.Hosts = append(h.Hosts, host)
		}
	})
	d, _ = s.desiredFor(host, endpoints, since) // an address may have changed its owner before the claim
	return d, err
}

// desiredFor returns a host's desired network. Public addresses that the host has not yet claimed are omitted and
// returned in unclaimed.
func (s *Service) desiredFor(
	host string, endpoints iter.Seq[string], since Baseline,
) (d Desired, unclaimed []netip.Addr) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	st := s.mu.state
	byVPC := map[string][]slot{}
	for _, k := range st.interfacesOn(host, endpoints) {
		vpc := st.nics.shared(k).VPC
		byVPC[vpc] = append(byVPC[vpc], k)
	}
	var changed []string
	stale, unchanged := st.stale(since), make([]string, 0, len(byVPC))
	for vpc := range byVPC {
		if stale(vpc) || st.vpcs.get(vpc) == nil {
			changed = append(changed, vpc)
		} else {
			unchanged = append(unchanged, vpc)
			// Keep a peered VPC's interfaces, which a changed peer needs.
			if st.inVPC.peerings.count(vpc) == 0 {
				delete(byVPC, vpc)
			}
		}
	}
	d = s.desired(byVPC, slices.Values(changed), st.nics.pin)
	d.Unchanged = unchanged
	for _, v := range d.VPCs {
		for k, nic := range v.Interfaces {
			v.Interfaces[k] = nic.withoutPublic(func(a netip.Addr) bool {
				if h := st.public.get(a.String()); h != nil && slices.Contains(h.Hosts, host) {
					return false
				}
				unclaimed = append(unclaimed, a)
				return true
			})
		}
	}
	return d, unclaimed
}

// interfacesOn returns the interfaces of the given endpoints, and those of the NAT gateways and load balancers of a
// host.
func (st *state) interfacesOn(host string, endpoints iter.Seq[string]) []slot {
	all := make([]slot, 0, 256)
	add := func(endpoint string) bool {
		for k := range st.nics.ofEndpoint(KeyOf(endpoint)) {
			all = append(all, k)
		}
		return true
	}
	endpoints(add)
	for id := range st.natsOn.ids(host) {
		if g := st.nats.get(id); g.Host == host {
			add(g.Interface)
		}
	}
	for id := range st.frontendsOn.ids(host) {
		for _, n := range st.frontends.get(id).Nodes() {
			if n.Host == host {
				add(n.Interface)
			}
		}
	}
	return all
}

// withoutPublic returns the interface without the public addresses for which omit returns true. It returns n itself if
// there are none.
func (n *Interface) withoutPublic(omit func(netip.Addr) bool) *Interface {
	out := n
	for k, a := range n.Addresses {
		if !a.Public.IsValid() || !omit(a.Public) {
			continue
		}
		if out == n {
			out = n.edit()
		}
		out.Addresses[k] = Address{Private: a.Private}
	}
	return out
}

// Claims returns the public addresses that a host has claimed.
func (s *Service) Claims(host string) []netip.Addr {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var all []netip.Addr
	for text := range s.mu.state.claims.ids(host) {
		if a, err := netip.ParseAddr(text); err == nil {
			all = append(all, a)
		}
	}
	return all
}

// DropClaims records that public addresses are no longer in the kernel of a host, or that the host is off permanently.
func (s *Service) DropClaims(ctx context.Context, host string, addrs []netip.Addr) error {
	return s.editClaims(ctx, "network.DropClaims", addrs, func(h *holderRecord) {
		h.Hosts = slices.DeleteFunc(h.Hosts, func(claimant string) bool { return claimant == host })
	})
}

// editClaims calls edit with a copy of the row of each address, and commits the rows whose number of claims has
// changed.
func (s *Service) editClaims(ctx context.Context, op string, addrs []netip.Addr, edit func(*holderRecord)) error {
	ctx = kv.WithReserve(ctx, kv.ReserveAll) // failover must work on a full disk
	for chunk := range slices.Chunk(addrs, claimsPerCommit) {
		err := s.commit(ctx, op, "", nil, func(tx *Tx) error {
			public := tx.state().public
			for _, a := range chunk {
				old := read(tx, public, a.String())
				if old == nil {
					continue
				}
				h := &holderRecord{ID: old.ID, Hosts: slices.Clone(old.Hosts)}
				edit(h)
				if len(h.Hosts) != len(old.Hosts) {
					tx.putPublic(a, h)
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// putPublic writes the row of a public address, or deletes it if the address has neither an owner nor claims.
func (tx *Tx) putPublic(a netip.Addr, h *holderRecord) {
	if h.ID == "" && len(h.Hosts) == 0 {
		drop(tx, tx.state().public, a.String())
		return
	}
	update(tx, tx.state().public, a.String(), h)
}

// releasePublic removes a public address from its owner. The address is free once no host claims it.
func (tx *Tx) releasePublic(account string, a netip.Addr) {
	tx.count(quotaOf(account, quotaPublic), -1)
	if h := read(tx, tx.state().public, a.String()); h != nil {
		tx.putPublic(a, &holderRecord{Hosts: h.Hosts})
	}
}

// takePublic assigns a free public address to an interface or an allocation, whose id is holder. The address is usable
// in a VPC with the given blocks.
func (tx *Tx) takePublic(account, holder string, blocks []netip.Prefix) (netip.Addr, error) {
	if err := tx.chargePublic(account); err != nil {
		return netip.Addr{}, err
	}
	st := tx.state()
	unavailable := func(a netip.Addr) bool {
		return constraint.PublicAddress(a, blocks) != nil || peek(tx, st.public, a.String()) != nil ||
			tx.s.Excluded.has(a)
	}
	for _, p := range tx.s.conf.PublicPool {
		// Skip the first and last address of the range.
		if a, ok := tx.s.public.pick(p, 1, 1, unavailable); ok {
			create(tx, st.public, a.String(), &holderRecord{ID: holder})
			return a, nil
		}
	}
	return netip.Addr{}, errs.New(errs.Unavailable, NoPublicAddress,
		"There are not enough free public addresses to satisfy the request.")
}

// changeAwaitingRelease is like change. If the pool is exhausted while released addresses are still claimed, it waits
// for the hosts, so that a client can release an address and allocate one at once.
func (s *Service) changeAwaitingRelease(ctx context.Context, op, account string, decide func(*Tx) error) error {
	timeout := time.NewTimer(releaseWait)
	defer timeout.Stop()
	for {
		changed, pending := s.Changed(), false
		err := s.change(ctx, op, account, func(tx *Tx) error {
			pending = len(tx.state().released) > 0
			return decide(tx)
		})
		if !pending || errs.ReasonOf(err) != NoPublicAddress {
			return err
		}
		select {
		case <-changed:
		case <-timeout.C:
			return err
		case <-ctx.Done():
			return err
		}
	}
}

func (st *state) linkPublic(h *holderRecord, addr string) {
	for _, host := range h.Hosts {
		st.claims.add(host, addr)
	}
	if h.ID == "" {
		st.released[addr] = true
	}
}

func (st *state) unlinkPublic(h *holderRecord, addr string) {
	for _, host := range h.Hosts {
		st.claims.del(host, addr)
	}
	delete(st.released, addr)
}
