package hostnet

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/network"
)

// claimTimeout bounds a commit of public address claims, so that a lost quorum does not delay other changes for long. A
// claim records that this host may have the address configured.
const claimTimeout = 5 * time.Second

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
// or remove it. The caller holds h.mu.
func (h *Network) failedVPC(d *network.DesiredVPC, old *appliedVPC) *appliedVPC {
	public := publicAddresses(d)
	if old != nil {
		maps.Copy(public, old.public)
	} else if !h.swept { // an earlier process may have given the VPC any address that this host claims
		for _, addr := range h.cfg.Network.Claims(h.cfg.Host) {
			public[addr] = true
		}
	}
	return &appliedVPC{public: public}
}

// dropClaims tells the metadata store which public addresses have left the kernel, so that they can get new owners. The
// caller holds h.mu.
func (h *Network) dropClaims(ctx context.Context) error {
	// Until the first sweep, the kernel may hold addresses that an earlier process configured.
	if !h.swept {
		return nil
	}
	held := map[netip.Addr]bool{}
	for _, v := range h.applied {
		maps.Copy(held, v.public)
	}
	gone := slices.DeleteFunc(h.cfg.Network.Claims(h.cfg.Host), func(addr netip.Addr) bool { return held[addr] })
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	return h.cfg.Network.DropClaims(ctx, h.cfg.Host, gone)
}

// reportGateways tells the metadata store which NAT gateways are in effect with all their addresses. The caller holds
// h.mu.
func (h *Network) reportGateways(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	return h.cfg.Network.ReportNATGateways(ctx, h.cfg.Host, func(e *network.Interface) bool {
		v := h.applied[e.VPC]
		return v != nil && v.plan != nil && slices.Contains(v.plan.Desired.Interfaces, e)
	})
}
