package statuscheck

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/inventory"
	"github.com/aureole-cloud/aureole/hypervisor"
)

const (
	// bootProbeInterval is the time between two probes of a guest that has not replied yet, and probeInterval is the
	// interval for other guests.
	bootProbeInterval, probeInterval = time.Second, 5 * time.Second
	// listTimeout bounds the wait for the hypervisor, whose calls hang while an emulator is stopped.
	listTimeout = 5 * time.Second
)

// VMs lists the VMs of the host, sorted by name. Every hypervisor.Driver implements it.
type VMs interface {
	List(ctx context.Context) ([]hypervisor.VM, error)
}

// A Probe asks the guests of instances for a reply, and returns for each whether it replied. The result lacks the
// instances that could not be asked, and is valid even with an error.
type Probe func(ctx context.Context, instances []string) (replied map[string]bool, err error)

// Config holds the dependencies and settings of a Monitor.
type Config struct {
	Host      string
	Inventory func() (*inventory.Snapshot, error)
	Report    func(context.Context, []hosting.StatusReport) error // see hosting.Service.ReportStatus
	VMs       VMs
	// Probe is nil if the VMs are simulated. In that simulation a guest replies while its VM runs.
	Probe    Probe
	Interval time.Duration // between the checks of guests that have booted; 0 means five seconds
	Logger   *slog.Logger
	Metrics  *controller.Metrics
}

// Monitor checks the running instances of a host and reports changes.
type Monitor struct {
	cfg       Config
	rounds    *controller.Controller[controller.Singleton]
	announced atomic.Bool // a timer is set for a round that sees the changed records

	records     *inventory.Snapshot
	instances   []instanceChecks // the running instances of records, sorted by id
	next        time.Time        // time of the next round for all instances; earlier rounds are for those that boot
	lastProblem string           // the last error of the probe or the hypervisor, which is logged only once
}

// New returns a Monitor that does nothing until Run is called.
func New(cfg Config) *Monitor {
	cfg.Interval = cmp.Or(cfg.Interval, probeInterval)
	m := &Monitor{cfg: cfg}
	m.rounds = controller.New(controller.Config[controller.Singleton]{
		Name: "status-checks", Reconcile: m.reconcile, Logger: cfg.Logger, Metrics: cfg.Metrics,
		MinBackoff: bootProbeInterval, MaxBackoff: probeInterval,
	})
	m.rounds.Add(controller.Singleton{})
	return m
}

// RecordsChanged tells the Monitor that the inventory may have changed. It may be called at any time. Changes within
// one second are handled in one round.
func (m *Monitor) RecordsChanged() {
	if !m.announced.Swap(true) {
		time.AfterFunc(bootProbeInterval, func() {
			m.announced.Store(false)
			m.rounds.Add(controller.Singleton{})
		})
	}
}

// Run checks the instances until ctx is done.
func (m *Monitor) Run(ctx context.Context) { m.rounds.Run(ctx) }

// reconcile checks the instances that are due, and reports those results that differ from the stored ones.
func (m *Monitor) reconcile(ctx context.Context, _ controller.Singleton) (_ controller.Result, err error) {
	if err := m.load(); err != nil || len(m.instances) == 0 {
		return controller.Result{}, err
	}
	now := time.Now()
	all := !m.next.After(now)
	if all {
		// Align full rounds to multiples of the interval.
		m.next = now.Add(m.cfg.Interval - now.Sub(now.Truncate(m.cfg.Interval)))
	}
	due := make([]*instanceChecks, 0, len(m.instances))
	for n := range m.instances {
		if c := &m.instances[n]; all || c.booting() {
			due = append(due, c)
		}
	}
	if len(due) > 0 {
		m.check(ctx, now, due)
	}
	var reports []hosting.StatusReport
	wait := m.next.Sub(now)
	for _, c := range due {
		if c.booting() { // an instance without a report is initializing, so that result needs no commit
			wait = min(wait, bootProbeInterval)
		} else if i, results := c.instance, c.results(m.cfg.Host); results != i.Checks {
			reports = append(reports, hosting.StatusReport{Account: i.Account, Instance: i.ID, Checks: results})
		}
	}
	if len(reports) > 0 {
		err = m.cfg.Report(ctx, reports)
	}
	// Wait at least 1 ns, because 0 would schedule no further round.
	return controller.Result{AgainAfter: max(wait-time.Since(now), 1)}, err
}

// load updates the list of running instances.
func (m *Monitor) load() error {
	now, err := m.cfg.Inventory()
	if err != nil || now == m.records {
		return err
	}
	// Merge the two sorted lists, keeping the state of instances that have not restarted.
	at := 0
	for _, i := range now.Instances {
		for at < len(m.instances) && m.instances[at].instance.ID < i.ID {
			m.instances = slices.Delete(m.instances, at, at+1)
		}
		if !i.Running {
			continue
		}
		if at == len(m.instances) || m.instances[at].instance.ID != i.ID {
			m.instances = slices.Insert(m.instances, at, instanceChecks{})
		}
		c := &m.instances[at]
		if c.instance == nil || c.instance.Boot != i.Boot || c.instance.Rebooted != i.Rebooted {
			*c = newInstanceChecks(i)
			if !c.booting() { // it has migrated, and has no status until this host reports
				m.next = time.Time{}
			}
		}
		c.instance, at = i, at+1
	}
	m.records, m.instances = now, slices.Delete(m.instances, at, len(m.instances))
	return nil
}

// check makes one round of observations for instances that are sorted by id.
func (m *Monitor) check(ctx context.Context, now time.Time, due []*instanceChecks) {
	replies, probeErr := m.probe(ctx, due)
	listing, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	vms, listErr := m.cfg.VMs.List(listing)
	if err := errors.Join(probeErr, listErr); err == nil {
		m.lastProblem = ""
	} else if ctx.Err() == nil && err.Error() != m.lastProblem {
		m.lastProblem = err.Error()
		m.cfg.Logger.Warn("cannot run status checks", "err", err)
	}
	for _, c := range due {
		var vm hypervisor.VM
		for ; len(vms) > 0 && vms[0].Name <= c.instance.ID; vms = vms[1:] {
			if vms[0].Name == c.instance.ID {
				vm = vms[0]
			}
		}
		replied, asked := replies[c.instance.ID]
		if m.cfg.Probe == nil {
			replied, asked = vm.State == hypervisor.StateRunning, listErr == nil
		}
		guest, volumes := records.CheckInsufficientData, records.CheckPassed
		if replied {
			guest = records.CheckPassed
		} else if asked {
			guest = records.CheckFailed
		}
		attached := func(volume string) bool { return slices.Contains(c.instance.Volumes, volume) }
		switch {
		case vm.State == hypervisor.StatePaused && vm.Reason == hypervisor.ReasonIOError,
			slices.ContainsFunc(m.records.FailedVolumes, attached):
			volumes = records.CheckFailed
		case listErr != nil:
			volumes = records.CheckInsufficientData
		}
		c.observe(now, guest, volumes)
	}
}

func (m *Monitor) probe(ctx context.Context, due []*instanceChecks) (map[string]bool, error) {
	if m.cfg.Probe == nil {
		return nil, nil
	}
	ids := make([]string, len(due))
	for n, c := range due {
		ids[n] = c.instance.ID
	}
	return m.cfg.Probe(ctx, ids)
}
