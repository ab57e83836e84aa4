package statuscheck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/inventory"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// host is a host with one instance: its records, its hypervisor and its network.
type host struct {
	*testing.T
	monitor *Monitor
	stop    func()

	mu              sync.Mutex
	instance        records.Instance
	volume          records.Volume
	vm              hypervisor.VM
	replies         bool
	probeErr        error
	rounds, commits int
}

// onHost runs a test on a host whose instance has just been started, and whose guest does not reply yet.
func onHost(t *testing.T, test func(*host)) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{T: t, vm: hypervisor.VM{Name: "i-1", State: hypervisor.StateRunning}}
		h.instance = records.Instance{ID: "i-1", Host: "host", Boot: 1, State: records.Running,
			Changed: time.Now().UnixMilli(),
			Disks:   []records.Disk{{Volume: "vol-1"}}}
		h.startMonitor(h.probe)
		defer func() { h.stop() }()
		test(h)
	})
}

func (h *host) startMonitor(probe Probe) {
	if h.stop != nil {
		h.stop()
	}
	h.monitor = New(Config{Host: "host", Inventory: h.snapshot, Report: h.ReportStatus, VMs: h, Probe: probe,
		Logger: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(h.Context())
	var running sync.WaitGroup
	running.Go(func() { h.monitor.Run(ctx) })
	h.stop = func() { cancel(); running.Wait() }
}

func (h *host) snapshot() (*inventory.Snapshot, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rounds++
	h.volume.Host = "host"
	v := inventory.New("host")
	v.Reset([]*records.Instance{&h.instance}, map[string]*records.Volume{"vol-1": &h.volume})
	return v.Snapshot()
}

func (h *host) ReportStatus(_ context.Context, reports []hosting.StatusReport) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.commits++
	h.instance.Checks = reports[0].Checks
	return nil
}

func (h *host) List(context.Context) ([]hypervisor.VM, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return []hypervisor.VM{h.vm}, nil
}

func (h *host) probe(context.Context, []string) (map[string]bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.probeErr != nil {
		return nil, h.probeErr
	}
	return map[string]bool{"i-1": h.replies}, nil
}

func (h *host) change(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
	h.monitor.RecordsChanged()
}

// after lets time pass and compares the checks of the guest and of the volumes, as the API computes them, with want. It
// returns the check of the guest.
func (h *host) after(d time.Duration, want string) records.Check {
	h.Helper()
	time.Sleep(d)
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	_, guest, volumes := h.instance.Status(&records.Host{State: records.HostUp}, time.Now())
	if got := fmt.Sprint(guest.Status, " ", volumes.Status); got != want {
		h.Fatalf("after %v, the checks of the guest and the volumes are %q, want %q", d, got, want)
	}
	return guest
}

func (h *host) boot() {
	h.Helper()
	h.change(func() { h.replies = true })
	h.after(bootProbeInterval, "passed passed")
}

func TestGuestThatNeverBootsFailsAfterTheGracePeriod(t *testing.T) {
	onHost(t, func(h *host) {
		started := time.Now().UnixMilli()
		h.after(records.BootGrace-time.Second, "initializing initializing")
		if got := h.after(time.Second, "failed passed").Since; got != started {
			h.Errorf("the guest is impaired since %d, want its start at %d", got, started)
		}
		h.change(func() { h.replies = true })
		h.after(probeInterval, "passed passed")
	})
}

func TestGuestFailsOnlyIfItStaysSilent(t *testing.T) {
	onHost(t, func(h *host) {
		h.boot()
		h.change(func() { h.replies = false })
		h.after(2*probeInterval, "passed passed")
		h.change(func() { h.replies = true })
		h.after(time.Minute, "passed passed")
		h.change(func() { h.replies = false })
		h.after(probeInterval+confirmAfter, "failed passed")
	})
}

func TestDiskErrorFailsTheChecksEvenIfTheGuestRunsInBetween(t *testing.T) {
	onHost(t, func(h *host) {
		h.boot()
		for range 3 {
			h.change(func() { h.vm.State, h.vm.Reason = hypervisor.StatePaused, hypervisor.ReasonIOError })
			h.after(probeInterval, "failed failed")
			h.change(func() { h.vm.State, h.vm.Reason = hypervisor.StateRunning, hypervisor.ReasonNone })
			h.after(probeInterval, "failed failed")
		}
		h.after(confirmAfter, "passed passed")
	})
}

func TestFailedVolumeFailsTheChecks(t *testing.T) {
	onHost(t, func(h *host) {
		h.boot()
		h.change(func() { h.volume.FillError = "a block cannot be read" })
		h.after(probeInterval, "failed failed")
	})
}

func TestGuestThatCannotBeProbedHasInsufficientData(t *testing.T) {
	onHost(t, func(h *host) {
		h.boot()
		h.change(func() { h.probeErr = errors.New("no packet socket") })
		h.after(probeInterval+confirmAfter, "insufficient-data passed")
	})
}

func TestRebootedGuestMustReplyAgain(t *testing.T) {
	onHost(t, func(h *host) {
		h.boot()
		h.change(func() { h.replies, h.instance.Reboots, h.instance.Rebooted = false, 1, 1 })
		h.after(time.Minute, "initializing passed")
		h.boot()
	})
}

func TestUnchangedStatusIsNotCommittedAndIdleHostRests(t *testing.T) {
	onHost(t, func(h *host) {
		h.after(10*time.Second, "initializing initializing")
		h.boot()
		h.startMonitor(h.probe) // as after a restart of the agent
		h.after(time.Second, "passed passed")
		h.after(time.Hour, "passed passed")
		h.change(func() { h.instance.State = records.Stopped })
		h.after(time.Second, "passed passed")
		rounds := h.rounds
		h.after(time.Hour, "passed passed")
		if h.commits != 1 || h.rounds != rounds {
			h.Errorf("one boot took %d commits, and an hour without instances %d rounds, want 1 and 0", h.commits,
				h.rounds-rounds)
		}
	})
}

func TestResultThatAnOlderNodeDroppedIsReportedAgain(t *testing.T) {
	onHost(t, func(h *host) {
		h.boot()
		h.change(func() { h.instance.Checks = records.StatusChecks{} })
		h.after(probeInterval, "passed passed")
	})
}

func TestSimulatedGuestRepliesWhileItsVMRuns(t *testing.T) {
	onHost(t, func(h *host) {
		h.startMonitor(nil)
		h.after(time.Second, "passed passed")
		h.change(func() { h.vm.State, h.vm.Reason = hypervisor.StatePaused, hypervisor.ReasonUser })
		h.after(probeInterval+confirmAfter, "failed passed")
	})
}
