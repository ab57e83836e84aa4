package statuscheck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/compute/hosting"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/controller"
	"github.com/aureole-cloud/aureole/hypervisor"
)

const (
	// bootProbeInterval is the time between two probes of a guest that has not replied yet, and probeInterval that of
	// other guests.
	bootProbeInterval, probeInterval = time.Second, 5 * time.Second
	// listTimeout bounds the wait for the hypervisor, whose calls hang while an emulator is stopped.
	listTimeout = 5 * time.Second
)

// Records reads and writes the records of a host. *hosting.Service implements it and documents the methods.
type Records interface {
	InstancesOn(ctx context.Context, host string) ([]*records.Instance, error)
	VolumesOn(ctx context.Context, host string) (map[string]*records.Volume, error)
	ReportStatus(ctx context.Context, reports []hosting.StatusReport) error
}

// VMs lists the VMs of the host. Every hypervisor.Driver implements it.
type VMs interface {
	List(ctx context.Context) ([]hypervisor.VM, error)
}

// A Probe asks the guests of instances for a reply, and returns for each whether it replied. The result lacks the
// instances that could not be asked, and is valid even with an error.
type Probe func(ctx context.Context, instances []string) (replied map[string]bool, err error)

// SimulatedProbe returns the Probe for a host whose VMs are simulated and have neither guests nor a network. In that
// simulation a guest replies while its VM runs.
func SimulatedProbe(vms VMs) Probe {
	return func(ctx context.Context, instances []string) (map[string]bool, error) {
		states, err := listVMs(ctx, vms)
		if err != nil {
			return nil, err
		}
		replied := make(map[string]bool, len(instances))
		for _, id := range instances {
			replied[id] = states[id].State == hypervisor.StateRunning
		}
		return replied, nil
	}
}

// Config holds what a Monitor needs.
type Config struct {
	Host    string
	Records Records
	VMs     VMs
	Probe   Probe
	Logger  *slog.Logger
	Metrics *controller.Metrics
}

// Monitor checks the running instances of a host and reports changes.
type Monitor struct {
	cfg     Config
	current atomic.Bool // no record has changed since instances and failedVolumes were read

	instances     map[string]*instanceChecks
	failedVolumes map[string]bool
	lastProblem   string // the last error of the probe or the hypervisor, which is logged only once
}

// New returns a Monitor that does nothing until Run is called.
func New(cfg Config) *Monitor { return &Monitor{cfg: cfg} }

// RecordsChanged tells the Monitor that the record of an instance or a volume may have changed. It may be called at any
// time.
func (m *Monitor) RecordsChanged() { m.current.Store(false) }

// Run checks the instances until ctx is done.
func (m *Monitor) Run(ctx context.Context) {
	controller.New(controller.Config[controller.Singleton]{
		Name: "status-checks", Reconcile: controller.Job(m.reconcile), Logger: m.cfg.Logger, Metrics: m.cfg.Metrics,
		Sources:    []controller.Source[controller.Singleton]{controller.Every(bootProbeInterval)},
		MinBackoff: bootProbeInterval, MaxBackoff: probeInterval,
	}).Run(ctx)
}

// reconcile checks the instances that are due, and reports all results that differ from the stored ones.
func (m *Monitor) reconcile(ctx context.Context) error {
	if !m.current.Swap(true) {
		if err := m.load(ctx); err != nil {
			m.RecordsChanged()
			return fmt.Errorf("reading the records: %w", err)
		}
	}
	now := time.Now()
	var due []string
	for id, c := range m.instances {
		if !c.next.After(now) {
			due = append(due, id)
		}
	}
	if len(due) == 0 {
		return nil
	}
	m.check(ctx, now, due)
	var reports []hosting.StatusReport
	for id, c := range m.instances {
		// An instance without a report is initializing, so that result needs no commit.
		if results := c.results(m.cfg.Host); !c.booting() && results != c.instance.Checks {
			reports = append(reports, hosting.StatusReport{Account: c.instance.Account, Instance: id, Checks: results})
		}
	}
	if len(reports) == 0 {
		return nil
	}
	defer m.RecordsChanged()
	return m.cfg.Records.ReportStatus(ctx, reports)
}

// load reads the running instances and the failed volumes of the host.
func (m *Monitor) load(ctx context.Context) error {
	all, err := m.cfg.Records.InstancesOn(ctx, m.cfg.Host)
	if err != nil {
		return err
	}
	running := make(map[string]*instanceChecks, len(all))
	for _, i := range all {
		if i.State != records.Running {
			continue
		}
		c := m.instances[i.ID]
		if c == nil || c.instance.Boot != i.Boot || c.instance.Rebooted != i.Rebooted {
			c = newInstanceChecks(i)
		}
		c.instance, running[i.ID] = i, c
	}
	if m.instances = running; len(running) == 0 {
		return nil
	}
	volumes, err := m.cfg.Records.VolumesOn(ctx, m.cfg.Host)
	if err != nil {
		return err
	}
	m.failedVolumes = map[string]bool{}
	for id, v := range volumes {
		if v.Error != "" || v.FillError != "" {
			m.failedVolumes[id] = true
		}
	}
	return nil
}

// check makes one round of observations.
func (m *Monitor) check(ctx context.Context, now time.Time, instances []string) {
	replies, probeErr := m.cfg.Probe(ctx, instances)
	vms, listErr := listVMs(ctx, m.cfg.VMs)
	if err := errors.Join(probeErr, listErr); err == nil {
		m.lastProblem = ""
	} else if ctx.Err() == nil && err.Error() != m.lastProblem {
		m.lastProblem = err.Error()
		m.cfg.Logger.Warn("status checks cannot be made", "err", err)
	}
	for _, id := range instances {
		c, guest, volumes := m.instances[id], records.CheckInsufficientData, records.CheckPassed
		if replied, asked := replies[id]; replied {
			guest = records.CheckPassed
		} else if asked {
			guest = records.CheckFailed
		}
		switch vm := vms[id]; {
		case vm.State == hypervisor.StatePaused && vm.Reason == hypervisor.ReasonIOError,
			slices.ContainsFunc(c.instance.Disks, func(d records.Disk) bool { return m.failedVolumes[d.Volume] }):
			volumes = records.CheckFailed
		case listErr != nil:
			volumes = records.CheckInsufficientData
		}
		c.observe(now, guest, volumes)
	}
}

// listVMs returns the VMs by their names.
func listVMs(ctx context.Context, vms VMs) (map[string]hypervisor.VM, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	list, err := vms.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing the VMs: %w", err)
	}
	byName := make(map[string]hypervisor.VM, len(list))
	for _, vm := range list {
		byName[vm.Name] = vm
	}
	return byName, nil
}
