package agent_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// launchTerminating launches instances that are terminated when their guests shut down, and waits until they run.
func (h *host) launchTerminating(n int) (ids []string) {
	h.Helper()
	res := testutil.MustGet(h.compute.Instances.Run(h.Context(), h.who,
		&compute.RunInput{Image: h.image, Type: "t3.nano",
			Min: n, Max: n, Interfaces: []compute.InterfaceRequest{{}}, ShutdownBehavior: "terminate"}))(h)
	for _, i := range res.Instances {
		ids = append(ids, i.ID)
	}
	h.become(records.Running, ids...)
	return ids
}

// reopen replaces the agent, and waits until the VMs of some instances run.
func (h *host) reopen(running ...string) {
	h.Helper()
	testutil.Must(h, h.agent.Close())
	h.open()
	for _, id := range running {
		testutil.Eventually(h.T, "the VM of "+id+" runs", func() bool {
			m, _ := h.driver.Get(h.Context(), id)
			return m.State == hypervisor.StateRunning
		})
	}
	h.become(records.Running, running...)
}

// stopsTogether is a driver whose guests shut down only when all of them have been asked to.
type stopsTogether struct {
	hypervisor.Driver
	asked *sync.WaitGroup
}

func (d stopsTogether) Stop(ctx context.Context, name string, grace time.Duration) error {
	d.asked.Done()
	d.asked.Wait()
	return d.Driver.Stop(ctx, name, grace)
}

func TestGuestsShutDownWithTheirHostAndRunAgain(t *testing.T) {
	h, ctx := newHost(t, 1), t.Context()
	ids := h.launchTerminating(5)
	var asked sync.WaitGroup
	h.config.Hypervisor = stopsTogether{h.driver, &asked}
	h.reopen(ids...)
	for range 3 { // the boot ID stays the same, as after a soft reboot
		asked.Add(len(ids))
		testutil.Must(t, h.agent.ShutDownGuests(ctx))
		for _, m := range testutil.MustGet(h.driver.List(ctx))(t) {
			if m.State.On() {
				t.Errorf("after the shutdown, the VM %s is %s", m.Name, m.State)
			}
		}
		h.reopen(ids...)
	}
	testutil.Must(t, h.driver.Stop(ctx, ids[0], time.Minute)) // the guest's own wish still counts
	h.become(records.Terminated, ids[0])
}

// libvirt-guests.service shuts guests down while a server that is not ordered against it is still running.
func TestGuestThatEndsWhileTheHostGoesDownRunsAgain(t *testing.T) {
	h, ctx := newHost(t, 1), t.Context()
	ids := h.launchTerminating(1)
	var down, noticed atomic.Bool
	h.config.ShuttingDown = func(context.Context) bool { noticed.Store(true); return down.Load() }
	h.reopen(ids...)
	down.Store(true)
	testutil.Must(t, h.driver.Stop(ctx, ids[0], time.Minute))
	testutil.Eventually(t, "the agent has seen the end of the VM", noticed.Load)
	testutil.Must(t, errors.Join(h.agent.Close(), h.driver.Undefine(ctx, ids[0]),
		h.compute.Hosting.HostBooted(ctx, "host-1", "earlier")))
	down.Store(false)
	h.open()
	h.reopen(ids...)
}
