package agent_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// slowGuests is a driver whose guests need a simulated time to shut down.
type slowGuests struct {
	hypervisor.Driver
	need    time.Duration
	pressed chan struct{} // if not nil, Stop sends to it and then waits until it is canceled
}

func (d slowGuests) Stop(ctx context.Context, name string, grace time.Duration) error {
	if d.pressed != nil {
		d.pressed <- struct{}{}
		<-ctx.Done()
		return ctx.Err()
	}
	return d.Driver.Stop(ctx, name, grace-d.need)
}

func (d slowGuests) Reboot(_ context.Context, _ string, grace time.Duration) (bool, error) {
	return grace < d.need, nil
}

func hostWithSlowGuests(t *testing.T, guests slowGuests, n int) (*host, []string) {
	h := newHost(t, 1)
	testutil.Must(t, h.agent.Close())
	guests.Driver = h.driver
	h.config.Hypervisor = guests
	h.open()
	ids := h.launch(n)
	h.become(records.Running, ids...)
	return h, ids
}

func TestGuestGetsMinutesToShutDownAndItsOwnerSeesAPowerCut(t *testing.T) {
	for need, wantCut := range map[time.Duration]bool{3 * time.Minute: false, time.Hour: true} {
		h, ids := hostWithSlowGuests(t, slowGuests{need: need}, 4)
		ctx, account, instances := t.Context(), h.who.AccountID, h.compute.Instances
		testutil.MustGet(instances.Stop(ctx, account, ids[:1], false))(t)
		testutil.MustGet(instances.ForceStop(ctx, account, ids[1:2]))(t)
		testutil.MustGet(instances.Terminate(ctx, account, ids[2:3]))(t)
		testutil.Must(t, instances.Reboot(ctx, account, ids[3:]))
		for n, action := range []string{"stop", "forced stop", "termination", "reboot"} {
			var i *records.Instance
			testutil.Eventually(t, "the end of the "+action, func() bool {
				i = testutil.MustGet(instances.Instance(ctx, account, ids[n]))(t)
				return i.State == i.Desired && i.Rebooted == i.Reboots
			})
			if shown := i.Reason.Message + i.TransitionReason; strings.Contains(shown, "powered off") != wantCut {
				t.Errorf("the %s of a guest that needs %v shows %q; want a power cut: %t", action, need, shown, wantCut)
			}
		}
	}
}

func TestSkipOsShutdownEndsATerminationThatWaits(t *testing.T) {
	pressed := make(chan struct{}, 1)
	h, ids := hostWithSlowGuests(t, slowGuests{pressed: pressed}, 1)
	testutil.MustGet(h.compute.Instances.Terminate(t.Context(), h.who.AccountID, ids))(t)
	<-pressed
	testutil.MustGet(h.compute.Instances.TerminateForced(t.Context(), h.who.AccountID, ids))(t)
	h.become(records.Terminated, ids...)
}
