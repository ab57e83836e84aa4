package libvirt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	lv "github.com/digitalocean/go-libvirt"
	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
)

const (
	agentChannel = "org.qemu.guest_agent.0"
	// agentTimeout is how many seconds the daemon waits for a freeze or a thaw. By default it waits forever.
	agentTimeout = 10
	// statusTimeout is the same for the agent's status.
	statusTimeout = 2
)

var errNoAgent = errors.New("no guest agent is running")

// agentChannels returns the channel for qemu-guest-agent. The daemon chooses the socket, and connects to it.
func agentChannels() []lx.DomainChannel {
	return []lx.DomainChannel{{
		Source: &lx.DomainChardevSource{UNIX: &lx.DomainChardevSourceUNIX{Mode: "bind"}},
		Target: &lx.DomainChannelTarget{VirtIO: &lx.DomainChannelTargetVirtIO{Name: agentChannel}},
	}}
}

// checkAgent returns ErrUnsupported if a VM has no channel, and errNoAgent if its guest has not opened the channel.
func checkAgent(x *lx.Domain) error {
	for _, c := range x.Devices.Channels {
		switch {
		case c.Target == nil || c.Target.VirtIO == nil || c.Target.VirtIO.Name != agentChannel:
		case c.Target.VirtIO.State == "connected":
			return nil
		default:
			return errNoAgent
		}
	}
	return fmt.Errorf("%w: the VM has no channel for a guest agent", hypervisor.ErrUnsupported)
}

// FreezeQuiesced is FreezeDisks with frozen file systems; see hypervisor.Driver. For files it is one call of the
// daemon, which thaws the guest even if this process has died meanwhile.
func (d *Driver) FreezeQuiesced(ctx context.Context, name string, disks []hypervisor.Disk) error {
	err := d.withDomain(ctx, "quiesce", name, func(l *lv.Libvirt, dom lv.Domain) error {
		x, err := liveXML(l, dom)
		if err != nil {
			return err
		}
		if err := checkAgent(x); err != nil {
			return fmt.Errorf("%w: %w", hypervisor.ErrUnsupported, err)
		}
		_, err = l.DomainAgentSetResponseTimeout(dom, agentTimeout, 0)
		return err
	})
	if err != nil {
		return err
	}
	return d.freezeDisks(ctx, name, disks, lv.DomainSnapshotCreateQuiesce)
}

// Thaw thaws the file systems of a guest; see hypervisor.Driver.
func (d *Driver) Thaw(ctx context.Context, name string) error {
	err := d.withDomain(ctx, "thaw", name, func(l *lv.Libvirt, dom lv.Domain) error {
		x, err := liveXML(l, dom)
		if err != nil || x.ID == nil || *x.ID < 0 { // only a running VM has an id
			return err
		}
		if err := checkAgent(x); err != nil {
			return err
		}
		// The agent handles commands in order, so the status comes after a freeze that is still under way. A thaw
		// without that check would also end a freeze that the guest has made itself.
		text, err := l.QEMUDomainAgentCommand(dom, `{"execute":"guest-fsfreeze-status"}`, statusTimeout, 0)
		if err != nil {
			return err
		}
		var status struct{ Return string }
		if len(text) == 1 && json.Unmarshal([]byte(text[0]), &status) == nil && status.Return == "thawed" {
			return nil
		}
		if err := ctx.Err(); err != nil { // the caller may have begun the next freeze
			return err
		}
		_, err = l.QEMUDomainAgentCommand(dom, `{"execute":"guest-fsfreeze-thaw"}`, agentTimeout, 0)
		return err
	})
	// A VM that is gone, or has no agent channel, has nothing to thaw.
	if errors.Is(err, hypervisor.ErrNotFound) || errors.Is(err, hypervisor.ErrUnsupported) {
		return nil
	}
	return err
}
