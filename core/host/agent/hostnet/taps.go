package hostnet

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/netfw"
)

// PrepareTaps adds the interfaces of an instance to the network and makes their tap devices, which the VM opens.
func (h *Network) PrepareTaps(ctx context.Context, id string, spec *hypervisor.Spec, queues int) error {
	if h.driver == nil {
		return nil
	}
	if err := h.cfg.Network.CatchUp(ctx); err != nil { // another node may just have attached an interface
		return err
	}
	// Errors of other VPCs do not matter here. If the network of this instance failed, PrepareTap fails.
	applied := h.apply(ctx, map[string]bool{id: true})
	for _, e := range h.attachedTo(id) {
		tap, err := h.driver.PrepareTap(ctx, e.VPC, e.ID, queues)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrFailed, errors.Join(err, applied))
		}
		spec.NICs = append(spec.NICs, hypervisor.NIC{Tap: tap, MAC: e.MAC, Queues: queues})
	}
	return nil
}

// ErrNoTap is wrapped by the error of Plug if a tap of the VM is lost.
var ErrNoTap = netfw.ErrNoTap

// Plug moves the taps of a paused VM behind their firewall.
func (h *Network) Plug(ctx context.Context, id string) error {
	if h.driver == nil {
		return nil
	}
	h.awaitLocations(ctx)
	applied := h.apply(ctx, map[string]bool{id: true})
	for _, e := range h.attachedTo(id) {
		if err := h.driver.Plug(ctx, e.VPC, e.ID); err != nil {
			return fmt.Errorf("%w: %w", ErrFailed, errors.Join(err, applied))
		}
	}
	return nil
}

// Unplug removes the interfaces of an instance from the network, with their taps and rules. Errors of VPCs that the
// instance is not in are ignored, so that they do not keep it from being stopped or terminated.
func (h *Network) Unplug(ctx context.Context, id string) error {
	h.awaitLocations(ctx)
	err := h.apply(ctx, map[string]bool{id: false})
	var failed applyError
	if !errors.As(err, &failed) {
		return err
	}
	err = nil
	for _, e := range h.attachedTo(id) {
		err = errors.Join(err, failed[e.VPC])
	}
	return err
}

// InterfaceCount returns how many network interfaces an instance has.
func (h *Network) InterfaceCount(ctx context.Context, id string) (int, error) {
	if n := len(h.cfg.Network.Hosts.InterfacesOf(id)); n > 0 {
		return n, nil
	}
	err := h.cfg.Network.CatchUp(ctx) // the host may have seen a new instance before its interfaces
	return len(h.cfg.Network.Hosts.InterfacesOf(id)), err
}

// maxFlows is how many tracked connections migrate with an instance; they take less than 8 MiB. Any other connection
// resumes only on a packet from a side that the security groups allow to initiate it.
const maxFlows = 40_000

// ExportFlows returns the tracked connections of an instance, for ImportFlows on the target of its migration.
func (h *Network) ExportFlows(ctx context.Context, id string) ([]byte, error) {
	if h.driver == nil {
		return nil, nil
	}
	var all []netfw.Connection
	for _, e := range h.attachedTo(id) {
		found, err := h.driver.Connections(ctx, e.VPC, e.ID)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrFailed, err)
		}
		all = append(all, found...)
	}
	// Keep established connections first; they have the longest timeouts. Anybody can create the others by sending
	// packets to an open port.
	slices.SortFunc(all, func(a, b netfw.Connection) int { return cmp.Compare(b.Timeout, a.Timeout) })
	return json.Marshal(all[:min(len(all), maxFlows)])
}

// ImportFlows restores the tracked connections of an instance that is migrating here. Its guest must still be paused.
func (h *Network) ImportFlows(ctx context.Context, id string, data []byte) (err error) {
	if h.driver == nil {
		return nil
	}
	var all []netfw.Connection
	if err := json.Unmarshal(data, &all); err != nil {
		return fmt.Errorf("connections of %s: %w", id, err)
	}
	for _, e := range h.attachedTo(id) {
		err = errors.Join(err, h.driver.Track(ctx, e.VPC, e.ID, all))
	}
	return err
}
