package hostnet

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// repairInterval is how often the kernel state is compared with the applied configuration.
const repairInterval = 10 * time.Second

// repair restores and logs configuration that another program has removed from the kernel, and reports the instances
// without a tap.
func (h *Network) repair(ctx context.Context) error {
	h.sweeping.Lock()
	found, err := h.driver.Verify(ctx)
	h.sweeping.Unlock()
	h.blocked.Store(&found.Blocked)
	h.mu.Lock()
	for _, l := range found.Losses {
		h.log.Warn("part of the host network was lost; restoring it", "vpc", l.Network, "what", l.What)
		if v := h.applied[l.Network]; v != nil {
			// Forget the applied plan and version, so that the VPC is applied again.
			h.applied[l.Network], h.version = &appliedVPC{public: v.public}, 0
		}
	}
	h.mu.Unlock()
	err = errors.Join(err, h.apply(ctx, nil))
	unplugged := map[string]bool{}
	for _, id := range found.Unplugged {
		if e := h.cfg.Network.Hosts.Interface(id); e != nil && e.Attachment != nil {
			unplugged[e.Attachment.Instance] = true
		}
	}
	h.unplugged.Store(&unplugged)
	for id := range unplugged {
		h.cfg.Unplugged(id)
	}
	return err
}

// Warnings returns a message for the operator while a firewall of the host cuts guests off.
func (h *Network) Warnings() []string {
	if text := h.blocked.Load(); text != nil && *text != "" {
		return []string{"instances: " + *text}
	}
	return nil
}

// NeedsReplug reports whether an instance lacked a tap when the network was last checked.
func (h *Network) NeedsReplug(id string) bool {
	unplugged := h.unplugged.Load()
	return unplugged != nil && (*unplugged)[id]
}

// Replug replaces the interfaces of a running VM whose taps are lost. An emulator cannot open another tap for an
// interface, so the guest has to release the interface, and then finds a new one with the same MAC.
func (h *Network) Replug(ctx context.Context, id string, vms Interfaces) (failed error) {
	for _, e := range h.attachedTo(id) {
		connected, err := h.driver.Connected(ctx, e.VPC, e.ID)
		if err == nil && !connected {
			h.log.Warn("a running instance lost its tap device; replacing the interface", "instance", id, "interface",
				e.ID)
			if err = vms.CloseTap(ctx, id, e.MAC); err == nil {
				err = h.replaceInterface(ctx, id, e, vms)
			}
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%w: replace the interface of %s: %w", ErrFailed, e.ID, err))
		}
	}
	return failed
}
