package hostnet

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/netfw"
)

// SetListeners replaces a load balancer's listeners. The change takes effect the next time the network is applied.
func (h *Network) SetListeners(vpc, balancer string, listeners []netfw.Listener) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.listeners[vpc] == nil {
		h.listeners[vpc] = map[string][]netfw.Listener{}
	}
	h.listeners[vpc][balancer] = listeners
	if len(listeners) == 0 {
		delete(h.listeners[vpc], balancer)
	}
	if len(h.listeners[vpc]) == 0 {
		delete(h.listeners, vpc)
	}
	if v := h.applied[vpc]; v != nil {
		// Forget the applied plan and version, so that the VPC is applied again.
		h.applied[vpc], h.version = &appliedVPC{public: v.public}, 0
	}
}

// listenersOf returns the listeners in a VPC. The caller holds h.mu.
func (h *Network) listenersOf(vpc string) (all []netfw.Listener) {
	for _, id := range slices.Sorted(maps.Keys(h.listeners[vpc])) {
		all = append(all, h.listeners[vpc][id]...)
	}
	return all
}

// Serve applies all changes of the network. It fails only if that leaves a load balancer without its interfaces, its
// public addresses or its listeners.
func (h *Network) Serve(ctx context.Context, f *network.Frontend) error {
	err := h.apply(ctx, nil)
	if failed, ok := errors.AsType[applyError](err); ok {
		// failed is keyed by VPC. The entry "claims" is a failure to claim public addresses.
		err = failed[f.VPC]
		if !f.Internal {
			err = cmp.Or(err, failed["claims"])
		}
	}
	return err
}
