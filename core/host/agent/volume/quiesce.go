package volume

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// A guest agent is controlled by the tenant, and may be missing, slow, unresponsive or hostile. So each call has a
// timeout, concurrent calls are limited, and a snapshot proceeds without the agent if necessary.

const (
	// quiesceSlots is how many guests are frozen at a time, and quiesceWait how long a snapshot waits for a slot.
	quiesceSlots = 2
	quiesceWait  = 5 * time.Second
	// thawPause is the time between two attempts to thaw a guest.
	thawPause = 2 * time.Second
)

// guest is the key of the controller that thaws.
type guest struct{ account, instance string }

func (c *Controller) newThawQueue() *controller.Controller[guest] {
	return controller.New(controller.Config[guest]{
		Name: "guest-thaw", Reconcile: c.thaw, Logger: c.log, Metrics: c.cfg.Metrics,
		Account: func(_ context.Context, g guest) (string, error) { return g.account, nil },
	})
}

// quiesce tries to switch disks to new top layers while the guest's file systems are frozen, and reports whether that
// has worked.
func (c *Controller) quiesce(ctx context.Context, g guest, disks []hypervisor.Disk) bool {
	waiting, cancel := context.WithTimeout(controller.ForAccount(ctx, g.account), quiesceWait)
	defer cancel()
	err := c.quiescing.Do(waiting, func() error {
		release, err := c.locks.Acquire(waiting, nil, g.instance)
		if err != nil {
			return err
		}
		defer release()
		err = c.cfg.Hypervisor.FreezeQuiesced(ctx, g.instance, disks)
		if err != nil && !errors.Is(err, hypervisor.ErrUnsupported) {
			c.thaws.AddNow(g)
		}
		return err
	})
	if err != nil {
		c.log.Info("taking a snapshot without freezing the file systems", "instance", g.instance,
			"err", errs.Clip(err.Error())) // the guest chooses a part of the text
	}
	return err == nil
}

// EnsureThawed thaws the guest of an instance in the background, if a snapshot has left it frozen. Call it for each
// guest with an agent that another process or another host has run before.
func (c *Controller) EnsureThawed(account, instance string) { c.thaws.Add(guest{account, instance}) }

// thaw is repeated until the agent indicates that the guest is thawed, or the VM is off. It yields to a snapshot.
func (c *Controller) thaw(ctx context.Context, g guest) (controller.Result, error) {
	thawing, yield := context.WithCancel(ctx)
	defer yield()
	release, err := c.locks.Acquire(ctx, yield, g.instance)
	if err != nil {
		return controller.Result{}, err
	}
	defer release()
	if c.cfg.Hypervisor.Thaw(thawing, g.instance) != nil { // not the host's failure, so retry without an error
		return controller.Result{AgainAfter: thawPause}, nil
	}
	return controller.Result{}, nil
}
